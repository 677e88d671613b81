package wiring

import (
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"edged/partition"
	"edged/record"
	"edged/test/kit/testrun"
	"edged/transport/kafka"
	"edged/transport/wire"
)

// transactor is a transactional producer of topic t, inside a transaction.
func transactor(t *testing.T, nodes []*testNode, id string) *kgo.Client {
	t.Helper()
	c := kafkaClient(t, nodes, kgo.TransactionalID(id), kgo.TransactionTimeout(10*time.Minute),
		kgo.MetadataMinAge(100*time.Millisecond), kgo.RecordPartitioner(kgo.ManualPartitioner()))
	if err := c.BeginTransaction(); err != nil {
		t.Fatal(err)
	}
	return c
}

func startForTransactions(t *testing.T, size int) []*testNode {
	t.Helper()
	nodes := startCluster(t, size)
	for _, n := range nodes {
		await(t, "transactions are enabled", func() bool { return n.view.Picture().Enabled(record.Transactions) })
	}
	return nodes
}

// coordinated repeats a call on the nodes until one gives an answer that is final.
func coordinated(t *testing.T, nodes []*testNode, call func(kafka.Transactions) error) (err error) {
	t.Helper()
	await(t, "a coordinator answers", func() bool {
		return slices.ContainsFunc(nodes, func(n *testNode) bool {
			err = call(n.serve.KafkaTransactions())
			return !record.Retriable(err)
		})
	})
	return err
}

func mustCoordinate(t *testing.T, nodes []*testNode, call func(kafka.Transactions) error) {
	t.Helper()
	if err := coordinated(t, nodes, call); err != nil {
		t.Fatal(err)
	}
}

func describeTransaction(t *testing.T, nodes []*testNode, id string) (d kafka.TransactionDescription) {
	t.Helper()
	mustCoordinate(t, nodes, func(k kafka.Transactions) (err error) { d, err = k.Describe(within(t), id); return err })
	return d
}

// pendOffset adds an offset of t/0 in group g to a transaction.
func pendOffset(t *testing.T, nodes []*testNode, p kafka.TransactionalProducer, offset record.Offset) {
	t.Helper()
	mustCoordinate(t, nodes, func(k kafka.Transactions) error { return k.AddOffsets(within(t), p, "g") })
	mustCoordinate(t, nodes, func(k kafka.Transactions) error { return commitIn(t, k, p, offset) })
}

func commitIn(t *testing.T, k kafka.Transactions, p kafka.TransactionalProducer, offset record.Offset) error {
	errs, err := k.CommitOffsets(within(t), p, kafka.CommitOffsetsRequest{
		MemberIdentity: kafka.MemberIdentity{Group: "g", Generation: kafka.NoGeneration},
		Offsets:        []kafka.CommittedOffset{{TopicPartition: record.TopicPartition{Topic: "t"}, Offset: offset}},
	})
	return errors.Join(append(errs, err)...)
}

func unstableOffsets(t *testing.T, nodes []*testNode) (all []record.TopicPartition) {
	t.Helper()
	mustCoordinate(t, nodes, func(k kafka.Transactions) (err error) { all, err = k.UnstableOffsets(within(t), "g"); return err })
	return all
}

func wantCommittedValues(t *testing.T, nodes []*testNode, first, last string, count int) {
	t.Helper()
	got := sortedValues(consume(t, nodes, "t", count, kgo.FetchIsolationLevel(kgo.ReadCommitted())))
	if len(got) != count || got[0] != first || got[count-1] != last {
		t.Fatalf("a committed reader gets %v", got)
	}
}

func TestTransactions_aSuccessorCommitsRecordsAndOffsets(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		nodes := startForTransactions(t, 3)
		produce(t, transactor(t, nodes, "a"), 0, 6)
		zombie := describeTransaction(t, nodes, "a").TransactionalProducer
		pendOffset(t, nodes, zombie, 3)
		c := transactor(t, nodes, "a")
		produce(t, c, 6, 6)
		err := coordinated(t, nodes, func(k kafka.Transactions) error { return commitIn(t, k, zombie, 4) })
		if !errors.Is(err, record.ErrFencedProducer) {
			t.Fatalf("the offsets of a fenced producer: %v", err)
		}
		pendOffset(t, nodes, describeTransaction(t, nodes, "a").TransactionalProducer, 5)

		id, err := nodes[0].serve.KafkaTransactions().FindCoordinator(within(t), "a")
		if err != nil {
			t.Fatal(err)
		}
		nodeByID(nodes, id).die()
		rest := slices.DeleteFunc(slices.Clone(nodes), func(n *testNode) bool { return n.view.Self() == id })
		if d := describeTransaction(t, rest, "a"); d.State != "Ongoing" || len(d.Partitions) != 6 || len(unstableOffsets(t, rest)) != 1 {
			t.Fatalf("the successor has %+v", d)
		}
		if err := c.EndTransaction(within(t), kgo.TryCommit); err != nil {
			t.Fatal(err)
		}
		wantCommittedValues(t, rest, "v000006", "v000011", 6)
		await(t, "the offset is committed", func() bool { return len(unstableOffsets(t, rest)) == 0 && committed(t, rest, "g") == 5 })
	})
}

