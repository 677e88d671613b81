package wiring

import (
	"slices"
	"strconv"
	"sync"
	"testing"

	"edged/node/config"
	"edged/record"
	"edged/test/kit/testrun"
	"edged/transport/wire"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"
)

// fetcher returns a function that fetches partition 0 of topic t from one node, over one connection.
func fetcher(t *testing.T, n *testNode) func(from int64, waitMs int32) kmsg.FetchResponseTopicPartition {
	t.Helper()
	c := kafkaClient(t, []*testNode{n}, kgo.MaxVersions(kversion.V2_8_0()))
	return func(from int64, waitMs int32) kmsg.FetchResponseTopicPartition {
		req, p := kmsg.NewPtrFetchRequest(), kmsg.NewFetchRequestTopicPartition()
		p.FetchOffset, p.PartitionMaxBytes = from, 1<<20
		req.MinBytes, req.MaxWaitMillis = 1, waitMs
		req.Topics = []kmsg.FetchRequestTopic{{Topic: "t", Partitions: []kmsg.FetchRequestTopicPartition{p}}}
		resp, err := c.SeedBrokers()[0].Request(within(t), req)
		if err != nil {
			t.Error(err)
			return kmsg.FetchResponseTopicPartition{ErrorCode: kerr.NetworkException.Code}
		}
		return resp.(*kmsg.FetchResponse).Topics[0].Partitions[0]
	}
}

// followerOf returns the place of a node that does not lead partition 0 of topic t.
func followerOf(nodes []*testNode) int {
	return slices.IndexFunc(nodes, func(n *testNode) bool { return n.serve.Kafka().Leads("t", 0) != nil })
}

func TestProxy_fetchFindsWhatWasAcknowledged(t *testing.T) {
	testrun.SkipIn(t, testrun.Quick, "its nodes wait in real time")
	t.Parallel()
	nodes := startProxies(t, 3)
	for _, n := range nodes {
		fetch := fetcher(t, n)
		for range 5 {
			appendAt(t, nodes, 1000)
			end := fetch(0, 0).HighWatermark
			appendAt(t, nodes, 1000)
			if got := fetch(end, 0); got.ErrorCode != 0 || got.HighWatermark != end+1 || len(got.RecordBatches) == 0 {
				t.Fatalf("offset %d: code %d, high watermark %d, %d bytes", end, got.ErrorCode, got.HighWatermark, len(got.RecordBatches))
			}
		}
		if got := fetch(1000, 0); got.ErrorCode != kerr.OffsetOutOfRange.Code || got.LogStartOffset != 0 || got.HighWatermark < 10 {
			t.Errorf("an offset that does not exist: %+v", got)
		}
	}
}

func TestProxy_nodeWithAStalledDiskReadsFromTheLeader(t *testing.T) {
	testrun.SkipIn(t, testrun.Quick, "its nodes wait in real time")
	t.Parallel()
	var holds []*sync.RWMutex
	nodes := startProxiesWith(t, 3, func(_ *Config, o *Options) {
		holds = append(holds, new(sync.RWMutex))
		o.FS = heldFS{vfs.NewMem(), holds[len(holds)-1]}
	})
	appendAt(t, nodes, 1000)
	i := followerOf(nodes)
	fetch := fetcher(t, nodes[i])
	fetch(0, 0)
	holds[i].Lock()
	defer holds[i].Unlock()
	waited := make(chan kmsg.FetchResponseTopicPartition)
	go func() { waited <- fetch(1, 10_000) }()
	appendAt(t, slices.Delete(slices.Clone(nodes), i, i+1), 1000)
	if got := <-waited; got.ErrorCode != 0 || len(got.RecordBatches) == 0 {
		t.Errorf("code %d, %d bytes", got.ErrorCode, len(got.RecordBatches))
	}
}

func TestProxy_servesWhileItsReplicaLeavesAndReturns(t *testing.T) {
	testrun.SkipIn(t, testrun.Quick|testrun.Raced, "moves take seconds")
	t.Parallel()
	virtual(t, func(t *testing.T) {
		nodes := startProxies(t, 3)
		var fetches []func(int64, int32) kmsg.FetchResponseTopicPartition
		for _, n := range nodes {
			appendAt(t, nodes, 1000)
			fetches = append(fetches, fetcher(t, n))
		}
		for _, want := range []int{1, 3} {
			set := map[string]string{"replication": strconv.Itoa(want)}
			if err := nodes[0].Broker().AlterTopic(within(t), wire.AlterTopicRequest{Name: "t", Set: set}); err != nil {
				t.Fatal(err)
			}
			await(t, "the replicas have moved, and all nodes serve", func() bool {
				held, served := 0, 0
				for i, n := range nodes {
					if _, part, _ := n.view.Locate("t", 0); part != nil && part.Readable() == 3 {
						held++
					}
					got := fetches[i](2, 0)
					if got.ErrorCode == kerr.OffsetOutOfRange.Code || (got.ErrorCode == 0 && got.HighWatermark != 3) {
						t.Fatalf("node %d: %+v", i, got)
					}
					if len(got.RecordBatches) > 0 {
						served++
					}
				}
				return held == want && served == len(nodes)
			})
		}
	})
}

// To the node that is left, the death of the two others looks like a cut.
func TestProxy_nodeThatIsCutOffSendsItsClientsAway(t *testing.T) {
	testrun.SkipIn(t, testrun.Quick|testrun.Raced, "it waits for timeouts")
	t.Parallel()
	virtual(t, func(t *testing.T) {
		nodes := startClusterWith(t, 3, func(c *Config, _ *Options) { c.KafkaProxy = config.ProxyOn })
		appendAt(t, nodes, 1000)
		i := followerOf(nodes)
		left, fetch := nodes[i], fetcher(t, nodes[i])
		fetch(0, 0)
		waited := make(chan kmsg.FetchResponseTopicPartition)
		go func() { waited <- fetch(1, 15_000) }()
		for _, n := range slices.Delete(slices.Clone(nodes), i, i+1) {
			n.die()
		}
		if got := <-waited; got.ErrorCode != kerr.NotLeaderForPartition.Code {
			t.Errorf("the fetch that waited: %+v", got)
		}
		await(t, "another node is named as leader and coordinator", func() bool {
			find := kmsg.NewPtrFindCoordinatorRequest()
			find.Version, find.CoordinatorKeys = 4, []string{"g"}
			ask := kmsg.NewPtrMetadataRequest()
			ask.Version = 9
			coordinator, meta := raw[*kmsg.FindCoordinatorResponse](t, left, find).Coordinators[0].NodeID, raw[*kmsg.MetadataResponse](t, left, ask)
			other := func(id int32) bool {
				return record.NodeID(id) != left.view.Self() && slices.ContainsFunc(meta.Brokers, func(b kmsg.MetadataResponseBroker) bool { return b.NodeID == id })
			}
			return other(coordinator) && other(meta.Topics[0].Partitions[0].Leader)
		})
	})
}
