//go:build linux

package interop

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
)

// pageOfOrders prepares the page of the topic "orders" at a node.
func pageOfOrders(b *browser, n *node) topicPage {
	p := topicPage{browser: b, url: "http://" + n.addr.HTTP + "/#view=topic&topic=orders", kafka: n.addr.Kafka}
	p.producer = p.client()
	return p
}

// writeInTurns writes to the partitions in turn, so that each page has records of all of them.
func (p topicPage) writeInTurns(partitions int32, count int) {
	p.t.Helper()
	for i := range int32(count) {
		p.write(&kgo.Record{Partition: i % partitions, Value: fmt.Appendf(nil, "order-%d.", i)})
	}
}

// settled waits for the whole page, and returns the places of its records.
func (p topicPage) settled() []string {
	p.t.Helper()
	p.holds("the page is read", `document.getElementById("records-note").textContent`, func(note string) bool {
		return note != "" && !strings.Contains(note, "…") && !strings.Contains(note, "cannot be read")
	})
	return strings.Fields(evaluate[string](p.browser, shownPlaces))
}

// turn presses Older or Newer, and returns the places of the next page.
func (p topicPage) turn(button string) []string {
	p.t.Helper()
	p.click(button)
	return p.settled()
}

func (p topicPage) bookmark() string { return evaluate[string](p.browser, "location.href") }

// showsAgain checks that an address has the same records, and stays as it is.
func (p topicPage) showsAgain(url string, places []string) {
	p.t.Helper()
	p.visit(url)
	if got := p.settled(); !slices.Equal(got, places) || p.bookmark() != url {
		p.t.Errorf("%s became %s, and shows %v in place of %v", url, p.bookmark(), got, places)
	}
}

func TestPage_anAddressKeepsItsRecordsWhenAPartitionIsAdded(t *testing.T) {
	b := openBrowser(t, 390, 720, false)
	c := startNodes(t, 1, func(int, *node) {})
	p := pageOfOrders(b, c.nodes[0])
	_, err := c.adm.CreateTopic(t.Context(), 2, 1, nil, "orders")
	p.must(err)
	p.writeInTurns(2, 200)
	pages := map[string][]string{}
	for query, button := range map[string]string{"": "#older", "&contains=order": "#older", "&start=oldest": "#newer"} {
		p.visit(p.url + query)
		p.settled()
		places := p.turn(button)
		if len(places) != 50 {
			t.Fatalf("the second page of %q has %v", query, places)
		}
		pages[p.bookmark()] = places
	}

	p.fill("[name=filter]", "half-typed")
	_, err = c.adm.UpdatePartitions(t.Context(), 3, "orders")
	p.must(err)
	p.equals(countOf("[name=partition] option"), "4")
	p.equals(`document.querySelector("[name=filter]").value`, "half-typed")
	p.producer = p.client()
	p.writeNumbered(2, "order", 80)
	for url, places := range pages {
		p.showsAgain(url, places)
	}
}

