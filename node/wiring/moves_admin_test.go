package wiring

import (
	"errors"
	"slices"
	"strconv"
	"strings"
	"testing"

	"edged/node/cluster"
	"edged/node/metadata"
	"edged/record"
	"edged/test/kit/testrun"
	"edged/transport/wire"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// withSingles makes the topic "single" of one replica, with ten numbered records in each partition.
func withSingles(t *testing.T, nodes []*testNode, partitions int32) {
	t.Helper()
	req := wire.CreateTopicRequest{Name: "single", Partitions: partitions, Replication: 1}
	if _, err := nodes[0].Broker().CreateTopic(within(t), req); err != nil {
		t.Fatal(err)
	}
	awaitSettled(t, nodes)
	var records []*kgo.Record
	for i := range 10 * partitions {
		records = append(records, &kgo.Record{Topic: "single", Partition: i % partitions, Value: []byte(strconv.Itoa(int(i / partitions)))})
	}
	client := kafkaClient(t, nodes, kgo.RecordPartitioner(kgo.ManualPartitioner()))
	if err := client.ProduceSync(within(t), records...).FirstErr(); err != nil {
		t.Fatal(err)
	}
	await(t, "the feature", func() bool { return nodes[0].view.Picture().Enabled(record.Moves) })
}

func checkSingles(t *testing.T, nodes []*testNode, partitions int) {
	t.Helper()
	for _, r := range consume(t, nodes, "single", 10*partitions) {
		if string(r.Value) != strconv.FormatInt(r.Offset, 10) {
			t.Fatalf("offset %d of partition %d is %q", r.Offset, r.Partition, r.Value)
		}
	}
}

func singlesOn(at, n *testNode) int {
	held := at.view.Picture().ReplicasOn(n.view.Self())
	return len(slices.DeleteFunc(held, func(h metadata.Held) bool { return h.Topic.Name != "single" }))
}

func movesOf(t *testing.T, n *testNode) []wire.Move {
	t.Helper()
	moves, err := n.ports.router.Admin().Moves(within(t))
	if err != nil {
		t.Fatal(err)
	}
	return moves
}

func TestMoves_rebalanceFillsANewNode_andDrainEmptiesOne(t *testing.T) {
	testrun.SkipIn(t, testrun.Raced, "it takes seconds with the race detector")
	t.Parallel()
	virtual(t, func(t *testing.T) {
		nodes := startCluster(t, 1)
		withSingles(t, nodes, 4)
		nodes = append(nodes, startNodeIn(t, t.TempDir(), 0, nodes[0].Addrs().Gossip))
		awaitSettled(t, nodes)
		first, admin := nodes[0], nodes[1].ports.router.Admin()
		planned, err := admin.Rebalance(within(t), wire.RebalanceRequest{DryRun: true})
		if err != nil || len(planned) != 2 || planned[0].Bytes <= 0 || len(first.view.Picture().Moves()) > 0 || singlesOn(first, first) != 4 {
			t.Fatalf("a dry run: %+v, %v", planned, err)
		}
		if _, err := admin.Rebalance(within(t), wire.RebalanceRequest{}); err != nil {
			t.Fatal(err)
		}
		await(t, "two on each node", func() bool { return len(movesOf(t, first)) == 0 && singlesOn(first, first) == 2 })
		if _, err := admin.DrainNode(within(t), wire.DrainNodeRequest{Node: first.view.Self()}); err != nil {
			t.Fatal(err)
		}
		await(t, "an empty node", func() bool { return len(first.view.Picture().ReplicasOn(first.view.Self())) == 0 })
		checkSingles(t, nodes, 4)
		back := wire.MovePartitionsRequest{Moves: []wire.Move{{Topic: "single", To: []record.NodeID{first.view.Self()}}}}
		if _, err := admin.MovePartitions(within(t), back); !errors.Is(err, record.ErrRefused) {
			t.Errorf("a move to a drained node: %v", err)
		}
		if _, err := admin.DrainNode(within(t), wire.DrainNodeRequest{Node: first.view.Self(), Cancel: true}); err != nil {
			t.Fatal(err)
		}
		if _, err := admin.MovePartitions(within(t), back); err != nil {
			t.Fatal(err)
		}
		await(t, "a move back", func() bool { return len(movesOf(t, first)) == 0 && singlesOn(first, first) == 1 })
		checkSingles(t, nodes, 4)
	})
}

// reassign sends AlterPartitionReassignments for one partition of "single".
func reassign(t *testing.T, addr string, number int32, to []int32) error {
	t.Helper()
	req := kmsg.NewPtrAlterPartitionAssignmentsRequest()
	req.Topics = []kmsg.AlterPartitionAssignmentsRequestTopic{{Topic: "single",
		Partitions: []kmsg.AlterPartitionAssignmentsRequestTopicPartition{{Partition: number, Replicas: to}}}}
	resp := rawAt[*kmsg.AlterPartitionAssignmentsResponse](t, addr, req)
	if resp.ErrorCode != 0 {
		return kerr.ErrorForCode(resp.ErrorCode)
	}
	return kerr.ErrorForCode(resp.Topics[0].Partitions[0].ErrorCode)
}

// The target is the metadata's leader, and dies. The moves wait under the next leader, and say why.
func TestMoves_byKafkaWaitForTheirTarget_andCanBeCancelled(t *testing.T) {
	t.Parallel()
	testrun.SkipIn(t, testrun.Quick|testrun.Raced, "a node is stopped and started")
	virtual(t, func(t *testing.T) {
		nodes := startProxies(t, 3)
		withSingles(t, nodes, 3)
		target := awaitMetadataLeader(t, nodes)
		others := slices.DeleteFunc(slices.Clone(nodes), func(n *testNode) bool { return n == target })
		at, id := others[0], int32(target.view.Self())
		var away []int32 // the partitions that are not on the target
		for i, p := range at.view.Picture().Topic("single").Partitions {
			if !slices.Contains(cluster.NodesOf(p.Replicas), target.view.Self()) {
				away = append(away, int32(i))
			}
		}
		target.stop()
		awaitMetadataLeader(t, others)
		for _, tt := range []struct {
			number int32
			to     []int32
			want   error
		}{
			{7, []int32{id}, kerr.UnknownTopicOrPartition}, {0, []int32{}, kerr.InvalidReplicaAssignment},
			{0, []int32{id, id}, kerr.InvalidReplicaAssignment}, {0, []int32{-4}, kerr.InvalidReplicaAssignment},
			{0, []int32{id, int32(at.view.Self())}, kerr.InvalidReplicationFactor}, {0, nil, kerr.NoReassignmentInProgress},
			{away[0], []int32{id}, nil}, {away[1], []int32{id}, nil}, {away[1], nil, nil},
		} {
			if err := reassign(t, natAddr(at), tt.number, tt.to); !errors.Is(err, tt.want) {
				t.Fatalf("partition %d to %v: %v, want %v", tt.number, tt.to, err, tt.want)
			}
		}
		listed := rawAt[*kmsg.ListPartitionReassignmentsResponse](t, natAddr(at), kmsg.NewPtrListPartitionReassignmentsRequest()).Topics
		if len(listed) != 1 || !slices.ContainsFunc(listed[0].Partitions, func(p kmsg.ListPartitionReassignmentsResponseTopicPartition) bool {
			return p.Partition == away[0] && slices.Equal(p.AddingReplicas, []int32{id}) && len(p.RemovingReplicas) == 1
		}) {
			t.Errorf("listed: %+v", listed)
		}
		await(t, "the cause and the audit", func() bool {
			moves := movesOf(t, at)
			return len(moves) == 1 && strings.Contains(moves[0].Problem, "which is away") && noted(at, "cancelled the move of partition")
		})
		target = startNodeIn(t, target.cfg.DataDir, 3, at.Addrs().Gossip)
		await(t, "the move ends", func() bool { return len(movesOf(t, at)) == 0 && singlesOn(at, target) == 2 })
		checkSingles(t, others, 3)
	})
}
