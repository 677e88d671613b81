package wiring

import (
	"testing"
	"time"

	"edged/node/metadata"
	"edged/partition"
	"edged/record"
)

// Law 7. A node's copy of the metadata may be older than its store, so a missing partition proves no deletion.
func TestTombstone_aReplicaThatTheMetadataLacksStays(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		const unlisted record.GroupID = 1000
		n := startCluster(t, 1)[0]
		voters := []record.ReplicaID{record.MakeReplicaID(n.view.Self(), 1)}
		created := make(chan error, 1)
		n.view.Host().Configure(&partition.Assignment{
			Group: unlisted, Voters: voters, Initial: voters, Done: func(err error) { created <- err },
		})
		noErrors(t, <-created)

		topic := n.view.Picture().Topic("t")
		noErrors(t, errorOf(n.proposer.Propose(within(t), &metadata.DeleteTopic{Name: topic.Name, ID: topic.ID})))
		await(t, "the deletion by a tombstone", func() bool { return !hasReplica(n, topic.Partitions[0].Group) })
		time.Sleep(2 * reconcileEvery)
		if !hasReplica(n, unlisted) {
			t.Error("a replica without a tombstone was deleted")
		}
	})
}
