package wiring

import (
	"errors"
	"fmt"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"edged/client"
	"edged/node/config"
	"edged/record"
	"edged/test/kit/testrun"
)

// Clients ask every node that they know, and not all of them remove duplicates.
func TestProxy_listsEachGroupOnce(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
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
	})
}

func TestKafka_quorumShowsWhatEachNodeHasApplied(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		nodes := startCluster(t, 3)
		c := kafkaClient(t, nodes[:1])
		req := kmsg.NewPtrDescribeQuorumRequest()
		req.Topics = []kmsg.DescribeQuorumRequestTopic{{Topic: "__cluster_metadata", Partitions: []kmsg.DescribeQuorumRequestTopicPartition{{}}}}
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
	})
}

// Members reach only one node each, so two of the three need the proxy. Operators see both kinds of groups.
func TestProxy_servesTheConsumerProtocol(t *testing.T) {
	testrun.SkipIn(t, testrun.Quick, "its nodes wait in real time")
	t.Parallel()
	nodes := startProxies(t, 3)
	await(t, "the feature is enabled", func() bool {
		return !slices.ContainsFunc(nodes, func(n *testNode) bool { return !n.view.Picture().Enabled(record.ConsumerProtocol) })
	})
	got := &tally{seen: map[string]int{}}
	var members []*groupMember
	for i, n := range nodes {
		opts := append(onlyAt(natAddr(n)), kgo.ServerSideBalancer(), kgo.InstanceID(fmt.Sprint("pi", i)))
		members = append(members, startMember(t, nodes, "new", got, opts...))
	}
	await(t, "the classic member has all", shared(startMember(t, nodes, "old", got)))
	await(t, "three members share", shared(members...))
	members[0].leave()
	for _, n := range nodes {
		all, err := kadm.NewClient(kafkaClient(t, nil, onlyAt(natAddr(n))...)).DescribeConsumerGroups(within(t), "new", "old")
		if err != nil || len(all["new"].Members) != 3 || !errors.Is(all["old"].Err, kerr.GroupIDNotFound) {
			t.Errorf("%+v, %v", all, err)
		}
	}
	cl, err := newNativeClient(client.Config{Nodes: []string{nodes[0].Addrs().Native}})
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = cl.Close() }()
	listed, err := cl.Admin().Groups(within(t))
	if err != nil || len(listed) != 2 || !listed[0].ConsumerProtocol || listed[0].Members != 3 || listed[1].ConsumerProtocol {
		t.Errorf("%+v, %v", listed, err)
	}
	d, err := cl.Admin().Group(within(t), "new")
	if err != nil || !d.ConsumerProtocol || d.Protocol != "uniform" || len(d.Members) != 3 {
		t.Fatalf("%+v, %v", d, err)
	}
	for _, m := range d.Members {
		if m.Away != (m.Instance == "pi0") || len(m.Topics) != 1 || m.Topics[0].Topic != "t" {
			t.Errorf("%+v", m)
		}
	}
}
