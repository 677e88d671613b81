package wiring

import (
	"fmt"
	"strconv"
	"testing"

	"edged/client"
	"edged/node/metadata"
	"edged/transport/wire"

	"github.com/twmb/franz-go/pkg/kgo"
)

func TestUpstream_spreadsKeysAndNamesTheSite(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		const width, keys, each = 5, 20, 3
		far := startCluster(t, 1)
		near := startClusterWith(t, 1, func(c *Config, _ *Options) { c.Upstream, c.UpstreamSite = far[0].Addrs().Kafka, "plant7" })
		configs := map[string]string{metadata.UpstreamKey: "far", metadata.UpstreamPartitioning: "key"}
		for n, req := range map[*testNode]wire.CreateTopicRequest{
			far[0]:  {Name: "far", Partitions: width},
			near[0]: {Name: "near", Partitions: 1, Configs: configs},
		} {
			if _, err := n.Broker().CreateTopic(t.Context(), req); err != nil {
				t.Fatal(err)
			}
		}
		producer, next := kafkaClient(t, near, kgo.DefaultProduceTopic("near")), map[string]int{}
		for i := range each {
			var batch []*kgo.Record
			for key := range keys {
				batch = append(batch, kgo.KeyStringRecord(fmt.Sprint("sensor", key), strconv.Itoa(i)))
			}
			if err := producer.ProduceSync(within(t), batch...).FirstErr(); err != nil {
				t.Fatal(err)
			}
			consume(t, far, "far", (i+1)*keys) // so the next batch has another epoch
		}
		for _, r := range consume(t, far, "far", each*keys) {
			if r.Partition != client.PartitionForKey(r.Key, width) || string(r.Value) != strconv.Itoa(next[string(r.Key)]) ||
				fmt.Sprintf("%s", r.Headers) != "[{edged-site plant7}]" {
				t.Errorf("%s=%s is in partition %d with the headers %s", r.Key, r.Value, r.Partition, r.Headers)
			}
			next[string(r.Key)]++
		}
	})
}
