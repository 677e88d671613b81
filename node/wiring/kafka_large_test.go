package wiring

import (
	"context"
	"sync/atomic"
	"testing"
	"time"

	"edged/test/kit/testrun"
	"edged/transport/kafka"
	"edged/transport/wire"

	"github.com/twmb/franz-go/pkg/kgo"
)

// Some clients put into one request all that waits for a node: franz-go up to 100 MiB, a batch of 1 MB for
// each partition. On a small device that is more than there is memory for; it is taken all the same.
func TestKafka_aRequestLargerThanTheMemory(t *testing.T) {
	testrun.SkipIn(t, testrun.Quick|testrun.Raced, "it takes seconds")
	t.Parallel()
	virtual(t, func(t *testing.T) {
		const partitions, each, size = 100, 50, 16 << 10 // 80 MB
		const timeout = 2 * time.Minute                  // for a card, or a disk that others use
		nodes := startClusterWith(t, 1, func(cfg *Config, _ *Options) { cfg.MemoryLimit = "64MiB" })
		if _, err := nodes[0].Broker().CreateTopic(t.Context(), wire.CreateTopicRequest{Name: "wide", Partitions: partitions}); err != nil {
			t.Fatal(err)
		}
		c := kafkaClient(t, nodes, kgo.DefaultProduceTopic("wide"), kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ManualFlushing(),
			kgo.ProducerBatchCompression(kgo.NoCompression()), kgo.RecordDeliveryTimeout(timeout))
		value := make([]byte, size)
		var failed atomic.Pointer[error] // a record may be given up only after the test
		for i := range partitions * each {
			c.Produce(t.Context(), &kgo.Record{Partition: int32(i % partitions), Value: value}, func(_ *kgo.Record, err error) {
				if err != nil {
					failed.Store(&err)
				}
			})
		}
		ctx, cancel := context.WithTimeout(t.Context(), timeout)
		defer cancel()
		if err := c.Flush(ctx); err != nil {
			t.Error(err)
		}
		if err := failed.Load(); err != nil {
			t.Error(*err)
		}
		if m := nodes[0].ports.kafkaServer.Metrics(); m.BadRequests[kafka.BadLength] > 0 || m.BytesIn < partitions*each*size {
			t.Errorf("%+v", m)
		}
	})
}
