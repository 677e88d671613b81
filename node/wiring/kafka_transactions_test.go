package wiring

import (
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	"edged/client"
	"edged/partition"
	"edged/record"
	"edged/test/kit/testrun"
	"edged/transport/wire"
)

// transacting is a cluster as franz-go sees it. Each story has a topic of three partitions, which is named like its
// transactional id.
type transacting struct {
	*testing.T
	nodes []*testNode
	opts  []kgo.Opt
	name  string
}

var transactionVersion1 = kgo.MaxVersions(kversion.V3_9_0())

func (x transacting) client(opts ...kgo.Opt) *kgo.Client {
	return kafkaClient(x.T, x.nodes, slices.Concat(x.opts, opts,
		[]kgo.Opt{kgo.RetryBackoffFn(func(int) time.Duration { return 10 * time.Millisecond })})...)
}

func (x transacting) producer(opts ...kgo.Opt) *kgo.Client {
	return x.client(append(opts, kgo.TransactionalID(x.name), kgo.RecordPartitioner(kgo.ManualPartitioner()))...)
}

func (x transacting) admin() client.Admin {
	return native(x.T, client.Config{Nodes: []string{x.nodes[0].Addrs().Native}}).Admin()
}

// begin opens a transaction that has a value in each partition.
func (x transacting) begin(c *kgo.Client, value string) {
	x.Helper()
	noErrors(x.T, c.BeginTransaction())
	var records []*kgo.Record
	for p := range int32(3) {
		records = append(records, &kgo.Record{Topic: x.name, Partition: p, Value: []byte(value)})
	}
	noErrors(x.T, c.ProduceSync(within(x.T), records...).FirstErr())
}

func (x transacting) commit(c *kgo.Client, value string) {
	x.Helper()
	x.begin(c, value)
	noErrors(x.T, c.EndTransaction(within(x.T), kgo.TryCommit))
}

// reads fails unless a reader of committed records gets these values first from each partition.
func (x transacting) reads(want ...string) {
	x.Helper()
	got := map[int32][]string{}
	for _, r := range consume(x.T, x.nodes, x.name, 3*len(want),
		append(slices.Clone(x.opts), kgo.FetchIsolationLevel(kgo.ReadCommitted()))...) {
		got[r.Partition] = append(got[r.Partition], string(r.Value))
	}
	for p := range int32(3) {
		if !slices.Equal(got[p], want) {
			x.Errorf("partition %d has %q, want %q", p, got[p], want)
		}
	}
}

func (x transacting) awaitState(want string) {
	x.Helper()
	a := x.admin()
	await(x.T, "the state "+want, func() bool {
		d, err := a.Transaction(within(x.T), x.name)
		return err == nil && d.State == want
	})
}

func (x transacting) wantFenced(c *kgo.Client) {
	x.Helper()
	if err := c.EndTransaction(within(x.T), kgo.TryCommit); !errors.Is(err, kerr.ProducerFenced) {
		x.Errorf("the commit of a fenced producer: %v", err)
	}
}

// commitAndAbort runs three transactions, which must use up so many epochs.
func (x transacting) commitAndAbort(c *kgo.Client, epochs int16) {
	_, first, err := c.ProducerID(within(x.T))
	noErrors(x.T, err)
	x.commit(c, "first")
	x.begin(c, "aborted")
	noErrors(x.T, c.EndTransaction(within(x.T), kgo.TryAbort))
	x.commit(c, "last")
	x.reads("first", "last")
	if _, last, err := c.ProducerID(within(x.T)); err != nil || last-first != epochs {
		x.Errorf("the epoch went from %d to %d: %v", first, last, err)
	}
}

