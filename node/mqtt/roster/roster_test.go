package roster

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"edged/transport/rpc"
)

// reportOf answers a query as a node with these clients does.
func reportOf(q Query, clients []Client) (r Report) {
	var room Room
	for _, c := range clients {
		if c.ID <= q.After {
			continue
		}
		r.Connected++
		if room.Take(q, c.Entry, c.Address) {
			r.Clients = append(r.Clients, c)
		}
	}
	return r
}

func TestJoin_pagesHaveEachOfTenThousandClientsOnce(t *testing.T) {
	const clients, largestCall = 10_000, 256 << 10
	var nodes [2][]Client
	var want []string
	for i := range clients {
		c := Client{Entry: NewEntry(fmt.Sprintf("c%05d", i), "ann", nil), Address: "192.0.2.1:50000"}
		c.Unnamed = true
		c.WebSocket = true
		c.Protocol = "3.1.1"
		if i%2 == 0 && i < 100 { // The report of the first node is cut long before that of the second.
			c.Entry = NewEntry(c.ID, "ann", slices.Repeat([]string{strings.Repeat("f", 1024)}, 2*MaxFilters))
		}
		nodes[i%2] = append(nodes[i%2], c)
		want = append(want, c.ID)
	}
	var got []string
	for q := (Query{Limit: MaxLimit}); ; {
		reports := []Report{reportOf(q, nodes[0]), reportOf(q, nodes[1])}
		for _, r := range reports {
			if body, err := rpc.Encode(r); err != nil || len(body) > largestCall {
				t.Fatalf("a report has %d bytes: %v", len(body), err)
			}
		}
		l := Join(q, reports)
		if len(l.Clients) > MaxLimit || l.Connected != int64(clients-len(got)) {
			t.Fatalf("after %d clients, a page has %d of %d", len(got), len(l.Clients), l.Connected)
		}
		for _, c := range l.Clients {
			got = append(got, c.ID)
		}
		if l.Next == "" {
			break
		}
		q.After = l.Next
	}
	if !slices.Equal(got, want) {
		t.Errorf("the pages have %d clients, or another order", len(got))
	}
}

func TestSentences_sayWhatAListenerDemands(t *testing.T) {
	got := Sentences("pi1", []Listener{
		{Port: 1883, Password: true, Anonymous: true},
		{Host: "192.0.2.1", Port: 8883, OffersTLS: true, TLS: true, Certificate: true},
	})
	want := []string{
		"pi1 listens on port 1883, and demands a user with a password. The port also takes MQTT over WebSocket. " +
			"Anonymous clients may connect too. " +
			"The port has no TLS.",
		"pi1 listens on port 8883 of 192.0.2.1, and demands TLS and a client certificate. " +
			"The port also takes MQTT over WebSocket.",
	}
	if !slices.Equal(got, want) {
		t.Errorf("%q", got)
	}
	if got := Sentences("pi1", nil); len(got) != 1 || !strings.Contains(got[0], "does not listen") {
		t.Errorf("%q", got)
	}
}

func TestQuery_findsOnlyTheWholeWordsOfAFact(t *testing.T) {
	for search, want := range map[string]bool{
		"no tls": true, "mqtt 3.1.1": true, "tls": false, "websocket": false, "mqtt 3.1": false, "1": false,
	} {
		if got := (Query{Search: search}).NamesFactOf(Client{Protocol: "3.1.1"}); got != want {
			t.Errorf("%q: got %v", search, got)
		}
	}
}
