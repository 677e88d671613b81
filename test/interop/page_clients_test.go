//go:build linux

package interop

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// hastened is a script that makes a second of the page's timers and clock pass in 50 ms. It counts the rounds in which
// the page asks for the state of the cluster, or for the topics.
const hastened = `const wait = setTimeout, now = Date.now, began = now(), ask = fetch;
	window.rounds = 0;
	window.setTimeout = (f, ms) => wait(f, ms / 20);
	Date.now = () => began + 20 * (now() - began);
	window.fetch = (url, options) => (rounds += /cluster$|topics$/.test(url), ask(url, options))`

// sendsNoMore checks that a count of requests stands still while the hastened page would have polled twice.
func (b *browser) sendsNoMore(requests *atomic.Int32) {
	b.t.Helper()
	b.do("rounds = 0")
	b.equals("rounds >= 2", "true") // A request may be on its way.
	seen := requests.Load()
	b.equals("rounds >= 8", "true")
	if more := requests.Load() - seen; more != 0 {
		b.t.Errorf("the page has sent %d more requests", more)
	}
}

func serveJSON(answer object) http.HandlerFunc {
	return func(w http.ResponseWriter, _ *http.Request) { _ = json.NewEncoder(w).Encode(answer) }
}

// pageWithClients serves the page with these handlers for its three lists, and counts the requests for the lists.
func pageWithClients(t *testing.T, cluster, refusals, clients, kafka http.HandlerFunc) (string, *atomic.Int32) {
	requests := new(atomic.Int32)
	mux := pageMux()
	mux.Handle("/api/cluster", cluster)
	mux.HandleFunc("/topics", func(w http.ResponseWriter, _ *http.Request) {
		_, _ = fmt.Fprint(w, `["__mqtt","flat1"]`)
	})
	for path, serve := range map[string]http.HandlerFunc{
		"/api/refusals": refusals, "/api/clients": clients, "/api/kafka-clients": kafka,
	} {
		mux.HandleFunc(path, func(w http.ResponseWriter, r *http.Request) {
			requests.Add(1)
			serve(w, r)
		})
	}
	s := httptest.NewServer(mux)
	t.Cleanup(func() { s.CloseClientConnections(); s.Close() })
	return s.URL, requests
}

const clientMarkup = "<img src=x>\u202e"

// serveManyClients answers as a cluster with 10,000 clients does, of which a node is away.
func serveManyClients(w http.ResponseWriter, r *http.Request) {
	const limit = 200
	found := []object{}
	for i := range 10_000 {
		id := fmt.Sprint("sensor-", i)
		if strings.Contains(id, r.FormValue("search")) {
			found = append(found, object{"client": id, "unnamed": i == 1, "user": "ann", "address": "192.0.2.7:51234",
				"node_name": "pi1", "protocol": "3.1.1", "tls": i%2 == 0, "since": time.Now(),
				"filters": []string{"hall/#", clientMarkup}, "more_filters": i % 3})
		}
	}
	session := object{"client": strings.Repeat("long", 60), "filters": []string{}, "waiting_at_most": 12}
	nodes := []object{
		{"listeners": []string{"pi1 listens on 127.0.0.1:1883. Only its own machine can connect."}},
		{"missing": "pi3 is away, so its clients are missing."},
	}
	serveJSON(object{"clients": found[:min(len(found), limit)], "connected": len(found),
		"sessions": []object{session}, "away": 1, "nodes": nodes})(w, r)
}

// serveRedirectedClient answers as a cluster does whose only Kafka client ignores its redirects.
func serveRedirectedClient(w http.ResponseWriter, r *http.Request) {
	redirect := object{"code": "NOT_LEADER_OR_FOLLOWER", "count": 12, "last": time.Now(),
		"text": "NOT_LEADER_OR_FOLLOWER in Produce for orders/0, which pi2 leads"}
	client := object{"client": clientMarkup, "host": "192.0.2.9", "nodes": []string{"pi1"}, "left": time.Now(),
		"software": "librdkafka 2.0", "groups": []string{clientMarkup}, "writes": []string{"orders"},
		"reads": []string{}, "redirected": redirect, "last_error": redirect}
	serveJSON(object{"clients": []object{client}, "found": 1, "missing": []string{"pi3 is away."}})(w, r)
}

