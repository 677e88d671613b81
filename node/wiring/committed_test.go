package wiring

import (
	"context"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kversion"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"edged/partition"
	"edged/record"
	"edged/test/kit/testrun"
	"edged/transport/mqtt"
	"edged/transport/wire"
)

// handTransaction plays a producer and its coordinator in partition 0 of a topic. No real coordinator knows it, so the
// second sweep aborts it: use it in virtual time.
type handTransaction struct {
	t        *testing.T
	n        *testNode
	topic    string
	producer int64
	serial   int64
	sequence int32
}

func transactByHand(t *testing.T, n *testNode, topic string, producer int64) *handTransaction {
	await(t, "transactions are enabled", func() bool { return n.view.Picture().Enabled(record.Transactions) })
	return &handTransaction{t: t, n: n, topic: topic, producer: producer}
}

func (h *handTransaction) step(s partition.Step) {
	h.t.Helper()
	step := partition.Transaction{Step: s, Producer: h.producer, Serial: h.serial}
	noErrors(h.t, transactIn(h.t, h.n, h.topic, step))
}

// write opens a transaction unless one is open, and writes a batch for each "key=value".
func (h *handTransaction) write(pairs ...string) *handTransaction {
	h.t.Helper()
	h.step(partition.StepOpen)
	for _, pair := range pairs {
		b := pairBatch(pair)
		b.SetProducer(h.producer, 0, h.sequence)
		b.SetTransactional(true)
		h.sequence++
		noErrors(h.t, errorOf(h.n.ports.router.Write(within(h.t), record.TopicPartition{Topic: h.topic}, b, time.Minute)))
	}
	return h
}

func (h *handTransaction) commit() { h.t.Helper(); h.step(partition.StepCommit); h.serial++ }
func (h *handTransaction) abort()  { h.t.Helper(); h.step(partition.StepAbort); h.serial++ }

func pairBatch(pair string) record.Batch {
	key, value, _ := strings.Cut(pair, "=")
	b := record.NewBuilder(record.None, 1<<20)
	b.Append(time.Now().UnixMilli(), []byte(key), []byte(value), nil)
	return b.Build()
}

func writePlain(t *testing.T, n *testNode, topic, pair string) {
	t.Helper()
	noErrors(t, errorOf(n.ports.router.Write(within(t), record.TopicPartition{Topic: topic}, pairBatch(pair), time.Minute)))
}

// writeMixedLog writes the values 1 and 2, which readers get, among aborted ones with 666. It returns an open transaction
// at offset 7 with the value 3. The plain value 4 follows, and the log ends at 9.
func writeMixedLog(t *testing.T, n *testNode, topic, key string) *handTransaction {
	t.Helper()
	a, b := transactByHand(t, n, topic, 9001), transactByHand(t, n, topic, 9002)
	a.write(key + "=666")
	b.write(key + "=1")
	a.abort()
	b.commit()
	writePlain(t, n, topic, key+"=2")
	b.write(key + "=666").abort()
	a.write(key + "=3")
	writePlain(t, n, topic, key+"=4")
	return a
}

func valuesIn(records []record.Record) string {
	var values []string
	for _, r := range records {
		values = append(values, string(r.Value))
	}
	return strings.Join(values, " ")
}

func kafkaValues(records []*kgo.Record) string {
	var values []string
	for _, r := range records {
		values = append(values, string(r.Value))
	}
	return strings.Join(values, " ")
}

// fetchText asks for partition 0 of a topic, and describes the answer.
func fetchText(t *testing.T, addr, topic string, isolation int8, from int64, maxBytes int32) string {
	t.Helper()
	req := kmsg.NewPtrFetchRequest()
	req.IsolationLevel, req.MaxBytes, req.SessionEpoch = isolation, maxBytes, -1
	p := kmsg.NewFetchRequestTopicPartition()
	p.FetchOffset, p.PartitionMaxBytes = from, maxBytes
	req.Topics = []kmsg.FetchRequestTopic{{Topic: topic, Partitions: []kmsg.FetchRequestTopicPartition{p}}}
	got := fetchAt(t, addr, 12, req).Topics[0].Partitions[0]
	next := record.Offset(from)
	for b, err := range record.SplitBatches(got.RecordBatches) {
		noErrors(t, err)
		next = b.NextOffset()
	}
	text := fmt.Sprintf("error %d, stable %d, to %d", got.ErrorCode, got.LastStableOffset, next)
	for _, a := range got.AbortedTransactions {
		text += fmt.Sprintf(", %d from %d", a.ProducerID, a.FirstOffset)
	}
	return text
}

