package node

import (
	"testing"
	"time"
)

func wantLossOccasions(t *testing.T, nodes []*testNode, want float64) {
	t.Helper()
	for _, n := range nodes {
		families, err := n.allMetrics().Gather()
		noErrors(t, err)
		got := -1.0
		for _, f := range families {
			if f.GetName() == "edged_leader_loss_occasions_total" {
				got = f.GetMetric()[0].GetCounter().GetValue()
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
