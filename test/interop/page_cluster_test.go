//go:build linux

package interop

import (
	"net/http/httptest"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

// leaderHistory returns what edgectl says of the leaders that a node has seen.
func (n *node) leaderHistory(t *testing.T) string {
	t.Helper()
	edgectl := filepath.Join(filepath.Dir(edged(t)), "edgectl")
	socket := filepath.Join(n.dir, "data", "edged.sock")
	out, err := exec.CommandContext(t.Context(), edgectl, "--node", socket, "leader", "history").Output()
	if err != nil {
		t.Fatal(err)
	}
	return string(out)
}

func TestPage_saysOfNoDeadNodeThatItAlreadyLed(t *testing.T) {
	b := openBrowser(t, 1000, 900, false)
	c := startCluster(t)
	c.createTopic("orders", 12)
	for _, n := range c.nodes {
		n.kill()
	}
	n := c.nodes[2]
	n.launch(t)
	eventually(t, "the HTTP port", func() error {
		_, err := n.addr.Get(plainHTTP, "/topics")
		return err
	})
	b.open("http://" + n.addr.HTTP + "/#view=cluster")
	b.click("#further")
	b.equals(`/n1 is away\./.test(document.querySelector("main").innerText)`, "true")
	c.nodes[0].launch(t)
	b.do(`document.getElementById("more-changes").click()`)
	b.shows("#changes", "n1 was elected")
	b.equals(`/already led|did not see/.test(document.getElementById("changes").innerText)`, "false")
	if got := n.leaderHistory(t); !strings.Contains(got, "elected") || strings.Contains(got, "already led") {
		t.Errorf("after the outage edgectl says:\n%s", got)
	}

	c.nodes[1].launch(t)
	b.shows("#sentence", "The nodes are well")
	n.kill()
	n.launch(t)
	n.awaitReady(t)
	b.shows("#changes", "already led when n3 started")
	if got := n.leaderHistory(t); !strings.Contains(got, "already led when node n3 started") {
		t.Errorf("after a restart edgectl says:\n%s", got)
	}
}

func TestPage_aNewClusterHasNoEventAboutAWitnessOrFeatures(t *testing.T) {
	b := openBrowser(t, 1000, 900, false)
	for _, n := range startCluster(t).nodes {
		b.open("http://" + n.addr.HTTP + "/#view=cluster")
		b.shows("#events", n.name)
		b.equals(`/witness|compacted topics/.test(document.getElementById("site").innerText)`, "false")
	}
}

func TestPage_asksForTheRightToMessagesOnlyWhereTheyWouldStand(t *testing.T) {
	b := openBrowser(t, 390, 720, false)
	mux := pageMux()
	mux.Handle("/api/viewer", serveJSON(object{"user": "bob", "may": object{"cluster": true, "messages": false}}))
	mux.Handle("/devices", serveJSON(object{"devices": []object{}}))
	mux.Handle("/api/cluster", serveJSON(object{"cluster": "home", "well": true, "sentence": "All is well.",
		"nodes": []object{}, "topics": []object{}, "groups": []object{}, "events": []object{}}))
	s := httptest.NewServer(mux)
	t.Cleanup(s.Close)
	b.open(s.URL + "#view=values")
	b.shows("#hint", "read history:")
	b.click(`[href="#view=topics"]`)
	b.equals(`document.getElementById("hint").textContent`, "")
}
