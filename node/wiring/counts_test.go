package wiring

import (
	"slices"
	"testing"
	"time"

	"edged/record"
	"edged/transport/wire"
)

// countsAreRight compares a node's answer about one topic with a walk over all partitions.
func countsAreRight(t *testing.T, n *testNode) bool {
	t.Helper()
	md, err := n.Broker().Metadata(t.Context(), []string{"t"})
	if err != nil {
		t.Fatal(err)
	}
	type onNode struct {
		node     record.NodeID
		internal bool
	}
	leaders, replicas := map[onNode]int32{}, map[onNode]int32{}
	for _, topic := range n.view.Picture().Topics() {
		for _, part := range topic.Partitions {
			leader, _ := n.view.Leader(part.Group)
			leaders[onNode{leader, topic.Internal()}]++
			for _, r := range slices.Concat(part.Replicas, part.Removing) {
				replicas[onNode{r.Node(), topic.Internal()}]++
			}
		}
	}
	return !slices.ContainsFunc(md.Nodes, func(w wire.Node) bool {
		own, internal := onNode{w.ID, false}, onNode{w.ID, true}
		return w.Leaders != leaders[own] || w.Replicas != replicas[own] || w.Internal != replicas[internal]
	})
}

func TestMetadata_countsThePartitionsOnlyAfterAChange(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		nodes := startCluster(t, 4) // Each node knows the leaders of some partitions only from gossip.
		watch := func(when string, period time.Duration, nodes []*testNode) {
			t.Helper()
			for end := time.Now().Add(period); time.Now().Before(end); time.Sleep(7 * time.Millisecond) {
				for _, n := range nodes {
					// A change may fall between the answer and the walk, but stale counts stay wrong.
					const tries = 3
					areRight := false
					for range tries {
						areRight = areRight || countsAreRight(t, n)
					}
					if !areRight {
						t.Fatalf("%s, node %d has stale counts", when, n.view.Self())
					}
				}
			}
		}
		const gossipSettles = time.Second // A late announcement of the first leaders is a change too.
		time.Sleep(gossipSettles)
		view := nodes[0].view
		before := view.NodeCounts(view.Picture())
		watch("at rest", 100*time.Millisecond, nodes)
		if view.NodeCounts(view.Picture()) != before {
			t.Error("the partitions were counted again without a change")
		}

		single := wire.CreateTopicRequest{Name: "single", Partitions: 4, Replication: 1}
		if _, err := nodes[0].Broker().CreateTopic(t.Context(), single); err != nil {
			t.Fatal(err)
		}
		watch("after a new topic", 2*time.Second, nodes)

		part := view.Picture().Topic("t").Partitions[0]
		leader, _ := view.Leader(part.Group)
		nodeByID(nodes, leader).view.Host().Transfer(part.Group, part.Replicas[1].Node(), func(error) {})
		watch("after a transfer", 2*time.Second, nodes)

		nodes[3].die()
		watch("after a death", 12*time.Second, nodes[:3])
	})
}
