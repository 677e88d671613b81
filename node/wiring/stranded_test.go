package wiring

import (
	"errors"
	"maps"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"edged/internal/progress"
	"edged/node/metadata"
	"edged/node/repair/stranded"
	"edged/partition"
	"edged/record"
	"edged/transport/wire"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/twmb/franz-go/pkg/kgo"
)

// singleReplica creates the topic "one" with one replica and five records. It returns the node that holds the replica, and
// another node.
func singleReplica(t *testing.T, nodes []*testNode) (group record.GroupID, holder, other *testNode) {
	t.Helper()
	topic := wire.CreateTopicRequest{Name: "one", Partitions: 1, Replication: 1}
	noErrors(t, errorOf(nodes[0].Broker().CreateTopic(within(t), topic)))
	awaitSettled(t, nodes)
	producer := kafkaClient(t, nodes)
	for range 5 {
		noErrors(t, producer.ProduceSync(within(t), &kgo.Record{Topic: "one", Value: []byte("v")}).FirstErr())
	}
	part := nodes[0].view.Picture().Topic("one").Partitions[0]
	i := slices.IndexFunc(nodes, func(n *testNode) bool { return n.view.Self() == part.Replicas[0].Node() })
	return part.Group, nodes[i], nodes[(i+1)%len(nodes)]
}

func hasProblemWith(n *testNode, parts ...string) bool {
	return slices.ContainsFunc(n.describeSelf().Problems, func(problem string) bool {
		return !slices.ContainsFunc(parts, func(part string) bool { return !strings.Contains(problem, part) })
	})
}

func hasReplica(n *testNode, group record.GroupID) bool {
	_, exists := n.store.State(group)
	return exists
}

// fullForRecords is a disk that is too full for a set of stranded records while full is set.
type fullForRecords struct {
	vfs.FS
	full *atomic.Bool
}

func (f fullForRecords) Create(name string, category vfs.DiskWriteCategory) (vfs.File, error) {
	if f.full.Load() && strings.Contains(name, stranded.Folder+"/") {
		return nil, syscall.ENOSPC
	}
	return f.FS.Create(name, category)
}

func enableRecoveries(t *testing.T, nodes []*testNode) {
	t.Helper()
	feature := metadata.EnableFeature{Feature: record.Recoveries}
	for _, n := range nodes {
		feature.Nodes = append(feature.Nodes, n.view.Self())
	}
	slices.Sort(feature.Nodes)
	noErrors(t, errorOf(nodes[0].proposer.Propose(within(t), &feature)))
}

// orderRecovery orders the chosen node to continue a partition alone.
func orderRecovery(t *testing.T, proposer *testNode, group record.GroupID, chosen record.NodeID) {
	t.Helper()
	order := metadata.RecoverPartition{
		Group: group, Node: chosen, Term: 2 * metadata.TermSkip, Resume: partition.RecoveryGap,
	}
	await(t, "the order", func() bool { return errorOf(proposer.proposer.Propose(within(t), &order)) == nil })
}

// The chosen node is away, so the order stays open while the former replica leads.
func TestTombstone_aFormerLeaderDoesNotTakeARecoveryForAMove(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		nodes := startClusterWith(t, 3, func(_ *Config, o *Options) { o.FS = vfs.NewMem() })
		group, holder, chosen := singleReplica(t, nodes)
		enableRecoveries(t, nodes)
		chosen.stop()
		orderRecovery(t, holder, group, chosen.view.Self())

		time.Sleep(time.Second)
		if learners := holder.view.Host().Partition(group).View().Learners; len(learners) > 0 {
			t.Fatalf("the former leader replicates to %v", learners)
		}

		sameDisk := func(_ *Config, o *Options) { o.FS = chosen.opts.FS }
		chosen = startNodeWith(t, chosen.cfg.DataDir, sameDisk, len(nodes), holder.Addrs().Gossip)
		await(t, "the stranded records", func() bool { return hasProblemWith(holder, "holds 5 records") })
		producer := kafkaClient(t, []*testNode{chosen})
		noErrors(t, producer.ProduceSync(within(t), &kgo.Record{Topic: "one", Value: []byte("v")}).FirstErr())
	})
}

// While the only replica is away, a recovery continues the partition on a node that has none of its records.
func TestTombstone_afterAWrongRecoveryWaitsUntilTheRecordsAreSetAside(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		var full atomic.Bool
		full.Store(true)
		nodes := startClusterWith(t, 3, func(_ *Config, o *Options) { o.FS = fullForRecords{vfs.NewMem(), &full} })
		group, holder, other := singleReplica(t, nodes)
		enableRecoveries(t, nodes)
		holder.stop()
		orderRecovery(t, other, group, other.view.Self())
		await(t, "the tombstone", func() bool { return len(other.view.Picture().Tombstones(holder.view.Self())) > 0 })
		sameDisk := func(_ *Config, o *Options) { o.FS = holder.opts.FS }
		holder = startNodeWith(t, holder.cfg.DataDir, sameDisk, len(nodes), other.Addrs().Gossip)

		time.Sleep(progress.StallAfter)
		await(t, "the stall", func() bool {
			return hasProblemWith(holder, "keeps its replica of one/0", "MiB of free space")
		})
		if !hasReplica(holder, group) {
			t.Fatal("the replica is gone, although its records are nowhere else")
		}

		full.Store(false)
		await(t, "the deletion", func() bool { return !hasReplica(holder, group) })
		if !hasProblemWith(holder, "holds 5 records", "stranded from one", "put-back "+holder.cfg.DataDir) {
			t.Errorf("the status says: %q", holder.describeSelf().Problems)
		}
		sets, err := stranded.List(holder.dataDir())
		if err != nil || len(sets) != 1 {
			t.Fatalf("the sets are %+v, %v", sets, err)
		}
		topic := other.view.Picture().Topic("one")
		if int(sets[0].Partitions) != len(topic.Partitions) || !maps.Equal(sets[0].Settings, topic.Settings) {
			t.Errorf("the set %+v lacks the partitions or the settings %v", sets[0], topic.Settings)
		}
		noErrors(t, sets[0].Remove(holder.dataDir()))
		if hasProblemWith(holder, "stranded") {
			t.Error("the problem outlasts the records")
		}
	})
}

func TestTombstone_afterAnOrdinaryMoveStrandsNothing(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		nodes := startCluster(t, 3)
		group, holder, other := singleReplica(t, nodes)
		was := holder.view.Picture().Topic("one").Partitions[0].Replicas
		move := metadata.SetReplicas{Group: group, Nodes: []record.NodeID{other.view.Self()}, Was: was}
		noErrors(t, errorOf(other.proposer.Propose(within(t), &move)))

		await(t, "the deletion", func() bool { return !hasReplica(holder, group) })
		if sets, err := stranded.List(holder.dataDir()); err != nil || len(sets) > 0 {
			t.Errorf("the sets are %+v, %v", sets, err)
		}
	})
}

// An old disk may wait for long. Producers of the serving nodes ask it too, and must not wait with it.
func TestProducerID_isRefusedAtOnceByANodeWithoutRaftGroups(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		waiting := startNode(t, 3)
		began := time.Now()
		_, _, err := waiting.Broker().ProducerID(within(t))
		if !errors.Is(err, record.ErrNotReady) || time.Since(began) > 0 {
			t.Errorf("after %v: %v", time.Since(began), err)
		}
	})
}
