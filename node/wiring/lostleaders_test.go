package wiring

import (
	"testing"
	"time"
)

// wantLossOccasions checks what each node has seen, together with the node's own crash.
func wantLossOccasions(t *testing.T, nodes []*testNode, want float64) {
	t.Helper()
	for _, n := range nodes {
		families, err := n.allMetrics().Gather()
		noErrors(t, err)
		got := 0.0
		for _, f := range families {
			switch f.GetName() {
			case "edged_leader_loss_occasions_total":
				got += f.GetMetric()[0].GetCounter().GetValue()
			case "edged_crash_timestamp_seconds":
				got += min(f.GetMetric()[0].GetGauge().GetValue(), 1)
			}
		}
		if got != want {
			t.Errorf("%s counts %v occasions, want %v", n.cfg.NodeName, got, want)
		}
	}
}

func TestLostLeaders_bothNodesOfAPairCountACrashAndNoRestart(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		nodes := startPairOf(t, func(*Config, *Options) {})
		restart := func(i int, end func(*testNode)) {
			end(nodes[i])
			pause(t, 5*time.Second)
			nodes[i] = startNodeWith(t, nodes[i].cfg.DataDir, defaultTiming, 0, nodes[1-i].Addrs().Gossip)
			awaitUnmarked(t, nodes...)
			pause(t, 10*time.Second)
		}
		for _, i := range []int{1, 0} {
			restart(i, (*testNode).stop)
			wantLossOccasions(t, nodes, 0)
		}
		restart(0, crashNode)
		wantLossOccasions(t, nodes, 1)
	})
}