var transactionStories = map[string]func(transacting){
	"version-1": func(x transacting) { x.commitAndAbort(x.producer(transactionVersion1), 0) },
	"version-2": func(x transacting) { x.commitAndAbort(x.producer(), 3) },
	"a-successor-fences": func(x transacting) {
		old := x.producer()
		x.begin(old, "old")
		x.commit(x.producer(), "new")
		x.wantFenced(old)
		x.reads("new")
	},
	"a-timeout-aborts": func(x transacting) {
		slow := x.producer(kgo.TransactionTimeout(200 * time.Millisecond))
		noErrors(x.T, slow.BeginTransaction())
		slow.ProduceSync(within(x.T), &kgo.Record{Topic: x.name, Value: []byte("slow")}) // on a loaded machine the timeout comes first
		x.awaitState("CompleteAbort")
		x.commit(x.producer(), "next")
		x.reads("next")
		if err := x.producer(kgo.TransactionTimeout(time.Hour)).BeginTransaction(); !errors.Is(err, kerr.InvalidTransactionTimeout) {
			x.Errorf("a timeout of an hour: %v", err)
		}
	},
	"offsets":        transactionHoldsOffsets,
	"kafka-tools":    transactionSeenByKafkaTools,
	"native-aborts":  transactionAbortedByOperator,
	"a-hanging-open": transactionHangs,
}

func transactionHoldsOffsets(x transacting) {
	c, ctx := x.producer(), within(x.T)
	fetch := func(stable bool) (int64, error) {
		req := kmsg.NewPtrOffsetFetchRequest()
		req.Group, req.RequireStable, req.Topics = "g", stable, []kmsg.OffsetFetchRequestTopic{{Topic: x.name, Partitions: []int32{1}}}
		resp, err := req.RequestWith(ctx, c)
		noErrors(x.T, err, kerr.ErrorForCode(resp.ErrorCode))
		return resp.Topics[0].Partitions[0].Offset, kerr.ErrorForCode(resp.Topics[0].Partitions[0].ErrorCode)
	}
	committed := int64(-1)
	for offset, end := range []kgo.TransactionEndTry{kgo.TryAbort, kgo.TryCommit, kgo.TryAbort} {
		x.begin(c, "v")
		id, epoch, err := c.ProducerID(ctx)
		added, addErr := (&kmsg.AddOffsetsToTxnRequest{TransactionalID: x.name, ProducerID: id, ProducerEpoch: epoch,
			Group: "g"}).RequestWith(ctx, c)
		noErrors(x.T, err, addErr)
		stored, err := (&kmsg.TxnOffsetCommitRequest{TransactionalID: x.name, ProducerID: id, ProducerEpoch: epoch, Group: "g",
			Generation: -1,
			Topics: []kmsg.TxnOffsetCommitRequestTopic{{Topic: x.name, Partitions: []kmsg.TxnOffsetCommitRequestTopicPartition{
				{Partition: 1, Offset: int64(offset)}}}}}).RequestWith(ctx, c)
		noErrors(x.T, err)
		noErrors(x.T, kerr.ErrorForCode(added.ErrorCode), kerr.ErrorForCode(stored.Topics[0].Partitions[0].ErrorCode))
		if got, err := fetch(true); got != -1 || !errors.Is(err, kerr.UnstableOffsetCommit) {
			x.Errorf("the stable offset during a transaction: %d, %v", got, err)
		}
		if got, err := fetch(false); got != committed || err != nil {
			x.Errorf("the offset during a transaction: %d, %v; want %d", got, err, committed)
		}
		if noErrors(x.T, c.EndTransaction(ctx, end)); end == kgo.TryCommit {
			committed = int64(offset)
		}
		await(x.T, "a stable offset", func() bool { _, err := fetch(true); return err == nil })
		if got, _ := fetch(true); got != committed {
			x.Errorf("the offset after transaction %d is %d, want %d", offset, got, committed)
		}
	}
}

