package node

import (
	"fmt"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"edged/node/config"
)

// Clients ask every node that they know, and not all of them remove duplicates.
func TestProxy_listsEachGroupOnce(t *testing.T) {
	t.Parallel()
	started := 0
	nodes := startClusterWith(t, 3, func(c *Config, _ *Options) {
		started++
		c.KafkaListeners, c.KafkaProxy = []string{fmt.Sprintf("nat%d=127.0.0.1:0/127.0.0.1", started/2)}, config.ProxyOn
	})
	adm := kadm.NewClient(kafkaClient(t, nodes))
	var want []string
	for i := range 9 {
		want = append(want, fmt.Sprint("g", i))
		if err := adm.CommitAllOffsets(within(t), want[i], kadm.Offsets{"t": {0: {Topic: "t", LeaderEpoch: -1}}}); err != nil {
			t.Fatal(err)
		}
	}
	for sees, c := range map[string]*kgo.Client{
		"one node":    kafkaClient(t, nil, kgo.SeedBrokers(natAddr(nodes[0]))),
		"two nodes":   kafkaClient(t, nil, kgo.SeedBrokers(natAddr(nodes[2]))),
		"three nodes": kafkaClient(t, nodes),
	} {
		await(t, "a client that sees "+sees+" gets each group once", func() bool {
			var got []string
			for _, shard := range c.RequestSharded(within(t), kmsg.NewPtrListGroupsRequest()) {
				if shard.Err != nil {
					return false
				}
				for _, g := range shard.Resp.(*kmsg.ListGroupsResponse).Groups {
					got = append(got, g.Group)
				}
			}
			slices.Sort(got)
			return slices.Equal(got, want)
		})
	}
}

func TestKafka_quorumShowsWhatEachNodeHasApplied(t *testing.T) {
	t.Parallel()
	nodes := startCluster(t, 3)
	c := kafkaClient(t, nodes[:1])
	req := kmsg.NewPtrDescribeQuorumRequest()
	req.Topics = []kmsg.DescribeQuorumRequestTopic{{Topic: "__cluster_metadata", Partitions: make([]kmsg.DescribeQuorumRequestTopicPartition, 1)}}
	has := func(caughtUp, unknown int) func() bool {
		return func() bool {
			resp, err := req.RequestWith(within(t), c.SeedBrokers()[0])
			if err != nil || len(resp.Topics) == 0 {
				return false
			}
			p, ends := resp.Topics[0].Partitions[0], map[int64]int{}
			for _, v := range p.CurrentVoters {
				ends[v.LogEndOffset]++
			}
			return p.LeaderID > 0 && p.HighWatermark > 0 && ends[p.HighWatermark] == caughtUp && ends[-1] == unknown
		}
	}
	await(t, "three voters have caught up", has(3, 0))
	nodes[2].die()
	await(t, "the dead voter's position is unknown", has(2, 1))
}
