package wiring

import (
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"edged/node/metadata"
	"edged/record"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// A replica whose disk is full and that has fallen behind is not in sync, though its node lives: every node says so, in
// status, in the topic's description and to Kafka clients, and the leader in its metrics; and no more when it has caught up.
func TestInSync_aFullDiskIsBehind(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		var low atomic.Bool
		const full = 2
		started := 0
		nodes := startClusterWith(t, 3, func(_ *Config, o *Options) {
			o.Timing.InSync = 200 * time.Millisecond
			if started == full {
				o.FS = lowFS{vfs.NewMem(), &low}
			} else {
				o.FS = vfs.NewMem()
			}
			started++
		})
		await(t, "all replicas", func() bool { return whole(nodes) })
		behind := nodes[full].ident.Get().Node
		look := func() {
			for _, n := range nodes {
				replicas := n.inspectReplicas()
				n.placement.CheckReplicas(replicas.lagging, replicas.behind)
			}
		}
		under := func(n *testNode) int32 {
			s, err := n.Broker().Status(t.Context())
			if err != nil {
				t.Fatal(err)
			}
			return s.UnderReplicated
		}
		// agree reports whether all nodes and all ways to ask say of partition 0 whether the replica is in sync.
		agree := func(synced bool) bool {
			look()
			var led int
			for _, n := range nodes {
				native, err := n.Broker().Metadata(t.Context(), []string{"t"})
				if err != nil {
					t.Fatal(err)
				}
				kafka, err := n.serve.Kafka().Topic("t")
				if err != nil {
					t.Fatal(err)
				}
				if (under(n) == 0) != synced || slices.Contains(native.Topics[0].Partitions[0].InSync, behind) != synced || slices.Contains(kafka.Partitions[0].ISR, behind) != synced {
					return false
				}
				led += n.view.UnderReplicatedHere()
			}
			return (led == 0) == synced
		}
		await(t, "all are in sync", func() bool { return agree(true) })

		low.Store(true)
		nodes[full].view.Host().LookForRoom()
		await(t, "another node leads partition 0", func() bool {
			leader, _ := nodes[0].view.Leader(group0(nodes[0]))
			return leader != record.NoNode && leader != behind
		})
		for range 20 {
			produceTo(t, nodes, 0, "what a full disk does not take")
		}
		await(t, "it is said to be behind", func() bool { return agree(false) })

		low.Store(false)
		nodes[full].view.Host().LookForRoom()
		await(t, "it has caught up", func() bool { return agree(true) })
	})
}

func group0(n *testNode) record.GroupID {
	var p *metadata.Partition = n.view.Picture().Topic("t").Partitions[0]
	return p.Group
}

// The absence is far shorter than Timing.InSync. A full disk then keeps the returning node from copying.
func TestInSync_noNodeCountsAReturningReplicaBeforeItHasTheRecords(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		var low atomic.Bool
		var disk vfs.FS // of the last node
		nodes := startClusterWith(t, 3, func(_ *Config, o *Options) {
			disk = vfs.NewMem()
			o.FS = disk
		})
		await(t, "all replicas", func() bool { return whole(nodes) })
		nodes[2].stop()
		produceTo(t, nodes[:2], 0, "what the third node misses")
		low.Store(true)
		onFullDisk := func(_ *Config, o *Options) { o.FS = lowFS{disk, &low} }
		nodes[2] = startAgain(t, nodes[2], onFullDisk, nodes[0].Addrs().Gossip)
		for end := time.Now().Add(2 * janitorEvery); time.Now().Before(end); <-time.After(2 * time.Millisecond) {
			for i, n := range nodes {
				status, err := n.serve.Native().Status(t.Context())
				if err == nil && status.Partitions > 0 && status.UnderReplicated == 0 {
					t.Fatalf("node %d has the status %+v", i, status)
				}
			}
		}
		awaitPartitionCounts(t, 0, 1, nodes...)
		low.Store(false)
		nodes[2].view.Host().LookForRoom()
		awaitPartitionCounts(t, 0, 0, nodes...)
	})
}