func TestTransactions_endWithoutTheirTopicAndWithoutTheirCoordinator(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		nodes := startForTransactions(t, 1)
		n, k := nodes[0], nodes[0].serve.KafkaTransactions()
		running := transactor(t, nodes, "running")
		produce(t, running, 0, 6)
		forgotten := partition.Transaction{Step: partition.StepOpen, Producer: 1 << 40, Serial: 1}
		if err := n.serve.TransactAt(within(t), n.view.Picture().Topic("t").Partitions[0].Group, forgotten); err != nil {
			t.Fatal(err)
		}
		await(t, "the forgotten transaction ends", func() bool {
			n.checkTransactions(n.inspectReplicas().open)
			return len(n.view.Host().OpenTransactions()) <= 6
		})
		if err := running.EndTransaction(within(t), kgo.TryCommit); err != nil {
			t.Fatal(err)
		}
		wantCommittedValues(t, nodes, "v000000", "v000005", 6)

		produce(t, transactor(t, nodes, "stuck"), 6, 6)
		stuck := describeTransaction(t, nodes, "stuck")
		if err := k.AbortAt(within(t), record.TopicPartition{Topic: "t"}, stuck.Producer, stuck.Epoch); err != nil {
			t.Fatal(err)
		}
		await(t, "all its partitions are free", func() bool { return len(n.view.Host().OpenTransactions()) == 0 })

		late := transactor(t, nodes, "late")
		produce(t, late, 12, 6)
		if err := n.Broker().DeleteTopic(within(t), wire.DeleteTopicRequest{Name: "t"}); err != nil {
			t.Fatal(err)
		}
		if err := late.EndTransaction(within(t), kgo.TryCommit); err != nil {
			t.Fatal(err)
		}
		await(t, "the commit completes", func() bool { return describeTransaction(t, nodes, "late").State == "CompleteCommit" })
		if open, commits, aborts, _ := n.serve.TransactionCounts(); open != 0 || commits != 2 || aborts != 1 {
			t.Errorf("%d open, %d committed, %d aborted", open, commits, aborts)
		}
	})
}

func TestTransactions_aRecoveryAbortsTheOpenOnes(t *testing.T) {
	testrun.SkipIn(t, testrun.Quick|testrun.Raced, "starts many nodes")
	t.Parallel()
	virtual(t, func(t *testing.T) {
		nodes := startForTransactions(t, 3)
		last := nodes[:1]
		produce(t, transactor(t, nodes, "a"), 0, 6)
		old := describeTransaction(t, nodes, "a").TransactionalProducer
		pendOffset(t, nodes, old, 3)
		lose(t, nodes[1:], last)
		recoverOn(t, nodes[0])
		err := coordinated(t, last, func(k kafka.Transactions) error { return k.End(within(t), old, true) })
		if !errors.Is(err, record.ErrProducerMapping) {
			t.Fatalf("a commit after the recovery: %v", err)
		}
		c := transactor(t, last, "a")
		produce(t, c, 6, 6)
		if err := c.EndTransaction(within(t), kgo.TryCommit); err != nil {
			t.Fatal(err)
		}
		wantCommittedValues(t, last, "v000006", "v000011", 6)
		await(t, "the offset is dropped", func() bool { return len(unstableOffsets(t, last)) == 0 && committed(t, last, "g") == 0 })
	})
}

func TestTransactions_aMarkerWaitsForItsPartitionToReturn(t *testing.T) {
	testrun.SkipIn(t, testrun.Quick|testrun.Raced, "starts many nodes")
	t.Parallel()
	virtual(t, func(t *testing.T) {
		nodes := startForTransactions(t, 3)
		if _, err := nodes[0].Broker().CreateTopic(t.Context(), wire.CreateTopicRequest{Name: "single", Partitions: 1, Replication: 1}); err != nil {
			t.Fatal(err)
		}
		awaitSettled(t, nodes)
		holder, _ := nodes[0].view.Leader(nodes[0].view.Picture().Topic("single").Partitions[0].Group)
		c := transactor(t, nodes, "a")
		produce(t, c, 0, 6)
		if err := c.ProduceSync(within(t), &kgo.Record{Topic: "single"}).FirstErr(); err != nil {
			t.Fatal(err)
		}
		p := describeTransaction(t, nodes, "a").TransactionalProducer
		awaitSettled(t, nodes)
		away := nodeByID(nodes, holder)
		away.stop()
		rest := slices.DeleteFunc(slices.Clone(nodes), func(n *testNode) bool { return n == away })
		mustCoordinate(t, rest, func(k kafka.Transactions) error { return k.End(within(t), p, true) })
		wantCommittedValues(t, rest, "v000000", "v000005", 6)
		await(t, "one marker is missing", func() bool {
			d := describeTransaction(t, rest, "a")
			return d.State == "PrepareCommit" && slices.Equal(d.Partitions, []record.TopicPartition{{Topic: "single"}})
		})
		rest = append(rest, startNodeIn(t, away.cfg.DataDir, 3, rest[0].Addrs().Gossip))
		consume(t, rest, "single", 1, kgo.FetchIsolationLevel(kgo.ReadCommitted()))
	})
}
