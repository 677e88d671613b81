package wiring

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"sync"
	"testing"
	"time"

	"edged/node/config"
	"edged/test/kit/testrun"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// startProxies starts nodes that serve the whole cluster to their Kafka clients, also on a listener of their own: its
// clients learn of no other node.
func startProxies(t *testing.T, size int) []*testNode {
	t.Helper()
	return startProxiesWith(t, size, func(*Config, *Options) {})
}

func startProxiesWith(t *testing.T, size int, change func(*Config, *Options)) []*testNode {
	t.Helper()
	started := 0
	return startClusterWith(t, size, func(c *Config, o *Options) {
		change(c, o)
		started++
		c.KafkaListeners, c.KafkaProxy = []string{fmt.Sprintf("nat%d=127.0.0.1:0/127.0.0.1", started)}, config.ProxyOn
	})
}

// onlyAt makes a client that can reach one address and no other, as behind NAT.
func onlyAt(at string) []kgo.Opt {
	return []kgo.Opt{kgo.SeedBrokers(at), kgo.Dialer(func(ctx context.Context, network, addr string) (net.Conn, error) {
		if addr != at {
			return nil, errors.New("there is no way to " + addr)
		}
		return dialContext(ctx, network, addr)
	})}
}

// A client that can reach one node alone writes to, reads from and manages partitions and groups that other
// nodes lead.
func TestProxy_oneAddressIsEnough(t *testing.T) {
	testrun.SkipIn(t, testrun.Raced, "it takes seconds with the race detector")
	t.Parallel()
	virtual(t, func(t *testing.T) {
		nodes := startProxies(t, 3)
		for i, node := range nodes {
			door := natAddr(node)
			topic, group := fmt.Sprint("t", i), fmt.Sprint("g", i)
			c := kafkaClient(t, nil, append(onlyAt(door), kgo.RecordPartitioner(kgo.ManualPartitioner()))...)
			adm := kadm.NewClient(c)
			for replicas := range int16(2) { // one replica: mostly on another node; three: one here
				name := fmt.Sprint(topic, "-", 2*replicas+1)
				if _, err := adm.CreateTopic(within(t), 6, 2*replicas+1, nil, name); err != nil {
					t.Fatal(err)
				}
				for p := range int32(6) {
					for v := range 5 {
						r := &kgo.Record{Topic: name, Partition: p, Value: fmt.Append(nil, p, v)}
						if err := c.ProduceSync(within(t), r).FirstErr(); err != nil {
							t.Fatal(err)
						}
					}
				}
				got := consume(t, nil, name, 30, append(onlyAt(door), kgo.ConsumerGroup(group))...)
				seen := map[string]bool{}
				for _, r := range got {
					seen[string(r.Value)] = true
				}
				if len(seen) != 30 {
					t.Errorf("%s: %d different records of 30", name, len(seen))
				}
				ends, err := adm.ListEndOffsets(within(t), name)
				if err != nil || ends.Error() != nil {
					t.Fatal(err, ends.Error())
				}
				ends.Each(func(o kadm.ListedOffset) {
					if o.Offset != 5 {
						t.Errorf("%s partition %d ends at %d", name, o.Partition, o.Offset)
					}
				})
				if _, err := adm.DeleteRecords(within(t), kadm.Offsets{name: {3: {Topic: name, Partition: 3, At: 2}}}); err != nil {
					t.Error(err)
				}
				starts, err := adm.ListStartOffsets(within(t), name)
				if o, _ := starts.Lookup(name, 3); err != nil || o.Err != nil || o.Offset != 2 {
					t.Errorf("partition 3 begins at %d (%v, %v)", o.Offset, err, o.Err)
				}
			}
			groups, err := adm.DescribeGroups(within(t), group, "another")
			if err != nil || groups.Error() != nil || groups[group].State != "Empty" || groups["another"].State != "Dead" {
				t.Errorf("%+v %v %v", groups, err, groups.Error())
			}
			commit := kadm.Offsets{topic + "-3": {0: {Topic: topic + "-3", Partition: 0, At: 3, LeaderEpoch: -1}}}
			if err := adm.CommitAllOffsets(within(t), group, commit); err != nil {
				t.Error(err)
			}
			offsets, err := adm.FetchOffsets(within(t), group)
			if o, ok := offsets.Lookup(topic+"-3", 0); err != nil || !ok || o.At != 3 {
				t.Errorf("committed: %+v, %v", o, err)
			}
		}
		listed, err := kadm.NewClient(kafkaClient(t, nil, onlyAt(natAddr(nodes[0]))...)).ListGroups(within(t))
		if names := listed.Groups(); err != nil || !slices.Equal(names, []string{"g0", "g1", "g2"}) {
			t.Errorf("groups %v, %v", names, err)
		}
	})
}

// unnoticed bounds the pause of a client whose node handles a failover. A client that noticed it would wait 5 s for new
// metadata, and the proxy gives up after 5 s.
const unnoticed = 2 * time.Second