func transactionSeenByKafkaTools(x transacting) {
	c, adm, ctx := x.producer(), kadm.NewClient(x.client()), within(x.T)
	x.begin(c, "aborted")
	x.awaitOpen(x.admin(), 3)
	id, epoch, err := c.ProducerID(ctx)
	listed, listErr := adm.ListTransactions(ctx, []int64{id}, []string{"Ongoing"})
	described, describeErr := adm.DescribeTransactions(ctx, x.name, "unknown")
	set := kadm.TopicsSet{x.name: {0: {}, 1: {}, 2: {}}}
	producers, producersErr := adm.DescribeProducers(ctx, set)
	noErrors(x.T, err, listErr, describeErr, producersErr)
	if len(listed) != 1 || listed[x.name].ProducerID != id {
		x.Errorf("listed: %+v", listed)
	}
	if d := described[x.name]; d.State != "Ongoing" || len(d.Topics[x.name]) != 3 ||
		!errors.Is(described["unknown"].Err, kerr.TransactionalIDNotFound) {
		x.Errorf("described: %+v", described)
	}
	for p := range int32(3) {
		if got := producers[x.name].Partitions[p].ActiveProducers[id]; got.ProducerID != id || got.CurrentTxnStartOffset != 0 {
			x.Errorf("the producer in partition %d: %+v", p, producers[x.name].Partitions[p])
		}
	}
	for _, commit := range []bool{true, false} {
		written, err := adm.WriteTxnMarkers(ctx,
			kadm.TxnMarkers{ProducerID: id, ProducerEpoch: epoch, Commit: commit, Topics: kadm.TopicsSet{x.name: {1: {}}}})
		noErrors(x.T, err)
		if err := written[id].Topics[x.name].Partitions[1].Err; (err != nil) != commit {
			x.Errorf("a marker with commit %v: %v", commit, err)
		}
	}
	x.wantFenced(c)
	x.commit(x.producer(), "next")
	x.reads("next")
}

// awaitOpen waits until so many partitions have a transaction from offset 0 on. They apply a batch after its answer.
func (x transacting) awaitOpen(a client.Admin, partitions int) (open []wire.OpenTransaction) {
	x.Helper()
	await(x.T, fmt.Sprint(partitions, " open transactions"), func() bool {
		all, err := a.OpenTransactions(within(x.T))
		open = slices.DeleteFunc(all, func(o wire.OpenTransaction) bool { return o.Topic != x.name || o.FirstOffset != 0 })
		return err == nil && len(open) == partitions
	})
	return open
}

func transactionAbortedByOperator(x transacting) {
	c, a, ctx := x.producer(), x.admin(), within(x.T)
	x.begin(c, "aborted")
	all, err := a.Transactions(ctx)
	d, describeErr := a.Transaction(ctx, x.name)
	noErrors(x.T, err, describeErr)
	if !slices.ContainsFunc(all, func(l wire.Transaction) bool {
		return l.ID == x.name && l.OpenMs >= 0 && l.Coordinator == d.Coordinator
	}) {
		x.Errorf("listed: %+v", all)
	}
	if got := fmt.Sprint(d.Topics); got != fmt.Sprintf("[{%s [0 1 2]}]", x.name) {
		x.Errorf("described: %+v", d)
	}
	x.awaitOpen(a, 3)
	noErrors(x.T, a.AbortTransaction(ctx, x.name))
	x.wantFenced(c)
	x.commit(x.producer(), "next")
	x.reads("next")
	if _, err := a.Transaction(ctx, "unknown"); !errors.Is(err, record.ErrUnknownTransaction) {
		x.Errorf("an unknown id: %v", err)
	}
}

// transactionHangs opens a transaction that no coordinator knows, as one that has lost its log leaves it.
func transactionHangs(x transacting) {
	const producer = 1 << 40
	a, ctx := x.admin(), within(x.T)
	step := partition.Transaction{Step: partition.StepOpen, Producer: producer}
	noErrors(x.T, transactIn(x.T, x.nodes[0], x.name, step))
	b := record.NewBuilder(record.None, 1000)
	b.SetProducer(producer, 0, 0)
	b.Append(time.Now().UnixMilli(), nil, []byte("hangs"), nil)
	batch := b.Build()
	batch.SetTransactional(true)
	resp, err := (&kmsg.ProduceRequest{TransactionID: &x.name, Acks: -1, Topics: []kmsg.ProduceRequestTopic{
		{Topic: x.name, Partitions: []kmsg.ProduceRequestTopicPartition{{Records: batch}}}}}).RequestWith(ctx, x.leaderOf(0))
	noErrors(x.T, err)
	noErrors(x.T, kerr.ErrorForCode(resp.Topics[0].Partitions[0].ErrorCode))
	open := x.awaitOpen(a, 1)
	noErrors(x.T, a.AbortInPartition(ctx, open[0]), a.AbortInPartition(ctx, open[0]))
	x.awaitOpen(a, 0)
	x.commit(x.producer(), "next")
	x.reads("next")
}

