package promises

import (
	"errors"
	"strings"
	"testing"
)

// A released node would take a witness for a node with records. So the witness waits, and names the reason.
func TestUpgrade_aWitnessWaitsForEveryNode(t *testing.T) {
	if testing.Short() {
		t.Skip("it builds the released commit")
	}
	t.Parallel()
	then, now := then.programs(t), programs(t)
	nodes := newCluster(t, then, 2)
	start(nodes...)
	w := newNode(t, now, "w", "--role", "witness", "--join", nodes[0].addr.Gossip)
	w.launch()
	eventually(t, "w listens", w.listens)
	says := func(text string) {
		t.Helper()
		eventually(t, "w says "+text, func() error {
			if _, err := w.get("/readyz"); err == nil || !strings.Contains(err.Error(), text) {
				return errors.Join(errors.New("it does not"), err)
			}
			return nil
		})
	}
	says("a newer version of edged is needed for witnesses")
	for i, text := range []string{"witnesses need a version of edged that supports them on every node; n2", "off until the upgrade is finished"} {
		nodes[i].stop()
		nodes[i].programs = now
		start(nodes[i])
		says(text)
	}
	finishUpgrade(t, nodes[0])
	says("this node is a witness")
}
