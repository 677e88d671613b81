package wiring

import (
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"edged/transport/wire"
)

func TestWeb_searchesKeysAndValuesForAText(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		nodes := startCluster(t, 1)
		n, producer := nodes[0], newProducer(t, nodes)
		send := func(hoursAgo time.Duration, key, value string) {
			t.Helper()
			r := &kgo.Record{Topic: "t", Key: []byte(key), Value: []byte(value)}
			r.Timestamp = time.Now().Add(-hoursAgo * time.Hour)
			noErrors(t, producer.ProduceSync(within(t), r).FirstErr())
		}
		send(9, "home/TÜR", "open")
		send(7, "home/hall", "Haustür")
		send(5, "shed/bell", "\xffTür")
		send(3, "home/t", "ür")

		const path = "/topics/t/records?partition=0&contains="
		for query, want := range map[string]string{
			"t%C3%BCr":                 "open Haustür \xffTür",
			"t%C3%BCr&last=2":          "Haustür \xffTür",
			"t%C3%BCr&key=home/%23":    "open Haustür",
			"t%C3%BCr&from=-8h&to=-6h": "Haustür",
			"t%C3%BCr&group=g&count=1": "open",
			"nowhere":                  "",
			"":                         "open Haustür \xffTür ür",
		} {
			status, header, body := ask(t, n, "GET", path+query+"&format=text", "")
			got := strings.Join(strings.Fields(body), " ")
			if status != http.StatusOK || got != want || header.Get("Unknown-Parameters") != "" {
				t.Errorf("%s: %d %v %q, want %q", query, status, header, got, want)
			}
		}
		_, _, sheet := ask(t, n, "GET", path+"HAUS&format=csv", "")
		if strings.Count(sheet, "\n") != 2 || !strings.Contains(sheet, "home/hall") {
			t.Errorf("the CSV is %q", sheet)
		}
		for query, want := range map[string]string{
			strings.Repeat("x", 257): "at most 256",
			"T%FCr":                  "contains is not UTF-8",
			"50%":                    "contains cannot be decoded",
			"a&contains=b":           "contains is given 2 times",
		} {
			status, _, body := ask(t, n, "GET", path+query, "")
			if status != http.StatusBadRequest || !strings.Contains(body, want) {
				t.Errorf("%s: %d %s", query, status, body)
			}
		}

		s := followTopic(t, n, path+"haus")
		waited := make(chan string)
		go func() {
			_, _, body := ask(t, n, "GET", path+"haus&wait=60s&format=text&from=-1h", "")
			waited <- body
		}()
		if got := s.next(); !strings.Contains(got, `"value":"Haustür"`) {
			t.Errorf("a stream begins with %s", got)
		}
		send(0, "noise", "other")
		send(0, "noise", "HAUS")
		if got := s.next(); !strings.Contains(got, `"value":"HAUS"`) {
			t.Errorf("a stream continues with %s", got)
		}
		if got := <-waited; got != "HAUS\n" {
			t.Errorf("a read that waits for a text has %q", got)
		}
	})
}

func TestWeb_aSearchForATextRevealsNoHiddenRecord(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		n := startFlats(t)
		n.must(n.rule("*", "allow read history *"))
		n.user("flat1", "allow read mqtt %u/#")
		answer := func(user, query string) string {
			status, header, body := n.get(user+":secret", "/topics/mqtt/records?"+query)
			header.Del("Date")
			return fmt.Sprint(status, header, body)
		}
		for _, form := range []string{"from=earliest", "count=1", "last=1", "format=csv", "key=%2B/temp"} {
			if got := answer("ann", form+"&contains=HUSH"); !strings.Contains(got, "hush/") {
				t.Errorf("%s: an admin gets %s", form, got)
			}
			got := answer("flat1", form+"&contains=celsius")
			if !strings.Contains(got, "flat1/temp") || strings.Contains(got, "hush") {
				t.Errorf("%s: a tenant gets %s", form, got)
			}
			hidden := answer("flat1", form+"&contains=HUSH")
			if absent := answer("flat1", form+"&contains=nowhere"); hidden != absent {
				t.Errorf("%s: a hidden text gives %s, but an absent text gives %s", form, hidden, absent)
			}
		}
	})
}

func TestWeb_aSearchForATextWaitsForItsQuota(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		n := startRuled(t, smallBoard)
		n.user("bob", "allow read topic notes")
		n.must(errorOf(n.Broker().CreateTopic(within(t), wire.CreateTopicRequest{Name: "notes", Partitions: 1})))
		note := "leak" + strings.Repeat("x", 5000)
		post(t, n.testNode, "/topics/notes", note, basicAuth("ann", "secret")...)
		post(t, n.testNode, "/topics/notes", "dry", basicAuth("ann", "secret")...)
		n.must(n.Broker().PutQuota(within(t), wire.PutQuotaRequest{Quota: wire.Quota{User: "bob", Read: 1000}}))
		began := time.Now()
		_, _, body := n.get("bob:secret", "/topics/notes/records?contains=LEAK&format=text")
		if took := time.Since(began); body != note+"\n" || took < 3*time.Second {
			t.Errorf("%d bytes took %v at 1000 bytes a second", len(body), took)
		}
	})
}
