package wiring

import (
	"strings"
	"testing"

	"edged/node/board"
	"edged/record"
	"edged/test/kit/testrun"
	"edged/transport/wire"
)

// What a node notes is heard from any node, and over a restart.
func TestEvents_ofAnotherNodeAndOfTheLifeBefore(t *testing.T) {
	testrun.SkipIn(t, testrun.Quick, "its nodes wait in real time")
	t.Parallel()
	nodes := startCluster(t, 2)
	ask := func(to record.NodeID) string {
		events, err := nodes[0].Broker().Events(within(t), wire.EventsRequest{Node: to})
		if err != nil {
			t.Fatal(err)
		}
		var all strings.Builder
		for _, e := range events {
			all.WriteString(e.Kind + ": " + e.Text + "\n")
		}
		return all.String()
	}
	other := nodes[1].ident.Get().Node
	for _, text := range []string{ask(record.NoNode), ask(other)} {
		for _, want := range []string{"start: edged", "clock: the clock is trusted", "membership: node "} {
			if !strings.Contains(text, want) {
				t.Errorf("no %q in\n%s", want, text)
			}
		}
	}
	if _, err := nodes[0].Broker().Events(within(t), wire.EventsRequest{Node: 1}); err == nil {
		t.Error("a node that is not there has events")
	}
	if err := nodes[1].board.Events.Save(true); err != nil {
		t.Fatal(err)
	}
	if again, _ := board.OpenEventLog(nodes[1].cfg.DataDir, nodes[1].opts.Wall).After(0); len(again) < 3 {
		t.Errorf("%d events would be there after a restart", len(again))
	}
}
