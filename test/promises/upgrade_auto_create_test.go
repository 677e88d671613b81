//go:build linux

package promises

import (
	"fmt"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// A node of today creates topics in batches, also if nodes of release 0.10 hold their replicas.
func TestUpgrade_manyNewTopicsBesideReleasedNodes(t *testing.T) {
	if testing.Short() {
		t.Skip("it builds the released commit")
	}
	t.Parallel()
	const topics = 70 // They need more than one batch.
	old, now := numbered("0.10").programs(t), programs(t)
	nodes := newCluster(t, old, 3, "--kafka-auto-create", "1")
	start(nodes...)
	s := newSession(t, nodes...)
	nodes[0].stop()
	nodes[0].programs = now
	start(nodes[0])
	awaitWhole(s)
	producer, err := kgo.NewClient(kgo.SeedBrokers(nodes[0].addr.Kafka))
	s.must(err)
	t.Cleanup(producer.Close)

	creation := &kmsg.MetadataRequest{AllowAutoTopicCreation: true}
	var records []*kgo.Record
	for i := range topics {
		name := fmt.Sprint("table", i)
		creation.Topics = append(creation.Topics, kmsg.MetadataRequestTopic{Topic: &name})
		records = append(records, &kgo.Record{Topic: name})
	}
	eventually(t, "all topics exist", func() (waiting error) {
		answer, err := creation.RequestWith(s.ctx(), producer.SeedBrokers()[0])
		if err != nil {
			return err
		}
		for _, topic := range answer.Topics {
			if topic.ErrorCode == kerr.UnknownTopicOrPartition.Code {
				t.Fatalf("topic %s is called unknown", *topic.Topic)
			}
			if topic.ErrorCode != 0 {
				waiting = kerr.ErrorForCode(topic.ErrorCode)
			}
		}
		return waiting
	})
	for _, result := range producer.ProduceSync(s.ctx(), records...) {
		if result.Err != nil || result.Record.Offset != 0 {
			t.Errorf("topic %s: offset %d, %v", result.Record.Topic, result.Record.Offset, result.Err)
		}
	}
}
