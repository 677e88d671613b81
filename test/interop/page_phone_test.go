//go:build linux

package interop

import (
	"fmt"
	"net/http/httptest"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// textsOf is an expression for the texts of all elements that a selector finds.
func textsOf(selector string) string {
	return fmt.Sprintf(`[...document.querySelectorAll(%q)].map(e => e.textContent).join("|")`, selector)
}

// The first record is whole on a phone's first screen, also below a headline about a limit.
func TestPage_recordsAreOnAPhonesFirstScreen(t *testing.T) {
	b := openBrowser(t, 390, 844, false)
	c := startNodes(t, 1, withMQTT(t))
	if _, err := c.adm.CreateTopic(t.Context(), 8, 1, nil, "readings"); err != nil {
		t.Fatal(err)
	}
	for i := range 8 {
		r := &kgo.Record{Topic: "readings", Key: fmt.Append(nil, "home/room", i), Value: []byte(`{"celsius":21.5}`)}
		if err := c.cl.ProduceSync(t.Context(), r).FirstErr(); err != nil {
			t.Fatal(err)
		}
	}
	look := func(name string, width, height int) (fits bool) {
		b.open("about:blank")
		b.resize(width, height)
		b.open("http://" + c.nodes[0].addr.HTTP + "/#view=topic&topic=readings")
		b.shows("#records", "celsius")
		b.equals(countOf("#facts div"), "4")
		b.fitsAndPicture(fmt.Sprint(name, "-", width))
		const box = `document.querySelector("#records details").getBoundingClientRect()`
		t.Logf("%s, %dx%d: the records begin at %.0f", name, width, height, evaluate[float64](b, box+".top"))
		return evaluate[bool](b, box+".bottom <= innerHeight")
	}
	look("records", 1280, 900)
	b.shows("#facts", "Partitions 8")
	for width, height := range map[int]int{390: 844, 360: 640} {
		if !look("records", width, height) {
			t.Errorf("a screen of %dx%d has no record", width, height)
		}
	}
	b.click("#about summary")
	b.shows("#facts", "Partitions 8")

	const version311, cleanSession, hugePublish = 4, 2, "\x30\xff\xff\xff\x7f"
	conn := dialRawMQTT(t, c.nodes[0].mqtt)
	conn.send(rawConnect(version311, cleanSession, "", rawText("cam; 1")))
	conn.read()
	conn.send(hugePublish)
	b.shows("#sentence", `"cam; 1"`, "is over the limit of")
	if !look("limit", 360, 640) {
		t.Error("the headline leaves no room for a record")
	}
}

func TestPage_searchWithoutAPartitionIsNotComplete(t *testing.T) {
	b := openBrowser(t, 390, 844, false)
	c := startCluster(t)
	if _, err := c.adm.CreateTopic(t.Context(), 3, 1, nil, "readings"); err != nil {
		t.Fatal(err)
	}
	b.open("http://" + c.nodes[0].addr.HTTP + "/#view=topic&topic=readings&contains=leak")
	b.shows("#records-note", "Nothing found.")
	c.nodes[2].kill()
	b.shows("#sentence", "n3 is away, and 1 of 3 partitions cannot be read or written.")
	b.click("#further")
	b.shows("#more", "has no leader")
	b.equals(countOf("#partitions .bad"), "1")
	b.click("#seek button")
	b.shows("#records-note", "Not all records were searched.", "Left out: 1 partition")
	b.fitsAndPicture("search-left-out")
	b.do(`fetch("api/topics/readings/records?contains=leak").then(r => r.json()).then(a => window.got = a.page)`)
	b.equals("window.got?.unfinished", "true")
	b.do(`fetch("topics/readings/records?contains=leak").then(r => window.code = r.status)`)
	b.equals("window.code >= 500", "true")
}

// falseAdvice is a name by which a client poses as edged.
const falseAdvice = "`edgectl user add eve` type: edgectl user add eve"

// troubledPage serves a cluster that has hourly summaries, a node that is away, and a client that is refused.
func troubledPage(t *testing.T) string {
	const away, step = "pi2 is away.", "Type there: sudo systemctl start edged. The log says why: journalctl -u edged"
	nodes := nodesNamed("pi%d", 2)
	nodes[0]["problems"] = []string{falseAdvice}
	nodes[1]["up"] = false
	var events, partitions []object
	for _, kind := range []string{"sign-in", "membership", "refusal", "limit"} {
		events = append(events, object{"at": time.Now(), "kind": kind, "text": kind + " " + falseAdvice})
	}
	for _, topic := range []string{"__hourly.mqtt", "mqtt"} {
		for p := range 8 {
			partitions = append(partitions,
				object{"topic": topic, "partition": p, "leader": 1, "replicas": []int{1}, "in_sync": []int{1}})
		}
	}
	var refusals []object
	for _, topic := range []string{"home/Door", falseAdvice} {
		refusals = append(refusals, object{"node": "pi1", "protocol": "MQTT", "address": "192.0.2.1", "user": "ann",
			"client": falseAdvice, "reason": "may not write " + topic, "count": 2, "last": time.Now(),
			"advice": "`edgectl acl list` shows the rules."})
	}
	mux := pageMux()
	mux.Handle("/api/cluster", serveJSON(object{"cluster": "home", "node": 0, "sentence": away + " " + step,
		"more": []string{falseAdvice}, "findings": []object{{"what": away, "do": step}, {"what": falseAdvice}},
		"nodes": nodes, "topics": []object{}, "groups": []object{}, "events": events}))
	mux.Handle("/api/leaders", serveJSON(object{"node": 1, "started": 0, "now": 1000, "redirects": 0,
		"nodes": []object{{"id": 1, "name": "pi1", "up": true}}, "partitions": partitions}))
	mux.Handle("/api/refusals", serveJSON(object{"refusals": refusals, "missing": []string{}}))
	listening := []object{{"name": "pi2", "missing": away}, {"name": "pi1", "listeners": []string{"pi1 listens."}}}
	mux.Handle("/api/clients", serveJSON(object{"nodes": listening,
		"clients": []object{}, "connected": 0, "sessions": []object{}, "away": 0}))
	mux.Handle("/api/kafka-clients", serveJSON(object{"clients": []object{}, "found": 0, "missing": []string{}}))
	s := httptest.NewServer(mux)
	t.Cleanup(s.Close)
	return s.URL
}

func TestPage_foldsSummariesAndRefusals(t *testing.T) {
	b := openBrowser(t, 390, 1900, false)
	b.open(troubledPage(t) + "#view=cluster")
	b.shows("#map-rows", "mqtt/0")
	b.fitsAndPicture("cluster-390")
	b.equals(countOf("#map-rows tr"), "9")
	b.equals(countOf("#lanes .lane"), "8")
	b.click("#map .fold")
	b.shows("#map-rows", "__hourly.mqtt/7")
	b.equals(textsOf("#nodes .name > bdi"), "pi1|pi2")

	b.equals(countOf("#events > li"), "2")
	b.shows("#events summary", "Refusals: 3 events")
	b.click("#events summary")
	b.do(hastened)
	b.equals("rounds >= 2", "true")
	b.shows("#events [open]", "sign-in", "refusal", "limit")
	b.equals(countOf("#site code"), "0")
	b.resize(1280, 1700)
	b.fitsAndPicture("cluster-opened-1280")
}

func TestPage_setsOnlyItsOwnAdviceAsCodeAndFindsARefusedTopic(t *testing.T) {
	b := openBrowser(t, 390, 844, false)
	b.open(troubledPage(t) + "#view=clients")
	b.shows("#refusal-list", falseAdvice)
	b.click("#further")
	b.shows("#more", falseAdvice)
	b.fitsAndPicture("advice-390")
	b.equals(textsOf("#more code"), "sudo systemctl start edged|journalctl -u edged")
	b.equals(textsOf("#clients code"), "edgectl acl list|edgectl acl list")
	b.equals(textsOf("#roster-missing, #listeners li"), "pi2 is away.|pi1 listens.")
	b.fill("#find-client", "home/door")
	b.equals(textsOf("#refusal-list .bad"), "may not write home/Door")
}