// A leader that dies is not noticed by clients of another node.
func TestProxy_deadLeaderIsNotNoticed(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		nodes := startProxies(t, 3)
		c := kafkaClient(t, nil, append(onlyAt(natAddr(nodes[0])), kgo.DefaultProduceTopic("t"), kgo.RecordPartitioner(kgo.ManualPartitioner()))...)
		var mu sync.Mutex
		last, worst, acked := time.Now(), time.Duration(0), 0
		send := func(from, to int) {
			for i := from; i < to; i++ {
				c.Produce(t.Context(), &kgo.Record{Partition: int32(i % 6), Value: fmt.Append(nil, i)}, func(_ *kgo.Record, err error) {
					mu.Lock()
					defer mu.Unlock()
					if err != nil {
						t.Errorf("record %d: %v", i, err)
					}
					worst, last = max(worst, time.Since(last)), time.Now()
					acked++
				})
				time.Sleep(time.Millisecond)
			}
		}
		send(0, 300)
		nodes[2].die()
		send(300, 1500)
		if err := c.Flush(within(t)); err != nil {
			t.Fatal(err)
		}
		if acked != 1500 || worst > unnoticed {
			t.Errorf("%d acknowledged, the longest time without an answer was %v", acked, worst)
		}
		t.Logf("the longest time without an answer was %v", worst)
		next := map[int32]int{}
		for _, r := range consume(t, nil, "t", 1500, onlyAt(natAddr(nodes[0]))...) {
			var i int
			_, _ = fmt.Sscan(string(r.Value), &i)
			if want := next[r.Partition]; i != want*6+int(r.Partition) {
				t.Fatalf("partition %d has record %d where %d should follow", r.Partition, i, want*6+int(r.Partition))
			}
			next[r.Partition]++
		}
	})
}

// Clients ask any node that they know for metadata and coordinators. All name the node that the client came to first, or
// the next one that dies could take the client along.
func TestProxy_allNodesNameTheOneOfTheClient(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		nodes := startProxies(t, 3)
		for _, home := range nodes {
			id := int32(home.Addrs().NodeID)
			c := kafkaClient(t, []*testNode{home}, kgo.ClientID(fmt.Sprint("client of ", id)))
			first, err := c.SeedBrokers()[0].Request(within(t), kmsg.NewPtrMetadataRequest())
			if err != nil {
				t.Fatal(err)
			}
			time.Sleep(time.Millisecond) // nodes compare for how long they know a client
			for _, node := range first.(*kmsg.MetadataResponse).Brokers {
				b := c.Broker(int(node.NodeID))
				resp, err := b.Request(within(t), kmsg.NewPtrMetadataRequest())
				if err != nil {
					t.Fatal(err)
				}
				if got := resp.(*kmsg.MetadataResponse).ControllerID; got != id {
					t.Errorf("node %d names %d, the client is at %d", node.NodeID, got, id)
				}
				find := kmsg.NewPtrFindCoordinatorRequest()
				find.CoordinatorKey, find.CoordinatorKeys = "g", []string{"g"}
				if resp, err = b.Request(within(t), find); err != nil {
					t.Fatal(err)
				}
				if got := resp.(*kmsg.FindCoordinatorResponse).Coordinators[0]; got.NodeID != id {
					t.Errorf("node %d names the coordinator %d (error %d), the client is at %d", node.NodeID, got.NodeID, got.ErrorCode, id)
				}
			}
		}
	})
}

// Some clients close their first connection before they open the next, perhaps to another node.
func TestProxy_clientThatComesBackIsSentToItsNode(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		nodes := startProxies(t, 3)
		home := nodes[0].Addrs().NodeID
		for _, node := range nodes[:2] {
			c := kafkaClient(t, []*testNode{node}, kgo.ClientID("guest"))
			resp, err := c.SeedBrokers()[0].Request(within(t), kmsg.NewPtrMetadataRequest())
			if err != nil {
				t.Fatal(err)
			}
			if got := resp.(*kmsg.MetadataResponse).ControllerID; got != int32(home) {
				t.Errorf("node %d names %d, the client was at %d before", node.Addrs().NodeID, got, home)
			}
			c.Close()
			time.Sleep(time.Millisecond) // nodes compare for how long they know a client
		}
	})
}

// A coordinator that dies is not noticed by the members of its groups at another node: no request of theirs fails.
func TestProxy_deadCoordinatorIsNotNoticed(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		nodes := startProxies(t, 3)
		c := kafkaClient(t, nil, onlyAt(natAddr(nodes[0]))...)
		group, victim := "", nodes[0]
		for i := 0; victim == nodes[0]; i++ {
			group = fmt.Sprint("g", i)
			id, err := nodes[0].serve.KafkaGroups().FindCoordinator(within(t), group)
			if err != nil {
				t.Fatal(err)
			}
			victim = nodes[slices.IndexFunc(nodes, func(n *testNode) bool { return n.Addrs().NodeID == id })]
		}
		commit := kmsg.NewPtrOffsetCommitRequest()
		commit.Group, commit.Generation = group, -1
		commit.Topics = []kmsg.OffsetCommitRequestTopic{{Topic: "t", Partitions: []kmsg.OffsetCommitRequestTopicPartition{kmsg.NewOffsetCommitRequestTopicPartition()}}}
		for i := range 200 {
			if i == 50 {
				go victim.die()
			}
			commit.Topics[0].Partitions[0].Offset = int64(i)
			began := time.Now()
			resp, err := c.SeedBrokers()[0].Request(within(t), commit)
			if err != nil {
				t.Fatal(err)
			}
			if code := resp.(*kmsg.OffsetCommitResponse).Topics[0].Partitions[0].ErrorCode; code != 0 || time.Since(began) > unnoticed {
				t.Fatalf("commit %d was answered with %v after %v", i, kerr.ErrorForCode(code), time.Since(began))
			}
		}
	})
}
