package wiring

import (
	"context"
	"fmt"
	"net"
	"slices"
	"testing"

	"edged/node/config"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// librdkafka keeps one broker for each address. If several are listed, it may drop the one that leads.
func TestProxy_nodesBehindOneAddressAreOneBroker(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		const balancer = "balancer.example:9092"
		nodes := startClusterWith(t, 3, func(c *Config, _ *Options) {
			c.KafkaListeners, c.KafkaProxy = []string{"outside=127.0.0.1:0/" + balancer}, config.ProxyOn
		})
		var groups []string
		for i, node := range nodes {
			c := kafkaClient(t, nil, kgo.SeedBrokers(balancer), kgo.ClientID(fmt.Sprint("client", i)),
				kgo.Dialer(func(ctx context.Context, network, _ string) (net.Conn, error) {
					return dialContext(ctx, network, natAddr(node))
				}))
			if err := c.ProduceSync(within(t), &kgo.Record{Topic: "t"}).FirstErr(); err != nil {
				t.Fatal(err)
			}
			resp, err := kmsg.NewPtrMetadataRequest().RequestWith(within(t), c)
			if err != nil {
				t.Fatal(err)
			}
			if len(resp.Brokers) != 1 || resp.Brokers[0].NodeID != resp.ControllerID {
				t.Fatalf("the controller is %d, and the brokers are %+v", resp.ControllerID, resp.Brokers)
			}
			for _, topic := range resp.Topics {
				for _, p := range topic.Partitions {
					if p.Leader != resp.ControllerID {
						t.Errorf("partition %d is led by %d, which is not listed", p.Partition, p.Leader)
					}
				}
			}
			adm := kadm.NewClient(c)
			for range 4 { // they spread over the coordinators
				groups = append(groups, fmt.Sprintf("g%02d", len(groups)))
				if err := adm.CommitAllOffsets(within(t), groups[len(groups)-1], kadm.Offsets{"t": {0: {Topic: "t", LeaderEpoch: -1}}}); err != nil {
					t.Fatal(err)
				}
			}
			if listed, err := adm.ListGroups(within(t)); err != nil || !slices.Equal(listed.Groups(), groups) {
				t.Errorf("the only broker lists the groups %v, want %v: %v", listed.Groups(), groups, err)
			}
		}
	})
}
