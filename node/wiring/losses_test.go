package wiring

import (
	"strings"
	"testing"
	"time"

	"edged/internal/loss"
	"edged/record"

	"github.com/twmb/franz-go/pkg/kgo"
)

func commitGroupAt(t *testing.T, n *testNode, group, topic string, at record.Offset) {
	t.Helper()
	noErrors(t, upstreamAdmin(t, n).CommitGroup(within(t), group, map[record.TopicPartition]record.Offset{{Topic: topic}: at}))
}

func deleteBefore(t *testing.T, leader *testNode, topic string, before record.Offset) {
	t.Helper()
	noErrors(t, errorOf(leader.serve.Kafka().DeleteRecords(within(t), topic, 0, before)))
}

// wantLost waits until the losses that a node lists for its cluster reach a sum, and fails if they pass it.
func wantLost(t *testing.T, n *testNode, want int64) {
	t.Helper()
	admin := upstreamAdmin(t, n)
	await(t, "the losses", func() bool {
		all, err := loss.List.Call(within(t), admin, struct{}{})
		var sum int64
		for _, e := range all.Losses {
			sum += e.Count
		}
		if sum > want {
			t.Fatalf("%v, want a sum of %d", all, want)
		}
		return err == nil && sum == want
	})
}

func TestLosses_countCommittedRecordsAndSurviveARestart(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		n := startCluster(t, 1)[0]
		writeMixedLog(t, n, "t", "k").commit()
		commitGroupAt(t, n, "late", "t", 0)
		commitGroupAt(t, n, "done", "t", 9) // only a marker follows
		deleteBefore(t, n, "t", 10)
		wantLost(t, n, 4)
		if _, _, body := ask(t, n, "GET", "/metrics", ""); !strings.Contains(body, `edged_reader_lost_records_total{kind="group"} 4`) {
			t.Error("the metric lacks the loss")
		}
		n.stop()
		n = restartAlone(t, n.cfg.DataDir)[0]
		const line = `consumer group "late" lost 4 records of topic t`
		await(t, "the loss in the status and the events", func() bool { return hasProblem(n, line) && noted(n, line) })
	})
}

func TestLosses_areCountedOnceAcrossLeaders(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		nodes := startCluster(t, 3)
		createPlain(t, nodes[0], "meters")
		awaitSettled(t, nodes)
		var records []*kgo.Record
		for range 100 {
			records = append(records, &kgo.Record{Topic: "meters", Value: make([]byte, 200)})
		}
		// The header of a gzip batch resembles the placeholder of damaged records.
		noErrors(t, kafkaClient(t, nodes, kgo.ProducerBatchCompression(kgo.GzipCompression())).ProduceSync(within(t), records...).FirstErr())
		commitGroupAt(t, nodes[0], "billing", "meters", 10)
		for i, n := range nodes[:2] {
			leadOn(t, nodes, "meters", n)
			deleteBefore(t, n, "meters", record.Offset(30+30*i))
			wantLost(t, nodes[2], int64(20+30*i))
		}
		noErrors(t, upstreamAdmin(t, nodes[2]).DeleteTopic(within(t), "meters"))
		wantLost(t, nodes[0], 90)
		noErrors(t, errorOf(loss.Clear.Call(within(t), upstreamAdmin(t, nodes[0]), struct{}{})))
		wantLost(t, nodes[1], 0)
	})
}

func TestLosses_ofUpstreamAreReportedOnce(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		for _, setting := range []string{"upstream", "upstream.from"} {
			near, far := startUpstream(t, 1, 1, setting)
			n, source, topic := near[0], near, "near"
			if setting == "upstream.from" {
				source, topic = []*testNode{far}, "far"
			}
			produceValues(t, source, topic, "0")
			awaitCheckpoints(t, upstreamAdmin(t, n), 1)
			await(t, "the first record", func() bool { return n.uplink.Forwarder().Arrived(record.TopicPartition{Topic: "near"}) == 1 })
			alterTopic(t, n, "near", map[string]string{"upstream.paused": "true"})
			await(t, "the pause", func() bool { return n.uplink.Forwarder().Arrived(record.TopicPartition{Topic: "near"}) == 0 })
			produceValues(t, source, topic, "1", "2", "3")
			deleteBefore(t, source[0], topic, 3)
			if setting == "upstream" {
				wantLost(t, n, 2)
			}
			alterTopic(t, n, "near", map[string]string{"upstream.paused": "false"})
			await(t, "the last record", func() bool { return n.uplink.Forwarder().Arrived(record.TopicPartition{Topic: "near"}) == 4 })
			wantLost(t, n, 2)
		}
	})
}

func TestLosses_byDamageAreNotCountedAgainByADeletion(t *testing.T) {
	t.Parallel()
	c := startNoisy(t, 1)
	commitGroupAt(t, c.nodes[0], "g", "t", 0)
	c.flip(0, 3, nil)
	lost := c.awaitLoss()
	wantLost(t, c.nodes[0], int64(lost.To-lost.From))
	deleteBefore(t, c.nodes[0], "t", lost.To+1)
	wantLost(t, c.nodes[0], int64(lost.To+1))
}

func TestLosses_byRetentionNameTheLimit(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		n := startClusterWith(t, 1, func(_ *Config, o *Options) { o.Wall = time.Now })[0]
		createPlain(t, n, "meters")
		produceValues(t, []*testNode{n}, "meters", "0", "1", "2")
		commitGroupAt(t, n, "g", "meters", 1)
		alterTopic(t, n, "meters", map[string]string{"retention.ms": "1"})
		await(t, "the loss", func() bool {
			n.janitor.wake()
			return hasProblem(n, `"g" lost 2 records of topic meters: they were older than retention.ms`)
		})
	})
}
