package wiring

import (
	"errors"
	"slices"
	"testing"

	"edged/gossip"
	"edged/partition"
	"edged/record"
	"edged/test/kit/testrun"
	"edged/transport/wire"
)

// A node that knows a leader only from gossip keeps its epoch when the leader is lost.
func TestLeader_theEpochOutlastsTheLeader(t *testing.T) {
	testrun.SkipIn(t, testrun.Raced, "it takes seconds with the race detector")
	t.Parallel()
	virtual(t, func(t *testing.T) {
		nodes := startCluster(t, 3)
		admin, done := adminOf(t, nodes[0])
		defer done()
		if _, err := admin.CreateTopic(t.Context(), wire.CreateTopicRequest{Name: "single", Partitions: 1, Replication: 1}); err != nil {
			t.Fatal(err)
		}
		leader, other := leaderOf(t, nodes, "single"), nodes[0]
		if other == leader {
			other = nodes[1]
		}
		group := leader.view.Picture().Topic("single").Partitions[0].Group
		var id record.NodeID
		var before, after record.Epoch
		await(t, "the leader is known", func() bool { id, before = other.view.Leader(group); return id != record.NoNode })
		leader.die()
		await(t, "the leader is lost", func() bool { id, after = other.view.Leader(group); return id == record.NoNode })
		if after != before {
			t.Errorf("the epoch went from %d to %d", before, after)
		}
	})
}

// A replica may follow a leader whose successor this node has already named to a client.
func TestLeader_noAnswerNamesAnOvertakenEpoch(t *testing.T) {
	testrun.SkipIn(t, testrun.Raced, "it takes seconds with the race detector")
	t.Parallel()
	virtual(t, func(t *testing.T) {
		const announced = 100
		nodes := startCluster(t, 3)
		appendAt(t, nodes, 1000)
		old := leaderOf(t, nodes, "t")
		group := old.view.Picture().Topic("t").Partitions[0].Group
		nodes = slices.DeleteFunc(nodes, func(n *testNode) bool { return n == old })
		replica := func(n *testNode) *partition.View { return n.view.Host().Partition(group).View() }
		announce := func(leader record.NodeID) {
			for _, n := range nodes {
				n.gossip.PublishLeaders([]gossip.Leader{{Group: group, Leader: leader, Epoch: announced}})
			}
		}

		announce(record.NoNode)
		old.die()
		for _, n := range nodes {
			await(t, "the node names the announced epoch", func() bool {
				_, epoch := n.view.Leader(group)
				return epoch == announced
			})
		}
		var follower *testNode
		await(t, "a replica follows a leader of an older epoch", func() bool {
			i := slices.IndexFunc(nodes, func(n *testNode) bool {
				return replica(n).Role == partition.RoleFollower && replica(n).Leader != record.NoNode
			})
			follower = nodes[max(i, 0)]
			return i >= 0
		})
		if err := tryOne(follower, "t", wire.AcksAll); !errors.Is(err, record.ErrNoLeader) {
			t.Errorf("a write, while the announced epoch has no leader: %v", err)
		}

		announce(replica(follower).Leader)
		err := tryOne(follower, "t", wire.AcksAll)
		if redirect, ok := errors.AsType[*record.NotLeaderError](err); !ok || redirect.Epoch != announced {
			t.Errorf("a write: %#v", err)
		}
		fetch := wire.FetchRequest{Topic: "t", Epoch: replica(follower).Epoch, MaxBytes: 1000}
		if err := follower.Broker().Fetch(t.Context(), fetch).Err; !errors.Is(err, record.ErrFencedEpoch) {
			t.Errorf("a read in the overtaken epoch: %v", err)
		}
	})
}
