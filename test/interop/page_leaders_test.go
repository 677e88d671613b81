//go:build linux

package interop

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
)

// The map and the timeline follow the death of a node. make pictures takes the README's picture from this test.
func TestPage_leaders(t *testing.T) {
	b := openBrowser(t, 1000, 900, false)
	c := startNodes(t, 3, func(i int, n *node) { n.name = fmt.Sprint("pi", i+1) })
	c.createTopic("orders", 3)
	c.createTopic("readings", 3)
	c.electPreferredLeaders()
	b.open("http://" + c.nodes[0].addr.HTTP + "/#view=cluster")
	b.shows("#map-nodes", "pi1 leads 2 answers", "pi3 leads 2")
	b.equals(countOf("#map .in-sync"), "12")
	b.shows("#timeline", "As pi1 has seen it", "redirect")
	b.shows("#events .tag", "pi1")
	b.equals(`document.getElementById("ports").open`, "false")

	c.nodes[2].kill()
	b.equals(countOf("#map td:last-child .away"), "6")
	b.equals(countOf("#map .leader"), "6")
	b.shows("#changes .bad", " for ")
	b.shows("#changes", "pi3 ", "was elected")
	b.shows("#events", "pi3 is away")
	b.shows("#sentence", "pi3 has been away")
	b.bothWidths("leaders")
	b.resize(1000, evaluate[int](b, `document.getElementById("h-changes").offsetTop`))
	b.picture("leaders")

	c.nodes[1].kill()
	b.equals(countOf("#map .leader"), "0")
	b.equals(countOf("#lanes .unknown"), "6")
	b.shows("#sentence", "pi2 and pi3 are away, and nothing can be read or written.")
	b.bothWidths("outage")

	c.nodes[1].launch(t)
	b.equals(countOf("#map .leader"), "6")
	b.equals(`document.getElementById("sentence").textContent.startsWith("pi3 has been away")`, "true")
	c.nodes[0].kill()
	b.shows("#map-failure", "does not answer")
	b.shows("#sentence", "pi1 does not answer")
	b.equals(`[...document.querySelectorAll("#hint a")].map(a => a.host).join()`, c.nodes[1].addr.HTTP)
	b.equals(`getComputedStyle(document.getElementById("site")).opacity`, "0.45")
	b.resize(390, 720)
	b.do(`document.getElementById("nodes").scrollIntoView()`)
	b.equals(`document.getElementById("sentence").getBoundingClientRect().top >= 0`, "true")
	b.picture("silent-node-phone")
}

// electPreferredLeaders spreads the leaders evenly. On a busy machine another node may win a partition's first
// election, and then leads for a minute.
func (c *cluster) electPreferredLeaders() {
	c.t.Helper()
	eventually(c.t, "the preferred nodes lead", func() error {
		topics, err := c.adm.ListTopics(c.t.Context())
		if err != nil {
			return err
		}
		misled := kadm.TopicsSet{}
		topics.EachPartition(func(p kadm.PartitionDetail) {
			if p.Leader != p.Replicas[0] {
				misled.Add(p.Topic, p.Partition)
			}
		})
		if len(misled) == 0 {
			return nil
		}
		_, err = c.adm.ElectLeaders(c.t.Context(), kadm.ElectPreferredReplica, misled)
		return errors.Join(err, fmt.Errorf("other nodes lead %v", misled))
	})
}

// serveManyLeaders answers with 1,000 partitions in 20 topics. Only the very last has a replica that is behind.
func serveManyLeaders(w http.ResponseWriter, _ *http.Request) {
	nodes := []object{{"id": 1, "name": "pi1", "up": true}, {"id": 2, "name": "pi2", "up": true, "holds": "192.0.2.9"}}
	var partitions []object
	for i := range 1000 {
		partitions = append(partitions, object{"topic": fmt.Sprint("floor-", i/50), "partition": i % 50,
			"leader": 1, "replicas": []int{1, 2}, "in_sync": []int{1, 2}})
	}
	partitions[999]["in_sync"] = []int{1}
	_ = json.NewEncoder(w).Encode(object{
		"node": 1, "started": 0, "now": 1000, "redirects": 7, "nodes": nodes, "partitions": partitions,
	})
}

