package kafka

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"
)

func init() {
	of(55, "plain", describeQuorum)
	of(74, "plain", listConfigResources)
	of(75, "plain", describeTopicPartitions)
	of(32, "no retention", func(c *conversation) {
		req := kmsg.NewPtrDescribeConfigsRequest()
		req.Resources = []kmsg.DescribeConfigsRequestResource{{
			ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: c.makeTopic("", 1, "retention.ms", "0"), ConfigNames: []string{"retention.ms"},
		}}
		c.compare("retention.ms", req)
	})
	accept(`^DescribeTopicPartitions, plain, impossible names: .* is UNKNOWN_SERVER_ERROR in Kafka, INVALID_TOPIC_EXCEPTION in edged`,
		"some faults, at which Kafka stumbles, have a code of their own")
	accept(`^DescribeTopicPartitions, plain, unknown: .*AuthorizedOperations is 3576 in Kafka, -2147483648 in edged`,
		"an unknown topic has no operations, so that it looks like one that the user may not see")
	accept(`^DescribeQuorum, plain, the metadata: .*(ReplicaID|LeaderEpoch|HighWatermark|LogEndOffset|Timestamp) `+
		`is [1-9]\d* in Kafka, [1-9]\d* in edged`,
		"each cluster has its own node ids, log and clock")
	accept(`^DescribeQuorum, plain, the metadata: Nodes.*Listeners`,
		"a voter has no listener for controllers: its address for clients is shown")
	accept(`^DescribeQuorum, .*ErrorMessage is ("" in Kafka, null|some text in Kafka, null) in edged`,
		"the message beside no error is null")
}

func describeQuorum(c *conversation) {
	ask := func(label, topic string, partitions ...int32) {
		t := kmsg.DescribeQuorumRequestTopic{Topic: topic}
		for _, p := range partitions {
			t.Partitions = append(t.Partitions, kmsg.DescribeQuorumRequestTopicPartition{Partition: p})
		}
		c.compare(label, &kmsg.DescribeQuorumRequest{Topics: []kmsg.DescribeQuorumRequestTopic{t}})
	}
	ask("the metadata", "__cluster_metadata", 0)
	ask("another partition", "__cluster_metadata", 1)
	ask("two partitions", "__cluster_metadata", 0, 1)
	ask("another topic", c.topic, 0)
	c.compare("nothing", kmsg.NewPtrDescribeQuorumRequest())
}

func listConfigResources(c *conversation) {
	topic := c.makeTopic("", 1)
	ask := func(label string, types ...int8) {
		resp := c.ask(&kmsg.ListConfigResourcesRequest{ResourceTypes: types}, c.version).(*kmsg.ListConfigResourcesResponse)
		resp.ConfigResources = slices.DeleteFunc(resp.ConfigResources, func(r kmsg.ListConfigResourcesResponseConfigResource) bool {
			return r.Type == int8(kmsg.ConfigResourceTypeTopic) && r.Name != topic // of other scripts
		})
		for i, r := range resp.ConfigResources {
			if r.Name == strconv.Itoa(int(c.server.node)) {
				resp.ConfigResources[i].Name = fmt.Sprint("the server as ", r.Type)
			}
		}
		c.note(label, c.flatten(resp))
	}
	ask("all")
	ask("topics", 2)
	ask("topics twice", 2, 2)
	ask("nodes and loggers", 4, 8)
	ask("metrics and groups", 16, 32)
	ask("unknown type", 2, 3)
}

func describeTopicPartitions(c *conversation) {
	a, b := c.makeTopic(".a", 3), c.makeTopic(".b", 2)
	c.epochs[c.topic] = c.epochs[a]
	type cursor = kmsg.DescribeTopicPartitionsRequestCursor
	ask := func(label string, limit int32, from *cursor, topics ...string) {
		req := &kmsg.DescribeTopicPartitionsRequest{ResponsePartitionLimit: limit, Cursor: from}
		for _, name := range topics {
			req.Topics = append(req.Topics, kmsg.DescribeTopicPartitionsRequestTopic{Topic: name})
		}
		c.compare(label, req)
	}
	ask("two topics", 2000, nil, b, a)
	ask("twice", 2000, nil, a, a)
	ask("unknown", 2000, nil, a, c.topic+".none")
	ask("impossible names", 2000, nil, "", "a b", strings.Repeat("x", 250))
	ask("first page", 2, nil, b, a)
	ask("second page", 2, &cursor{Topic: a, Partition: 2}, b, a)
	ask("last page", 2, &cursor{Topic: b, Partition: 1}, b, a)
	ask("page ends with a topic", 3, nil, a, b)
	ask("page ends with the last topic", 5, nil, a, b)
	ask("limit 0", 0, nil, a)
	ask("negative limit", -1, nil, a)
	ask("all topics from a cursor", 3, &cursor{Topic: a, Partition: 1})
	ask("cursor at the end", 9, &cursor{Topic: a, Partition: 3}, a, b)
	ask("cursor beyond the end", 9, &cursor{Topic: a, Partition: 7}, a, b)
	ask("cursor in another topic", 9, &cursor{Topic: a}, b)
	ask("negative cursor", 9, &cursor{Topic: a, Partition: -1}, a)
}
