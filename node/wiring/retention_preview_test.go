package wiring

import (
	"strings"
	"testing"

	"edged/node/retention/keeprule"
	"edged/transport/wire"

	"github.com/twmb/franz-go/pkg/kadm"
)

func TestRetention_aPreviewCountsThePartitionsOfAllLeaders(t *testing.T) {
	t.Parallel()
	virtualOnFiles(t, func(t *testing.T) {
		nodes := startClusterWith(t, 2, func(*Config, *Options) {})
		produceNoise(t, nodes, 60)
		for _, n := range nodes {
			await(t, "the count", func() bool {
				e, err := n.retention.Preview(t.Context(), keeprule.Change{Topic: "t", Set: map[string]string{"retention.ms": "1"}})
				return err == nil && e.Records == 60 && e.Stored == 60 && e.Unknown == 0 && e.OldestMs > 0
			})
		}
		if lines, err := nodes[0].retention.Explain(t.Context(), struct{}{}); err != nil || len(lines) != 1 || !strings.HasPrefix(lines[0].Text, "reaches back") {
			t.Errorf("%+v, %v", lines, err)
		}
	})
}

func TestRetention_aTimeSetThroughKafkaLiftsTheAutomaticLimit(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		nodes := startClusterWith(t, 1, func(*Config, *Options) {})
		create := wire.CreateTopicRequest{Name: "mqtt", Partitions: 1, Configs: keeprule.AutomaticSettings(8 << 20)}
		if _, err := nodes[0].Broker().CreateTopic(t.Context(), create); err != nil {
			t.Fatal(err)
		}
		change := []kadm.AlterConfig{{Name: "retention.ms", Value: kadm.StringPtr("315360000000")}}
		if rs, err := kadm.NewClient(newProducer(t, nodes)).AlterTopicConfigs(within(t), change, "mqtt"); err != nil || rs[0].Err != nil {
			t.Fatal(rs, err)
		}
		if got := nodes[0].view.Picture().Topic("mqtt"); got.Configs.RetentionBytes != keeprule.Unlimited || keeprule.Automatic(got.Settings) != 8<<20 {
			t.Errorf("the settings are %v", got.Settings)
		}
	})
}