func TestPage_foldsManyPartitionsWithTheUnwellFirst(t *testing.T) {
	b := openBrowser(t, 1000, 900, true)
	url, _ := pageOf(t, pageCases["empty"])
	b.open(url + "#view=cluster")
	b.shows("#map-nodes", "1,000 partitions", "pi2 leads 0 holds 192.0.2.9")
	b.shows("#map-rows tr", "floor-19 1 of 50")
	b.click("#map .fold")
	b.shows("#map-rows tr:nth-child(2)", "floor-19/49", "behind")
	b.shows("#redirects", "7 redirects")
	b.bothWidths("folded")
}

func TestPage_drawsSilenceInRedAndAHandoverWithout(t *testing.T) {
	b := openBrowser(t, 1000, 900, false)
	mux := pageMux()
	mux.HandleFunc("/api/cluster", func(w http.ResponseWriter, _ *http.Request) {
		http.Error(w, "{}", http.StatusServiceUnavailable) // Any answer makes the page ask for the leaders.
	})
	mux.HandleFunc("/api/leaders", func(w http.ResponseWriter, _ *http.Request) {
		spans := []object{
			{"from": 5000, "state": "led", "leader": 1, "reason": "pi1 was elected"},
			{"from": 8000, "state": "handover", "leader": -1, "reason": "the leader is stopping"},
			{"from": 8200, "state": "led", "leader": 2, "reason": "the leader is stopping"},
			{"from": 12000, "state": "gap", "silent": true, "leader": -1, "reason": "pi2 was silent for 3.0 s"},
			{"from": 15034, "state": "led", "leader": 1, "reason": "pi1 was elected"},
		}
		nodes := []object{{"id": 1, "name": "pi1", "up": true}, {"id": 2, "name": "pi2", "up": true}}
		partition := object{"topic": "t", "partition": 0, "leader": 1, "replicas": []int{1, 2}, "in_sync": []int{1, 2},
			"since": 5000, "spans": spans}
		_ = json.NewEncoder(w).Encode(object{
			"node": 1, "started": 0, "now": 20000, "redirects": 0, "nodes": nodes, "partitions": []object{partition},
		})
	})
	s := httptest.NewServer(mux)
	t.Cleanup(s.Close)
	b.open(s.URL + "#view=cluster")
	b.shows("#changes", "handover for 200 ms", "the leader is stopping")
	b.shows("#changes .bad", "leader silent for 3 s")
	b.equals(countOf("#changes .bad, #lanes .gap"), "2")
	b.equals(`document.querySelector("#lanes .unborn").getAttribute("width")`, "25%")
	b.bothWidths("silent")
}

func TestPage_usersTextReordersNothing(t *testing.T) {
	b := openBrowser(t, 1000, 1400, false)
	const name = "a\u202enimda\u200f"
	url, _ := pageOf(t, func(c object) {
		c["cluster"], c["sentence"], c["more"] = name, name+" is away.", []string{name}
		c["groups"] = []object{{"name": name, "state": "Stable", "members": 1, "lag": 0}}
		c["events"] = []object{{"at": 0, "text": "group שלום 12 records"}, {"at": 0, "text": name}}
	})
	b.open(url + "#view=cluster")
	b.shows("#groups", `a\u202enimda\u200f`)
	const hasMarks = `/[\u202e\u200f]/.test(document.documentElement.textContent)`
	b.equals(hasMarks, "false")
	b.equals(`document.querySelector("#events span bdi").textContent`, "שלום")
	b.picture("marks")
	b.open(url + "#topic=" + name + "&key=" + name)
	b.equals(`document.title.includes("nimda")`, "true")
	b.equals(hasMarks, "false")
}

func TestPage_givesANarrowUserAHintAndNoHeadline(t *testing.T) {
	b := openBrowser(t, 390, 844, false)
	mux := pageMux()
	mux.HandleFunc("/api/cluster", func(w http.ResponseWriter, _ *http.Request) {
		http.Error(w, "{}", http.StatusForbidden)
	})
	mux.HandleFunc("/api/leaders", func(http.ResponseWriter, *http.Request) { t.Error("it asks for the leaders") })
	mux.HandleFunc("/topics", func(w http.ResponseWriter, _ *http.Request) { _, _ = fmt.Fprint(w, "[]") })
	s := httptest.NewServer(mux)
	t.Cleanup(s.Close)
	b.open(s.URL + "#view=cluster")
	b.shows("#hint", "read history:")
	b.equals(`document.getElementById("sentence").offsetHeight`, "0")
}
