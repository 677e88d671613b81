package wiring

import (
	"strconv"
	"testing"
	"time"

	"edged/transport/wire"

	"github.com/twmb/franz-go/pkg/kgo"
)

func TestUpstream_relaxedTopicCostsFourFlushesASecondAtMost(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		if rate := forwardRelaxed(t, 1); rate > 4 {
			t.Errorf("%.1f flushes a second", rate)
		}
	})
}

// Two of the three leaders keep their checkpoints at another node.
func TestUpstream_relaxedTopicArrivesOnceFromEveryNode(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) { forwardRelaxed(t, 3) })
}

// forwardRelaxed checks that the records of a relaxed topic arrive once and in order. It returns the flushes a second of
// the first node.
func forwardRelaxed(t *testing.T, size int) float64 {
	const partitions, records = 12, 200
	near, far := startUpstream(t, size, partitions, "upstream")
	configs := map[string]string{"upstream": "far", "durability": "relaxed"}
	req := wire.CreateTopicRequest{Name: "relaxed", Partitions: partitions, Configs: configs}
	if _, err := near[0].Broker().CreateTopic(t.Context(), req); err != nil {
		t.Fatal(err)
	}
	client := kafkaClient(t, near, kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.DefaultProduceTopic("relaxed"))
	time.Sleep(10 * time.Second)
	before := near[0].store.Metrics().Syncs
	began := time.Now()
	for i := range records {
		r := &kgo.Record{Partition: int32(i % partitions), Value: []byte(strconv.Itoa(i / partitions))}
		if err := client.ProduceSync(within(t), r).FirstErr(); err != nil {
			t.Fatal(err)
		}
		time.Sleep(50 * time.Millisecond)
	}
	rate := float64(near[0].store.Metrics().Syncs-before) / time.Since(began).Seconds()
	t.Logf("%.1f flushes a second", rate)
	for _, r := range consume(t, []*testNode{far}, "far", records) {
		if string(r.Value) != strconv.FormatInt(r.Offset, 10) {
			t.Fatalf("partition %d has record %s at offset %d", r.Partition, r.Value, r.Offset)
		}
	}
	return rate
}