func fetchAt(t *testing.T, addr string, version int16, req *kmsg.FetchRequest) *kmsg.FetchResponse {
	t.Helper()
	c := kafkaClient(t, nil, kgo.SeedBrokers(addr), fetchVersion(version))
	resp, err := c.SeedBrokers()[0].Request(within(t), req)
	noErrors(t, err)
	return resp.(*kmsg.FetchResponse)
}

func fetchVersion(version int16) kgo.Opt {
	versions := kversion.Stable()
	versions.SetMaxKeyVersion(int16(kmsg.Fetch), version)
	return kgo.MaxVersions(versions)
}

func listedOffset(t *testing.T, addr, topic string, isolation int8, at int64) int64 {
	t.Helper()
	req := kmsg.NewPtrListOffsetsRequest()
	req.Version, req.IsolationLevel = 7, isolation
	req.Topics = []kmsg.ListOffsetsRequestTopic{{Topic: topic,
		Partitions: []kmsg.ListOffsetsRequestTopicPartition{{CurrentLeaderEpoch: -1, Timestamp: at}}}}
	got := rawAt[*kmsg.ListOffsetsResponse](t, addr, req).Topics[0].Partitions[0]
	if got.ErrorCode != 0 {
		t.Errorf("ListOffsets has the error %d", got.ErrorCode)
	}
	return got.Offset
}

// checkIsolation reads the log of writeMixedLog at some addresses, and then commits its open transaction.
func checkIsolation(t *testing.T, open *handTransaction, addrs ...string) {
	topic := open.topic
	var waiting []*kgo.Client
	for _, addr := range addrs {
		expectText(t, "committed", fetchText(t, addr, topic, 1, 0, 1<<20), "error 0, stable 7, to 7, 9001 from 0, 9002 from 5")
		expectText(t, "one batch without its marker", fetchText(t, addr, topic, 1, 5, 1), "error 0, stable 7, to 6, 9002 from 5")
		expectText(t, "at the stable offset", fetchText(t, addr, topic, 1, 7, 1<<20), "error 0, stable 7, to 7")
		expectText(t, "beyond the stable offset", fetchText(t, addr, topic, 1, 8, 1<<20), "error 0, stable 7, to 8")
		ends := fmt.Sprint(listedOffset(t, addr, topic, 0, -1), listedOffset(t, addr, topic, 1, -1))
		expectText(t, "ends", ends, "9 7")
		if at := listedOffset(t, addr, topic, 1, -3); at >= 7 {
			t.Errorf("the newest committed record is at %d", at)
		}
		all := consume(t, nil, topic, 6, onlyAt(addr)...)
		expectText(t, "uncommitted", kafkaValues(all), "666 1 2 666 3 4")
		old := consume(t, nil, topic, 6, append(onlyAt(addr), fetchVersion(3))...)
		expectText(t, "old messages", kafkaValues(old), "666 1 2 666 3 4")

		// Version 10 is kafka-go's, which would show markers. Both fetches wait far longer than the test.
		for _, version := range []int16{10, 16} {
			c := kafkaClient(t, nil, append(onlyAt(addr), fetchVersion(version), kgo.ConsumeTopics(topic), kgo.FetchMaxWait(10*time.Minute),
				kgo.FetchIsolationLevel(kgo.ReadCommitted()))...)
			expectText(t, "before the commit", pollValues(t, c, 2), "1 2")
			waiting = append(waiting, c)
		}
	}
	open.commit()
	for _, c := range waiting {
		expectText(t, "after the commit", pollValues(t, c, 2), "3 4")
	}
}

