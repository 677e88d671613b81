//go:build linux

package test

import (
	"errors"
	"path/filepath"
	"strings"
	"testing"
)

// The survivor has restarted and never became ready. The lost nodes return together, as a majority of the old cluster.
func TestRecover_theLastOfThreeGoesOnAndTheLostStayOut(t *testing.T) {
	notInShort(t)
	c := startCluster(t, 3)
	last, lost := c.nodes[0], c.nodes[1:]
	here := []string{"--node", filepath.Join(last.data, "edged.sock"), "node", "recover"}
	c.createTopic("t", 1, nil)
	ctl{nodes: c.nodes, stdin: "old\n"}.must(t, "produce", "t")
	eventually(t, "all replicas have the record", func() error { return c.caughtUp("t", []int64{1}) })
	if _, stderr, code := (ctl{}).run(t, append(here, "--yes")...); code != 5 || !strings.Contains(stderr, "have a majority") {
		t.Fatalf("with a majority: exit code %d: %s", code, stderr)
	}
	for _, n := range c.nodes {
		n.kill()
	}
	last.launch()
	last.awaitPorts()

	out := ctl{}.must(t, append(here, "--dry-run")...)
	t.Log(out)
	if !strings.Contains(out, "n2, n3") || !strings.Contains(out, "t/0") || !strings.Contains(out, "nothing was changed") {
		t.Errorf("the plan: %s", out)
	}
	if _, stderr, code := (ctl{}).run(t, here...); code != 2 || !strings.Contains(stderr, "--yes") {
		t.Errorf("without a terminal: exit code %d: %s", code, stderr)
	}
	var result struct {
		Recovered bool
		Lost      []struct{ Name string } `json:"lost_nodes"`
	}
	ctl{}.json(t, &result, append(here, "--yes")...)
	if !result.Recovered || len(result.Lost) != 2 {
		t.Errorf("%+v", result)
	}
	eventually(t, "the survivor is ready", last.ready)
	ctl{nodes: c.nodes[:1], stdin: "new\n"}.must(t, "produce", "t")

	for _, n := range lost {
		n.launch()
	}
	for _, n := range lost {
		eventually(t, n.name+" stops", func() error {
			if n.running() || !strings.Contains(n.logText(), "permanently removed from its cluster") {
				return errors.New(n.logTail())
			}
			return nil
		})
		if out := (ctl{}).must(t, "--json", "dump", "--topic", "t", n.data); !strings.Contains(out, `"old"`) {
			t.Errorf("%s has kept: %s", n.name, out)
		}
	}
	if out := (ctl{nodes: c.nodes[:1]}).must(t, "consume", "t"); strings.Join(strings.Fields(out), " ") != "old new" {
		t.Errorf("the survivor has: %s", out)
	}
	t.Log(ctl{}.run(t, here[0], here[1], "status"))
}
