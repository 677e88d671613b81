package node

import (
	"testing"

	"edged/internal/dev/testrun"
	"edged/record"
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
