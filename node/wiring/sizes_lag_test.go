package wiring

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
)

func TestSizes_assignedPartitionsCountAsLagFromTheFirstCommitOnTheirTopic(t *testing.T) {
	t.Parallel()
	nodes := startCluster(t, 1)
	producer := kafkaClient(t, nodes, kgo.RecordPartitioner(kgo.ManualPartitioner()))
	for p := range int32(3) {
		noErrors(t, producer.ProduceSync(within(t), &kgo.Record{Topic: "t", Partition: p}).FirstErr())
	}
	member := kafkaClient(t, nodes, kgo.ConsumeTopics("t"), kgo.ConsumerGroup("g"), kgo.DisableAutoCommit())
	fetches := member.PollRecords(within(t), 1)
	noErrors(t, fetches.Err())
	awaitLags(t, nodes)
	noErrors(t, member.CommitRecords(within(t), fetches.Records()...))
	awaitLags(t, nodes, 2)
}
