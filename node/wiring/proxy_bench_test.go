package wiring

import (
	"fmt"
	"sync/atomic"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
)

// BenchmarkProxy compares a Kafka client that connects to each leader with one that uses a single node for
// everything: three nodes, a durable topic, six partitions. "pipelined" has 4,096 records under way, "alone" one.
func BenchmarkProxy(b *testing.B) {
	nodes := startClusterWith(b, 3, func(c *Config, _ *Options) {
		c.KafkaListeners, c.KafkaProxy = []string{"proxy=127.0.0.1:0/127.0.0.1"}, "proxy"
	})
	doors := map[string]string{"direct": nodes[0].Addrs().Kafka, "proxied": nodes[0].ports.kafka[1].ln.Addr().String()}
	for _, size := range []int{100, 1 << 10} {
		for _, way := range []string{"direct", "proxied", "direct", "proxied"} {
			c, err := kgo.NewClient(kgo.SeedBrokers(doors[way]), kgo.DefaultProduceTopic("t"), kgo.MaxBufferedRecords(4096), kgo.ProducerLinger(0))
			if err != nil {
				b.Fatal(err)
			}
			value := make([]byte, size)
			var failed atomic.Int64
			told := func(_ *kgo.Record, err error) {
				if err != nil {
					failed.Add(1)
				}
			}
			b.Run(fmt.Sprintf("pipelined/%dB/%s", size, way), func(b *testing.B) {
				for range b.N {
					c.Produce(b.Context(), &kgo.Record{Value: value}, told)
				}
				if err := c.Flush(b.Context()); err != nil || failed.Load() > 0 {
					b.Fatal(err, failed.Load())
				}
			})
			b.Run(fmt.Sprintf("alone/%dB/%s", size, way), func(b *testing.B) {
				for range b.N {
					if err := c.ProduceSync(b.Context(), &kgo.Record{Value: value}).FirstErr(); err != nil {
						b.Fatal(err)
					}
				}
			})
			c.Close()
		}
	}
}