func TestPage_turningNeitherRepeatsNorSkipsWhileAPartitionIsAway(t *testing.T) {
	const total = 255
	b := openBrowser(t, 1000, 900, false)
	c := startCluster(t)
	_, err := c.adm.CreateTopic(t.Context(), 3, 1, nil, "orders")
	if err != nil {
		t.Fatal(err)
	}
	away := c.leader("orders", 0)
	p := pageOfOrders(b, c.leader("orders", 1))
	p.writeInTurns(3, total)
	walks := []struct {
		query, button, address string
		isLate                 bool // isLate is true if the walk begins while the partition is away.
		seen, latest           []string
	}{
		{query: "&contains=order", button: "#older"}, {query: "&start=oldest", button: "#newer"},
		{query: "&contains=order", button: "#older", isLate: true},
		{query: "&start=time&time=2020-01-01T00:00:00Z", button: "#newer", isLate: true},
	}
	tabs := make([]topicPage, len(walks))
	begin := func(isLate bool) {
		for i := range walks {
			if w := &walks[i]; w.isLate == isLate {
				tabs[i] = p
				tabs[i].browser = openBrowser(t, 1000, 900, false)
				tabs[i].open(p.url + w.query)
				w.seen = tabs[i].settled()
			}
		}
	}
	begin(false)
	p.open(p.url + "&start=oldest")
	p.settled()
	second := p.turn("#newer")
	kept := p.bookmark()

	away.kill()
	p.equals(countOf("#partitions .bad"), "1")
	p.shows("#facts", "Offsets 170+?")
	p.equals(`document.querySelector("#topics").textContent.includes("170+?")`, "true")
	p.showsAgain(kept, slices.DeleteFunc(slices.Clone(second), func(place string) bool { return place[0] == '0' }))
	p.shows(recordsNote, "Left out: 1 partition without a leader.")
	begin(true)
	for i := range walks {
		w := &walks[i]
		w.latest = tabs[i].turn(w.button)
		w.seen = append(w.seen, w.latest...)
		w.address = tabs[i].bookmark()
		tabs[i].shows(recordsNote, "Left out: 1 partition")
	}

	away.launch(t)
	away.awaitReady(t)
	c.awaitLed("orders")
	p.equals(countOf("#partitions .bad"), "0")
	p.showsAgain(kept, second)
	for i, w := range walks {
		tab := tabs[i]
		tab.showsAgain(w.address, w.latest)
		tab.shows(recordsNote, "Left out: 1 partition that had no leader")
		canTurn := fmt.Sprintf("!document.querySelector(%q).disabled", w.button)
		for len(w.latest) > 0 && len(w.seen) <= total && evaluate[bool](tab.browser, canTurn) {
			w.latest = tab.turn(w.button)
			w.seen = append(w.seen, w.latest...)
		}
		different := slices.Compact(slices.Sorted(slices.Values(w.seen)))
		if len(w.seen) != total || len(different) != total {
			t.Errorf("walk %d shows %d rows, of %d different records", i, len(w.seen), len(different))
		}
	}
}

func TestPage_aRecordBehindAnOpenTransactionWaits(t *testing.T) {
	p := openTopicPage(t)
	p.writeNumbered(0, "early", 10)
	till := p.client(kgo.TransactionalID("till"))
	p.must(till.BeginTransaction())
	p.must(till.ProduceSync(t.Context(), kgo.StringRecord("held")).FirstErr())
	p.writeNumbered(0, "late", 9)
	p.open(p.url + "&partition=0&record=20")
	p.shows(recordsNote, "lies behind the end of the log")
	p.visit(p.url + "&partition=0&record=17")
	p.shows(recordsNote, "offset 17 of partition 0 waits for an open transaction")
	p.must(till.EndTransaction(t.Context(), kgo.TryCommit))
	p.shows("#records dl", "late-6.")
}

func TestPage_aTopicDeniesNoGroupInAnOutage(t *testing.T) {
	b := openBrowser(t, 1000, 900, false)
	c := startCluster(t)
	c.createTopic("orders", 1)
	p := pageOfOrders(b, c.nodes[0])
	p.open(p.url)
	p.shows("#lags-note", "No consumer group to show.")
	var committed kadm.Offsets
	committed.AddOffset("orders", 0, 0, -1)
	p.must(c.adm.CommitAllOffsets(t.Context(), "display", committed))
	p.shows("#lags", "display")
	c.nodes[1].kill()
	c.nodes[2].kill()
	// Until both nodes count as away, their silence alone marks the list as incomplete.
	p.equals(`(fetch("api/topics/orders").then(r => r.json()).then(topic => window.got = topic),
		window.got?.nodes.filter(n => !n.up).length)`, "2")
	p.visit(p.url)
	p.shows("#lags-note", "Groups may be missing here")
	p.shows(recordsNote, "Left out: 1 partition")
}