func (x transacting) leaderOf(partition int32) *kgo.Broker {
	x.Helper()
	c := x.client(transactionVersion1)
	topics, err := kadm.NewClient(c).ListTopics(within(x.T), x.name)
	noErrors(x.T, err)
	return c.Broker(int(topics[x.name].Partitions[partition].Leader))
}

func tellTransactionStories(t *testing.T, nodes []*testNode, opts ...kgo.Opt) {
	for name := range transactionStories {
		noErrors(t, errorOf(nodes[0].Broker().CreateTopic(within(t), wire.CreateTopicRequest{Name: name, Partitions: 3})))
	}
	noErrors(t, errorOf(nodes[0].serve.KafkaGroups().FindCoordinator(within(t), "g")))
	awaitSettled(t, nodes)
	for name, story := range transactionStories {
		t.Run(name, func(t *testing.T) { story(transacting{t, nodes, opts, name}) })
	}
	for _, n := range nodes {
		if got := n.ports.kafkaServer.Metrics().Unforeseen; len(got) > 0 {
			t.Errorf("errors that clients do not expect: %v", got)
		}
	}
}

func TestKafkaTransactions_workWithFranzGo(t *testing.T) {
	testrun.SkipIn(t, testrun.Quick, "its nodes wait in real time")
	t.Parallel()
	tellTransactionStories(t, startCluster(t, 3))
}

func TestKafkaTransactions_workThroughOneNode(t *testing.T) {
	testrun.SkipIn(t, testrun.Quick|testrun.Raced, "the stories of TestKafkaTransactions_workWithFranzGo again")
	t.Parallel()
	nodes := startProxies(t, 3)
	tellTransactionStories(t, nodes, onlyAt(natAddr(nodes[1]))...)
}

func TestKafkaTransactions_needRights(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		n, ctx := startRuled(t, nil), within(t)
		awaitSettled(t, []*testNode{n.testNode})
		n.user("reader", "allow read topic readings")
		n.user("plc", "allow write topic readings", "allow describe topic weather")
		n.user("mast", "allow write topic weather")
		write := func(user, id, topic string) (*kgo.Client, error) {
			c := n.kafka(user, kgo.TransactionalID(id))
			if err := c.BeginTransaction(); err != nil {
				return c, err
			}
			return c, c.ProduceSync(ctx, &kgo.Record{Topic: topic}).FirstErr()
		}
		refused := func(what, user, id, topic string, want error) {
			t.Helper()
			if _, err := write(user, id, topic); !errors.Is(err, want) {
				t.Errorf("%s: %v", what, err)
			}
		}
		refused("a reader", "reader", "a", "readings", kerr.TransactionalIDAuthorizationFailed)
		refused("another's topic", "plc", "b", "weather", kerr.TopicAuthorizationFailed)
		open, err := write("plc", "c", "readings")
		n.must(err)
		refused("another's open transaction", "mast", "c", "weather", kerr.TransactionalIDAuthorizationFailed)
		refusedWith(t, "an abort by a writer", n.native("plc").Admin().AbortTransaction(ctx, "c"), "")
		n.must(open.EndTransaction(ctx, kgo.TryCommit))

		acl := kadm.NewACLs().Allow("User:plc").TransactionalIDs("plc-").ResourcePatternType(kadm.ACLPatternPrefixed).Operations(kadm.OpWrite)
		made, err := kadm.NewClient(n.kafka("ann")).CreateACLs(ctx, acl)
		n.must(err)
		n.must(made[0].Err)
		refused("a reserved id", "mast", "plc-1", "weather", kerr.TransactionalIDAuthorizationFailed)
		n.must(errorOf(write("plc", "plc-1", "readings")))
		if listed, err := kadm.NewClient(n.kafka("mast")).ListTransactions(ctx, nil, []string{"Ongoing"}); err != nil || len(listed) > 0 {
			t.Errorf("another user lists %+v, %v", listed, err)
		}
		n.must(n.native("ann").Admin().AbortTransaction(ctx, "plc-1"))
		wantEvents(t, n.testNode, `aborted the transaction of "plc-1"`, `transaction prefix "plc-"`, `has no right to describe transaction "a"`)
	})
}