func TestPage_showsRefusalsAndManyClientsOnAPhone(t *testing.T) {
	b := openBrowser(t, 360, 740, false)
	var refusals []object
	for i := range 5 {
		refusals = append(refusals, object{"node": "pi1", "protocol": "MQTT", "address": fmt.Sprint("192.0.2.", i),
			"user": "plc7", "client": clientMarkup, "reason": "the password is wrong", "count": 12, "last": time.Now(),
			"advice": "Correct the password on the device."})
	}
	cluster := serveJSON(object{"cluster": "home", "sentence": "pi3 has been away for 4 minutes. Check its power.",
		"more":  []string{"Do not stop a node. To see partitions, type: edgectl partition list", "pi1: it is hot"},
		"nodes": []object{}, "topics": []object{}, "groups": []object{}, "events": []object{}})
	url, requests := pageWithClients(t, cluster, serveJSON(object{"refusals": refusals, "missing": []string{"pi3"}}),
		serveManyClients, serveRedirectedClient)
	b.open(url + "#view=clients")
	b.do(hastened)

	b.equals(`document.getElementById("sentence").innerText`, "pi3 has been away for 4 minutes.")
	b.shows("#further", "What to do", "2 more problems")
	b.equals(`document.getElementById("views").getBoundingClientRect().bottom < innerHeight / 3`, "true")
	b.shows("#refusals", "192.0.2.0", `<img src=x>\u202e`, "user plc7", "12 times", "password is wrong", "Correct the",
		"refusals of pi3 are missing")
	b.shows("#listeners", "Only its own machine")
	b.shows("#h-connected + p", "pi3 is away")
	b.shows("#roster", "Connected by MQTT: 10,000", "9,800 more", "(no id)", "192.0.2.7:51234",
		"MQTT 3.1.1", "no TLS", "hall/#")
	b.shows("#absent", "at most 12 messages waiting")
	b.shows("#kafka", "Redirected again and again", "orders/0, which pi2 leads", "12 times", "librdkafka 2.0",
		"writes orders", "pi3 is away")
	b.equals(countOf("#clients img"), "0")
	b.fitsAndPicture("clients-first-screen")
	b.resize(320, 1300)
	b.fitsAndPicture("clients-narrow")

	b.click("#further")
	b.shows("#more", "Check its power.", "look at the map", "it is hot")
	b.equals(countOf("#refusal-list li"), "3")
	b.click("#all-refusals")
	b.equals(countOf("#refusal-list li"), "5")
	b.fill("#find-client", "sensor-9999")
	b.shows("#roster", "Connected by MQTT: 1 found", "sensor-9999")
	b.shows("#refusals", "No refusal matches")
	b.equals("location.hash", "#view=clients&search=sensor-9999")
	b.bothWidths("clients-found")

	b.click(`[href="#view=topics"]`)
	b.sendsNoMore(requests)
}

func TestPage_tellsANarrowUserTheRightsAndStopsAsking(t *testing.T) {
	b := openBrowser(t, 360, 740, true)
	forbid := func(w http.ResponseWriter, _ *http.Request) { http.Error(w, "{}", http.StatusForbidden) }
	url, requests := pageWithClients(t, forbid, forbid, forbid, forbid)
	b.open(url + "#view=topics")
	b.do(hastened)
	b.equals(`document.getElementById("topics").innerText.trim()`, "flat1")
	b.fitsAndPicture("topics-narrow-user")

	b.click(`[href="#view=clients"]`)
	b.shows("#clients", "read __mqtt", "read cluster:", "To see Kafka clients")
	b.fitsAndPicture("clients-narrow-user")
	seen := requests.Load()
	b.fill("#find-client", "door")
	b.sendsNoMore(requests)
	if more := requests.Load() - seen; more != 0 {
		t.Errorf("a search has sent %d requests", more)
	}
}

// The page shows the clients of a real node, and the connection that lost its id.
func TestPage_clients(t *testing.T) {
	b := openBrowser(t, 390, 1200, false)
	c := startNodes(t, 1, withMQTT(t))
	const version311, cleanSession = 4, 2
	connect := func(id string, flags int) rawMQTT {
		conn := dialRawMQTT(t, c.nodes[0].mqtt)
		conn.send(rawConnect(version311, flags, "", rawText(id)))
		conn.read()
		conn.send(rawPacket(0x82, rawUint16(1), rawText("hall/#"), rawByte(1)))
		conn.read()
		return conn
	}
	connect("", cleanSession)
	connect("door", cleanSession)
	connect("door", cleanSession)
	connect("sleeper", 0).send(rawPacket(0xe0))

	b.open("http://" + c.nodes[0].addr.HTTP + "/#view=clients")
	host, port, _ := strings.Cut(c.nodes[0].mqtt, ":")
	b.shows("#listeners", "port "+port+" of "+host)
	b.shows("#connected", "(no id)", "door", "on n1", "MQTT 3.1.1", "no TLS", "hall/#")
	b.shows("#absent", "sleeper", "hall/#")
	b.shows("#refusal-list", "door", "MQTT on n1", "1 time")
	b.bothWidths("clients")
	b.fill("#find-client", "DOOR")
	b.shows("#h-connected", "1 found")
}

func TestPage_aTopicLinksToItsKafkaWriters(t *testing.T) {
	b := openBrowser(t, 390, 800, false)
	c := startNodes(t, 1, func(int, *node) {})
	for id, topic := range map[string]string{"till": "orders", "scale": "weights"} {
		if _, err := c.adm.CreateTopic(t.Context(), 1, 1, nil, topic); err != nil {
			t.Fatal(err)
		}
		producer, err := kgo.NewClient(kgo.SeedBrokers(c.nodes[0].addr.Kafka), kgo.ClientID(id))
		if err != nil {
			t.Fatal(err)
		}
		defer producer.Close()
		if err := producer.ProduceSync(t.Context(), &kgo.Record{Topic: topic}).FirstErr(); err != nil {
			t.Fatal(err)
		}
	}
	b.open("http://" + c.nodes[0].addr.HTTP + "/#view=clients")
	b.shows("#kafka", "till", "scale")
	b.click(`#kafka a[href*="orders"]`)
	b.shows("#topic-name", "orders")
	b.click("#to-writers")
	b.shows("#kafka", "Kafka clients that write to orders: 1", "till")
	b.bothWidths("kafka-writers")
}
