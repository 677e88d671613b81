package wiring

import (
	"strings"
	"testing"
	"time"

	"edged/client"
	"edged/partition"
	"edged/record"
	"edged/transport/wire"
)

func TestStatus_advisesARecoveryOnlyWithoutAMajority(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		nodes, cards := startOnCards(t, 3, func(_ *Config, o *Options) { o.Timing = partition.DefaultTiming() })
		createIn(t, nodes[0], wire.CreateTopicRequest{Name: "double", Partitions: 3, Replication: 2})
		awaitSettled(t, nodes)
		cl := native(t, client.Config{Nodes: []string{nodes[0].Addrs().Native}})
		status := func() wire.Status {
			st, err := cl.Admin().Status(t.Context())
			noErrors(t, err)
			return st
		}

		cards[1].hold() // No vote of this node reaches its disk.
		nodes[2].die()
		await(t, "an election", func() bool { return status().NodesAlive == 2 && status().Leaderless > 0 })
		time.Sleep(time.Second)
		st := status()
		allElect := st.Electing == st.Leaderless && st.MetadataElecting == (st.MetadataLeader == record.NoNode)
		if st.Electing == 0 || !allElect {
			t.Errorf("during an election the status is %+v", st)
		}
		_, _, text := ask(t, nodes[0], "GET", "/api/cluster", "")
		if strings.Contains(text, "node recover") || !strings.Contains(text, "enough for an election") {
			t.Errorf("during an election the page says: %s", text)
		}
		cards[1].release()
		await(t, "leaders", func() bool { return status().Leaderless == 0 })

		nodes[1].die()
		await(t, "a lost majority", func() bool { return status().MetadataLeader == record.NoNode })
		if st := status(); st.Electing > 0 || st.MetadataElecting {
			t.Errorf("without a majority the status is %+v", st)
		}
		awaitBody(t, nodes[0], "/api/cluster", "edgectl node recover --dry-run")
	})
}

func TestStatus_advisesARecoveryAfterAForcedRemoval(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		nodes, _ := startOnCards(t, 3, nil)
		createIn(t, nodes[0], wire.CreateTopicRequest{Name: "single", Partitions: 3, Replication: 1})
		awaitSettled(t, nodes)
		admin := native(t, client.Config{Nodes: []string{nodes[0].Addrs().Native}}).Admin()
		status := func() wire.Status {
			st, err := admin.Status(t.Context())
			noErrors(t, err)
			return st
		}

		lost := nodes[2].view.Self()
		nodes[2].die()
		await(t, "a missing leader", func() bool { return status().Leaderless == 1 })
		if st := status(); st.NeedRecovery > 0 {
			t.Errorf("while the node may return, the status is %+v", st)
		}
		await(t, "the removal", func() bool {
			res, err := admin.RemoveNode(t.Context(), wire.RemoveNodeRequest{Node: lost, Force: true})
			return err == nil && res.Removed
		})
		awaitBody(t, nodes[0], "/api/cluster", "type on a node: sudo edgectl node recover")
	})
}

func TestDescribe_hasTheSyncTimeOfAnotherNode(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		nodes, cards := startOnCards(t, 3, nil)
		const held = 600 * time.Millisecond
		cards[2].hold()
		time.AfterFunc(held, cards[2].release)
		createIn(t, nodes[0], wire.CreateTopicRequest{Name: "wakes-the-disk", Partitions: 1, Replication: 1})
		time.Sleep(held)
		awaitSettled(t, nodes)

		cl := native(t, client.Config{Nodes: []string{nodes[0].Addrs().Native}})
		for i, n := range nodes {
			d, err := cl.Admin().DescribeNode(t.Context(), n.view.Self())
			noErrors(t, err)
			wasHeld := d.Device.SyncSlowestMicros >= held.Microseconds()/2
			if d.Device.RecentSyncs == 0 || wasHeld != (i == 2) || d.Device.SyncMedianMicros >= held.Microseconds()/2 {
				t.Errorf("node %d: %+v", i, d.Device)
			}
		}
	})
}
