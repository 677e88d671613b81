package wiring

import (
	"testing"

	"edged/node/metadata"
	"edged/node/upstream/uplink"
	"edged/transport/wire"

	"github.com/twmb/franz-go/pkg/kgo"
)

func TestSetAside_aRecordWithoutAKeyDoesNotBlockACompactedTopic(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		far := startCluster(t, 1)
		near := startClusterWith(t, 1, func(c *Config, _ *Options) { c.Upstream = far[0].Addrs().Kafka })
		for n, req := range map[*testNode]wire.CreateTopicRequest{
			far[0]:  {Name: "far", Configs: map[string]string{"cleanup.policy": "compact"}},
			near[0]: {Name: "near", Configs: map[string]string{"upstream": "far"}},
		} {
			if _, err := n.Broker().CreateTopic(t.Context(), req); err != nil {
				t.Fatal(err)
			}
		}
		client := kafkaClient(t, near, kgo.DefaultProduceTopic("near"))
		if err := client.ProduceSync(within(t), kgo.StringRecord("no key"), kgo.KeyStringRecord("k", "good")).FirstErr(); err != nil {
			t.Fatal(err)
		}
		if got := consume(t, far, "far", 1)[0]; string(got.Value) != "good" {
			t.Errorf("upstream has %q", got.Value)
		}
		if err := near[0].view.Await(within(t), func(p *metadata.Picture) bool { return p.Topic(uplink.SetAsideTopic) != nil }); err != nil {
			t.Fatal(err)
		}
		got := consume(t, near, uplink.SetAsideTopic, 1)[0]
		if string(got.Value) != "no key" || len(got.Headers) != 3 || string(got.Headers[0].Value) != "near/0" {
			t.Errorf("set aside: %q with %q", got.Value, got.Headers)
		}
	})
}
