package wiring

import (
	"errors"
	"slices"
	"strings"
	"testing"

	"edged/client"
	"edged/internal/coordinator/consumergroup"
	"edged/record"
	"edged/test/kit/testrun"
	"edged/transport/wire"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

func upstreamAdmin(t *testing.T, n *testNode) client.Admin {
	t.Helper()
	cl, err := newNativeClient(client.Config{Nodes: []string{n.Addrs().Native}})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = cl.Close() })
	return cl.Admin()
}

// writeEach writes one record to each of the first partitions of a topic.
func writeEach(t *testing.T, nodes []*testNode, topic string, partitions int32) {
	t.Helper()
	producer := kafkaClient(t, nodes, kgo.RecordPartitioner(kgo.ManualPartitioner()))
	for p := range partitions {
		if err := producer.ProduceSync(within(t), &kgo.Record{Topic: topic, Partition: p, Value: []byte("v")}).FirstErr(); err != nil {
			t.Fatal(err)
		}
	}
}

// awaitCheckpoints waits until the first record of each partition of the topic "near" has arrived.
func awaitCheckpoints(t *testing.T, admin client.Admin, partitions int) {
	t.Helper()
	await(t, "the checkpoints", func() bool {
		g, err := admin.Group(within(t), consumergroup.UpstreamGroup)
		return err == nil && len(g.Offsets) == 1 && len(g.Offsets[0].Partitions) == partitions &&
			!slices.ContainsFunc(g.Offsets[0].Partitions, func(p wire.PartitionOffset) bool { return p.Offset != 1 })
	})
}

func TestUpstream_checkpointsAreNoConsumerGroup(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		near, _ := startUpstream(t, 1, 1, "upstream")
		admin, broker := upstreamAdmin(t, near[0]), kafkaClient(t, near).SeedBrokers()[0]
		writeEach(t, near, "near", 1)
		awaitCheckpoints(t, admin, 1)
		for _, group := range []string{consumergroup.UpstreamGroup, consumergroup.UpstreamGroup + ".cloud"} {
			offsets := map[record.TopicPartition]record.Offset{{Topic: "near"}: 0}
			for _, err := range []error{admin.DeleteGroup(within(t), group), admin.CommitGroup(within(t), group, offsets)} {
				if !errors.Is(err, record.ErrRefused) || !strings.Contains(err.Error(), "edgectl upstream reset") {
					t.Errorf("%s, native: %v", group, err)
				}
			}
			for _, req := range []kmsg.Request{
				&kmsg.DeleteGroupsRequest{Groups: []string{group}},
				&kmsg.JoinGroupRequest{Group: group, SessionTimeoutMillis: 10_000, ProtocolType: "consumer",
					Protocols: []kmsg.JoinGroupRequestProtocol{{Name: "range"}}},
				&kmsg.OffsetDeleteRequest{Group: group, Topics: []kmsg.OffsetDeleteRequestTopic{
					{Topic: "near", Partitions: make([]kmsg.OffsetDeleteRequestTopicPartition, 1)}}},
				&kmsg.OffsetCommitRequest{Group: group, Generation: -1, Topics: []kmsg.OffsetCommitRequestTopic{
					{Topic: "near", Partitions: make([]kmsg.OffsetCommitRequestTopicPartition, 1)}}},
			} {
				resp, err := broker.Request(within(t), req)
				var code int16
				switch r := resp.(type) {
				case *kmsg.DeleteGroupsResponse:
					code = r.Groups[0].ErrorCode
				case *kmsg.JoinGroupResponse:
					code = r.ErrorCode
				case *kmsg.OffsetDeleteResponse:
					code = r.ErrorCode
				case *kmsg.OffsetCommitResponse:
					code = r.Topics[0].Partitions[0].ErrorCode
				}
				if code != kerr.InvalidGroupID.Code {
					t.Errorf("%s, %T: code %d: %v", group, req, code, err)
				}
			}
		}
		awaitCheckpoints(t, admin, 1)
	})
}

// Nothing is written after the reset, and the leaders are on all nodes.
func TestUpstream_resetReachesIdleWorkers(t *testing.T) {
	t.Parallel()
	testrun.SkipIn(t, testrun.Quick|testrun.Raced, "it starts eight nodes")
	for _, setting := range []string{"upstream", "upstream.from"} {
		t.Run(setting, func(t *testing.T) {
			t.Parallel()
			virtual(t, func(t *testing.T) {
				near, far := startUpstream(t, 3, 3, setting)
				source, sourceTopic, receiver, receiverTopic := near, "near", []*testNode{far}, "far"
				if setting == "upstream.from" {
					source, sourceTopic, receiver, receiverTopic = receiver, receiverTopic, source, sourceTopic
				}
				admin := upstreamAdmin(t, near[0])
				writeEach(t, source, sourceTopic, 3)
				awaitCheckpoints(t, admin, 3)
				offsets := map[record.TopicPartition]record.Offset{}
				for p := range int32(3) {
					offsets[record.TopicPartition{Topic: "near", Partition: p}] = -record.Offset(p % 2) // offset 0, or the start
				}
				if err := admin.ResetUpstream(within(t), offsets); err != nil {
					t.Fatal(err)
				}
				if got := consume(t, receiver, receiverTopic, 6); len(got) != 6 {
					t.Errorf("%d records", len(got))
				}
			})
		})
	}
}

func TestUpstream_topicGrowsWithItsSource(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		near, far := startUpstream(t, 1, 3, "upstream.from")
		writeEach(t, []*testNode{far}, "far", 3)
		req := wire.CreateTopicRequest{Name: "small", Partitions: 1, Configs: map[string]string{"upstream.from": "far"}}
		if _, err := near[0].Broker().CreateTopic(within(t), req); err != nil {
			t.Fatal(err)
		}
		await(t, "more partitions", func() bool { return len(near[0].view.Picture().Topic("small").Partitions) == 3 })
		var partitions []int32
		for _, r := range consume(t, near, "small", 3) {
			partitions = append(partitions, r.Partition)
		}
		if slices.Sort(partitions); !slices.Equal(partitions, []int32{0, 1, 2}) {
			t.Errorf("records came to the partitions %v", partitions)
		}
		got, err := upstreamAdmin(t, near[0]).UpstreamOffsets(within(t), "small", 2, wire.AtEnd)
		if want := (wire.UpstreamOffsetsResponse{Offset: 1, End: 1}); got != want || err != nil {
			t.Errorf("the offsets of the source: %+v, %v", got, err)
		}
	})
}
