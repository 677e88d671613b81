package wiring

import (
	"errors"
	"strings"
	"testing"

	"edged/partition"
	"edged/record"
	"edged/transport/wire"
)

func TestTransact_reachesThePartitionsLeaderFromAnyNode(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		nodes := startCluster(t, 3)
		for name, configs := range map[string]map[string]string{"x": nil, "r": {"durability": "relaxed"}} {
			if _, err := nodes[0].Broker().CreateTopic(within(t), wire.CreateTopicRequest{Name: name, Partitions: 1, Configs: configs}); err != nil {
				t.Fatal(err)
			}
		}
		for _, n := range nodes {
			await(t, "the topics are known", func() bool { return n.view.Picture().Topic("x") != nil && n.view.Picture().Topic("r") != nil })
		}
		awaitSettled(t, nodes)
		g := nodes[0].view.Picture().Topic("x").Partitions[0].Group
		id, _ := nodes[0].view.Leader(g)
		leader := nodeByID(nodes, id)
		for i, n := range nodes {
			step := func(topic string, step partition.Step, epoch int16, want error) {
				t.Helper()
				call := partition.Transaction{Step: step, Producer: int64(i), Epoch: epoch}
				if err := transactIn(t, n, topic, call); !errors.Is(err, want) {
					t.Fatalf("node %d, step %d in %s: %v, want %v", i, step, topic, err, want)
				}
			}
			step("r", partition.StepOpen, 0, record.ErrNoTransactions)
			step("x", partition.StepOpen, 0, nil)
			produceInTransaction(t, leader, int64(i))
			await(t, "the waiting readers are reported", func() bool {
				held := leader.heldReaders(leader.view.Host().OpenTransactions())
				return len(held) == 1 && strings.HasPrefix(held[0].Task, "reading x/0 beyond offset")
			})
			step("x", partition.StepAbort, 1, nil)
			step("x", partition.StepOpen, 0, record.ErrFencedProducer)
			await(t, "the readers continue", func() bool {
				held := leader.heldReaders(leader.view.Host().OpenTransactions())
				return len(held) == 0 && leader.view.Host().Partition(g).StableOffset() == record.Offset(2*i+2)
			})
		}
		end := partition.Transaction{Step: partition.StepAbort}
		if err := leader.serve.TransactAt(within(t), leader.view.Picture().NextGroup()+100, end); !record.Retriable(err) {
			t.Errorf("a partition that this node does not know yet: %v", err)
		}
		if err := leader.Broker().DeleteTopic(within(t), wire.DeleteTopicRequest{Name: "x"}); err != nil {
			t.Fatal(err)
		}
		await(t, "the deletion is known", func() bool { return errors.Is(leader.serve.TransactAt(within(t), g, end), record.ErrUnknownPartition) })
	})
}

// produceInTransaction writes a producer's first batch to x/0.
func produceInTransaction(t *testing.T, leader *testNode, producer int64) {
	t.Helper()
	builder := record.NewBuilder(record.None, record.UsualBatchBytes)
	builder.SetProducer(producer, 0, 0)
	builder.Append(1000, nil, []byte("v"), nil)
	b := builder.Build()
	b.SetTransactional(true)
	answer := make(chan error, 1)
	leader.serve.Native().Produce(wire.ProduceRequest{Topic: "x", Acks: wire.AcksAll, Epoch: record.NoEpoch, Batch: b},
		func(r wire.ProduceResponse) { answer <- r.Err })
	if err := <-answer; err != nil {
		t.Fatal(err)
	}
}

// transactIn carries out a step in the first partition of a topic. It retries as a coordinator does.
func transactIn(t *testing.T, n *testNode, topic string, step partition.Transaction) (err error) {
	t.Helper()
	await(t, "the partition's leader answers a step", func() bool {
		known := n.view.Picture().Topic(topic)
		if known == nil {
			return false
		}
		err = n.serve.TransactAt(within(t), known.Partitions[0].Group, step)
		return !record.Retriable(err)
	})
	return err
}