func pollValues(t *testing.T, c *kgo.Client, count int) string {
	t.Helper()
	var got []*kgo.Record
	for ctx := within(t); len(got) < count; {
		fetches := c.PollFetches(ctx)
		noErrors(t, fetches.Err0())
		got = append(got, fetches.Records()...)
	}
	return kafkaValues(got)
}

func TestCommitted_kafkaFollowsTheIsolationLevel(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		n := startCluster(t, 1)[0]
		open := writeMixedLog(t, n, "t", "k")
		expectText(t, "uncommitted", fetchText(t, n.Addrs().Kafka, "t", 0, 0, 1<<20), "error 0, stable 7, to 9")
		req := kmsg.NewPtrFetchRequest()
		req.MaxBytes, req.SessionEpoch = 1<<20, -1
		req.Topics = []kmsg.FetchRequestTopic{{Topic: "t",
			Partitions: []kmsg.FetchRequestTopicPartition{{CurrentLeaderEpoch: -1, PartitionMaxBytes: 1 << 20}}}}
		for b, err := range record.SplitBatches(fetchAt(t, n.Addrs().Kafka, 10, req).Topics[0].Partitions[0].RecordBatches) {
			if err != nil || b.IsControl() {
				t.Fatalf("kafka-go gets a control batch: %v", err)
			}
		}
		checkIsolation(t, open, n.Addrs().Kafka)
	})
}

// With two replicas among three nodes, one proxy leads, one follows, and one has to ask the leader.
func TestCommitted_everyProxyFollowsTheIsolationLevel(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		nodes := startProxies(t, 3)
		noErrors(t, errorOf(nodes[0].Broker().CreateTopic(within(t), wire.CreateTopicRequest{Name: "two", Partitions: 1, Replication: 2})))
		awaitSettled(t, nodes)
		checkIsolation(t, writeMixedLog(t, nodes[0], "two", "k"), natAddr(nodes[0]), natAddr(nodes[1]), natAddr(nodes[2]))
	})
}

func TestCommitted_theNativeLogEndsAtTheStableOffset(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		n := startCluster(t, 1)[0]
		open := writeMixedLog(t, n, "t", "k")
		expectText(t, "records", valuesIn(readAll(t, n, "t")), "1 2")
		fetch := func(ctx context.Context, from record.Offset, waitMs int32) wire.FetchResponse {
			return n.Broker().Fetch(ctx, wire.FetchRequest{Topic: "t", Epoch: record.NoEpoch, Offset: from, MaxBytes: 1 << 20, MaxWaitMs: waitMs})
		}
		for b, err := range record.SplitBatches(fetch(within(t), 0, 0).Batches) {
			if err != nil || b.Verify() != nil || b.IsTransactional() {
				t.Errorf("a batch is damaged or transactional: %v", err)
			}
		}
		for from := record.Offset(7); from <= 9; from++ {
			if r := fetch(within(t), from, 0); r.Err != nil || r.HighWatermark != 7 || len(r.Batches) > 0 {
				t.Errorf("from %d: %+v", from, r)
			}
		}
		short, cancel := context.WithTimeout(t.Context(), 20*time.Millisecond)
		defer cancel()
		if err := n.uplink.Await(short, record.TopicPartition{Topic: "t"}, 7); err == nil {
			t.Error("upstream does not wait at the stable offset")
		}
		woken := make(chan wire.FetchResponse, 1)
		go func() { woken <- fetch(within(t), 7, 600_000) }()
		open.abort()
		if r := <-woken; r.Err != nil || len(r.Batches) == 0 {
			t.Errorf("after the abort: %+v", r)
		}
		expectText(t, "records", valuesIn(readAll(t, n, "t")), "1 2 4")
	})
}

