package wiring

import (
	"slices"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"edged/test/kit/testrun"
	"edged/transport/wire"
)

// slowToMeasure is a disk that needs time to say how full it is. A start asks for that after its groups have begun to run.
type slowToMeasure struct{ vfs.FS }

func (d slowToMeasure) GetDiskUsage(path string) (vfs.DiskUsage, error) {
	time.Sleep(300 * time.Millisecond)
	return d.FS.GetDiskUsage(path)
}

// A sole replica wins its election at once. If the other nodes kept its old epoch, they would give that to Kafka clients,
// and the leader would refuse those until the next election.
func TestStart_otherNodesLearnOfAnElectionDuringTheStart(t *testing.T) {
	testrun.SkipIn(t, testrun.Quick, "starts nodes in real time")
	t.Parallel()
	nodes := startCluster(t, 3)
	single := wire.CreateTopicRequest{Name: "single", Partitions: 1, Replication: 1}
	if _, err := nodes[0].Broker().CreateTopic(t.Context(), single); err != nil {
		t.Fatal(err)
	}
	awaitSettled(t, nodes)
	group := nodes[0].view.Picture().Topic(single.Name).Partitions[0].Group
	holder, oldEpoch := nodes[0].view.Leader(group)
	away := nodeByID(nodes, holder)
	away.stop()

	others := slices.DeleteFunc(slices.Clone(nodes), func(n *testNode) bool { return n == away })
	useSlowDisk := func(_ *Config, o *Options) { o.FS = slowToMeasure{vfs.Default} }
	startNodeWith(t, away.cfg.DataDir, useSlowDisk, len(nodes), others[0].Addrs().Gossip)
	for _, n := range others {
		await(t, "another node knows the new epoch", func() bool {
			leader, epoch := n.view.Leader(group)
			return leader == holder && epoch > oldEpoch
		})
	}
}