func TestCommitted_httpShowsOnlyCommittedRecords(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		n := startCluster(t, 1)[0]
		open := writeMixedLog(t, n, "t", "k")
		check := func(want ...string) {
			t.Helper()
			for _, query := range []string{"", "?key=k", "?key=k&last=50", "?last=2", "?last=2&partition=0"} {
				want := want
				if strings.HasPrefix(query, "?last=2") {
					want = want[len(want)-2:]
				}
				var got []string
				for _, r := range readRecords(t, n, "/topics/t/records"+query).Records {
					got = append(got, fmt.Sprint(r.Value))
				}
				expectText(t, "records"+query, fmt.Sprint(got), fmt.Sprint(want))
			}
			status, _, csv := ask(t, n, "GET", "/topics/t/records?format=csv", "")
			if status != 200 || strings.Count(csv, "\n") != 1+len(want) || strings.Contains(csv, ",666") {
				t.Errorf("CSV: %d %s", status, csv)
			}
			now := time.Now().UnixMilli()
			status, _, series := ask(t, n, "GET", fmt.Sprintf("/topics/t/series?key=k&points=1&from=%d&to=%d", now-3_600_000, now+1000), "")
			if status != 200 || !strings.Contains(series, ",1,"+want[len(want)-1]+",") || !strings.Contains(series, `"done":true`) {
				t.Errorf("series: %d %s", status, series)
			}
			expectText(t, "keys", askKeys(t, n, "").String(), "k="+want[len(want)-1]+" ")
		}
		check("1", "2")
		open.commit()
		open.write("k=666").abort()
		check("1", "2", "3", "4")
	})
}

// nextPayloads returns the next messages of a subscription with QoS 0.
func nextPayloads(t *testing.T, s *sensor, count int) string {
	t.Helper()
	var got []string
	for range count {
		b, err := s.answer(mqtt.PUBLISH)
		noErrors(t, err)
		got = append(got, string(b[2+b[1]:]))
	}
	return strings.Join(got, " ")
}

func subscribeTo(t *testing.T, n *testNode, id, filter string) *sensor {
	t.Helper()
	s := &sensor{id: id}
	noErrors(t, s.connect(n.mqttAddr()))
	t.Cleanup(func() { _ = s.nc.Close() })
	noErrors(t, errorOf(s.nc.Write(append([]byte{0x82, byte(5 + len(filter)), 0, 1, 0, byte(len(filter))}, filter+"\x00"...))))
	noErrors(t, errorOf(s.answer(mqtt.SUBACK)))
	return s
}

func TestCommitted_mqttAndItsBridgeCarryOnlyCommittedRecords(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		b := startBridged(t, 1, 1)
		n := b.near[0]
		early := subscribeTo(t, n, "early", "plant/#")
		open := writeMixedLog(t, n, "mqtt", "plant/a")
		expectText(t, "subscriber", nextPayloads(t, early, 3), "1 2 4")
		late := subscribeTo(t, n, "late", "plant/#")
		await(t, "the bridge has sent", func() bool { return slices.Contains(numbersOf(t, b.far, "plant/a"), "2") })
		open.abort()
		writePlain(t, n, "mqtt", "plant/b=5")
		expectText(t, "subscriber", nextPayloads(t, early, 1), "5")
		expectText(t, "later subscriber", nextPayloads(t, late, 1), "5")
		await(t, "the bridge has sent", func() bool { return slices.Contains(numbersOf(t, b.far, "plant/a"), "4") })
		expectText(t, "bridge", fmt.Sprint(slices.Compact(numbersOf(t, b.far, "plant/a"))), "[1 2 4]")
	})
}

func TestCommitted_upstreamGetsCommittedRecordsAsPlainOnes(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		near, far := startUpstream(t, 1, 1, "upstream")
		open := writeMixedLog(t, near[0], "near", "k")
		expectText(t, "upstream", kafkaValues(consume(t, []*testNode{far}, "far", 2)), "1 2")
		open.commit()
		got := consume(t, []*testNode{far}, "far", 4)
		expectText(t, "upstream", kafkaValues(got), "1 2 3 4")
		if slices.ContainsFunc(got, func(r *kgo.Record) bool { return r.Attrs.IsTransactional() }) {
			t.Error("a record is transactional upstream")
		}
	})
}

func TestCommitted_compactionKeepsTheNewestCommittedValues(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		nodes := startClusterWith(t, 1, smallTables)
		n := nodes[0]
		s := makeStates(t, n, map[string]string{"max.compaction.lag.ms": "1"})
		a, b := transactByHand(t, n, "states", 9001), transactByHand(t, n, "states", 9002)
		writePlain(t, n, "states", "\x00\x00\x00\x01=marker's key")
		a.write("x=old", "y=kept").commit()
		b.write("y=666", "z=666").abort()
		a.write("x=new").commit()
		b.write("x=open") // at offset 9
		writePlain(t, n, "states", "w="+strings.Repeat("w", 200<<10))
		writePlain(t, n, "states", "w=last")
		s.compacted(nodes, 8)
		g := n.view.Picture().Topic("states").Partitions[0].Group
		if base, _, _, _ := n.store.Bounds(g); base.NextOffset != 9 {
			t.Errorf("compaction has reached offset %d", base.NextOffset)
		}
		expectText(t, "native", valuesIn(readAll(t, n, "states")), "marker's key kept new")
		expectText(t, "Kafka", fetchText(t, n.Addrs().Kafka, "states", 1, 0, 1<<20), "error 0, stable 9, to 9")
		b.abort()
		b.write("v=later").commit()
		writePlain(t, n, "states", "u=end")
		s.compacted(nodes, 13)
		const want = "marker's key kept new last later end"
		expectText(t, "native", valuesIn(readAll(t, n, "states")), want)
		for _, level := range []kgo.IsolationLevel{kgo.ReadCommitted(), kgo.ReadUncommitted()} {
			expectText(t, "Kafka", kafkaValues(consume(t, nodes, "states", 6, kgo.FetchIsolationLevel(level))), want)
		}
	})
}

func TestCommitted_retentionMayPassAnOpenTransaction(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		n := startCluster(t, 1)[0]
		open := transactByHand(t, n, "t", 9001).write("k=666", "k=666", "k=666")
		writePlain(t, n, "t", "k=1")
		n.retention.Trim(n.view.Picture().Topic("t").Partitions[0].Group, 2)
		await(t, "the log start has moved", func() bool { return logStart(t, n, "t") == 2 })
		expectText(t, "open", fetchText(t, n.Addrs().Kafka, "t", 1, 2, 1<<20), "error 0, stable 2, to 2")
		open.abort()
		expectText(t, "Kafka", kafkaValues(consume(t, []*testNode{n}, "t", 1, kgo.FetchIsolationLevel(kgo.ReadCommitted()))), "1")
		if got := readRecords(t, n, "/topics/t/records").Records; len(got) != 1 || got[0].Offset != 3 {
			t.Errorf("HTTP: %+v", got)
		}
	})
}

// The write-ahead log holds the end of the coordinator's log too, so the repair cannot know the producer's last epoch.
func TestCommitted_aRepairAfterALossAbortsAndGivesANewProducerID(t *testing.T) {
	testrun.SkipIn(t, testrun.Quick, "its nodes wait in real time")
	t.Parallel()
	nodes := startClusterWith(t, 1, smallTables)
	n, dir := nodes[0], dirOf(nodes[0])
	createPlain(t, n, "a")
	await(t, "transactions are enabled", func() bool { return n.view.Picture().Enabled(record.Transactions) })
	write := func(value string) (*kgo.Client, int64) {
		c := kafkaClient(t, nodes, kgo.TransactionalID("p"), kgo.TransactionTimeout(10*time.Minute))
		noErrors(t, c.BeginTransaction())
		r, err := c.ProduceSync(within(t), &kgo.Record{Topic: "a", Value: []byte(value)}).First()
		noErrors(t, err)
		return c, r.ProducerID
	}
	_, old := write("open")
	n.stop()
	restartAlone(t, dir)[0].stop() // a start moves the entries out of the write-ahead log
	removeFiles(t, filepath.Join(dir, "store/wal/*.log"))
	noErrors(t, errorOf(repairDir(t, dir)))

	nodes = restartAlone(t, dir)
	c, id := write("committed")
	noErrors(t, c.EndTransaction(within(t), kgo.TryCommit))
	expectText(t, "Kafka", kafkaValues(consume(t, nodes, "a", 1, kgo.FetchIsolationLevel(kgo.ReadCommitted()))), "committed")
	expectText(t, "uncommitted", kafkaValues(consume(t, nodes, "a", 2)), "open committed")
	if id == old {
		t.Errorf("the producer has the id %d again", id)
	}
}
