package wiring

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"edged/client"
	"edged/internal/coordinator/consumergroup"
	"edged/record"
	"edged/test/kit/testrun"
	"edged/transport/wire"
)

const lagMetric = "edged_consumer_group_lag_records"

// scraped returns the values of a metric on all nodes, one for each series.
func scraped(t *testing.T, nodes []*testNode, name string) (values []int64) {
	t.Helper()
	for _, n := range nodes {
		families, err := n.allMetrics().Gather()
		noErrors(t, err)
		for _, f := range families {
			for _, m := range f.GetMetric() {
				if f.GetName() == name {
					values = append(values, int64(m.GetGauge().GetValue()))
				}
			}
		}
	}
	return values
}

func scrapedSum(t *testing.T, nodes []*testNode, name string) (sum int64) {
	t.Helper()
	for _, v := range scraped(t, nodes, name) {
		sum += v
	}
	return sum
}

func awaitLags(t *testing.T, nodes []*testNode, want ...int64) {
	t.Helper()
	await(t, fmt.Sprint("the lags ", want), func() bool { return slices.Equal(scraped(t, nodes, lagMetric), want) })
}

func awaitSize(t *testing.T, admin client.Admin, what string, ok func(wire.TopicSize) bool) (size wire.TopicSize) {
	t.Helper()
	await(t, what, func() bool {
		sizes, err := admin.TopicSizes(within(t), []string{"t", "t", "nowhere"})
		if err != nil || len(sizes) != 1 {
			return false
		}
		size = sizes[0]
		return ok(size)
	})
	return size
}

func TestSizes_countOnceInAClusterAndAreUnknownWithoutALeadersAnswer(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		nodes := startCluster(t, 3)
		c := native(t, client.Config{Nodes: []string{nodes[0].Addrs().Native}})
		admin, producer := c.Admin(), c.NewProducer(client.ProducerConfig{})
		awaitSize(t, admin, "no records", func(s wire.TopicSize) bool { return s.Oldest == 0 && s.Bytes >= 0 })
		began := time.Now().UnixMilli()
		_, err := producer.ProduceSync(within(t), client.Record{Topic: "t", Value: make([]byte, 50_000)})
		noErrors(t, err)
		first := time.Now().UnixMilli()
		produce(t, newProducer(t, nodes), 0, 12)
		size := awaitSize(t, admin, "records", func(s wire.TopicSize) bool { return s.Oldest > 0 && s.Bytes > 0 })
		if size.Oldest < began || size.Oldest > first || size.Bytes >= 100_000 {
			t.Errorf("%+v, want one copy of a record from between %d and %d", size, began, first)
		}
		await(t, "the same size in the metrics", func() bool {
			now := awaitSize(t, admin, "a size", func(s wire.TopicSize) bool { return s.Bytes > 0 })
			return scrapedSum(t, nodes, "edged_topic_bytes") == now.Bytes
		})

		starts := map[record.TopicPartition]record.Offset{}
		for p := range int32(6) {
			starts[record.TopicPartition{Topic: "t", Partition: p}] = 0
		}
		noErrors(t, admin.CommitGroup(within(t), "g", starts))
		noErrors(t, admin.CommitGroup(within(t), "h", starts))
		checkpoint := []wire.TopicOffsets{{Topic: "t", Partitions: []wire.PartitionOffset{{Epoch: record.NoEpoch}}}}
		await(t, "a checkpoint of upstream", func() bool {
			return slices.ContainsFunc(nodes, func(n *testNode) bool {
				return n.serve.NativeGroups().CommitGroup(within(t), wire.CommitGroupRequest{Group: consumergroup.UpstreamGroup, Offsets: checkpoint}) == nil
			})
		})
		awaitLags(t, nodes, 13, 13)
		noErrors(t, admin.DeleteGroup(within(t), "h"))
		awaitLags(t, nodes, 13)

		// A leader stays connected and does not answer, as with a stalled disk.
		leader, _ := nodes[0].view.Leader(nodes[0].view.Picture().Topic("t").Partitions[0].Group)
		lock := nodeByID(nodes, leader).sizes.DiskLock
		lock <- struct{}{}
		awaitSize(t, admin, "unknown figures", func(s wire.TopicSize) bool { return s.Bytes == -1 && s.Oldest == -1 })
		await(t, "an unknown lag", func() bool { return scrapedSum(t, nodes, "edged_consumer_group_unknown_lags") == 1 })
		<-lock

		noErrors(t, admin.DeleteTopic(within(t), "t"))
		awaitLags(t, nodes)
		await(t, "no size of t", func() bool {
			return !slices.ContainsFunc(nodes, func(n *testNode) bool { _, ok := metricsDeps{n.Node}.TopicBytes()["t"]; return ok })
		})
	})
}

func TestSizes_areUnknownWhileANodeIsAwayAndTheGapOfARecoveryIsNoLag(t *testing.T) {
	testrun.SkipIn(t, testrun.Quick|testrun.Raced, "starts many nodes")
	t.Parallel()
	virtual(t, func(t *testing.T) {
		nodes := startCluster(t, 3)
		produce(t, newProducer(t, nodes), 0, 12)
		readInGroup(t, nodes, 12)
		awaitSettled(t, nodes)
		admin := native(t, client.Config{Nodes: []string{nodes[0].Addrs().Native}}).Admin()
		before := awaitSize(t, admin, "records", func(s wire.TopicSize) bool { return s.Oldest > 0 })
		lose(t, nodes[1:], nodes[:1])
		awaitSize(t, admin, "unknown figures", func(s wire.TopicSize) bool { return s.Bytes == -1 && s.Oldest == -1 })
		awaitLags(t, nodes[:1])
		recoverOn(t, nodes[0])
		produce(t, newProducer(t, nodes[:1]), 12, 6)
		awaitLags(t, nodes[:1], 6)
		awaitSize(t, admin, "the same oldest record", func(s wire.TopicSize) bool { return s.Oldest == before.Oldest })
	})
}

func TestSizes_followTheLogStartTheBoundAndTheRights(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		n := startRuled(t, nil)
		ann := n.native("ann")
		admin, producer := ann.Admin(), ann.NewProducer(client.ProducerConfig{})
		n.must(errorOf(admin.CreateTopic(within(t), wire.CreateTopicRequest{Name: "t", Partitions: 1})))
		old := time.Now().Add(-48 * time.Hour)
		for i := range 2 {
			n.must(errorOf(producer.ProduceSync(within(t), client.Record{Topic: "t", Timestamp: old.UnixMilli() + int64(i)})))
		}
		awaitSize(t, admin, "the first record", func(s wire.TopicSize) bool { return s.Oldest == old.UnixMilli() })
		n.must(admin.CommitGroup(within(t), "g", map[record.TopicPartition]record.Offset{{Topic: "t"}: 0, {Topic: "weather"}: 0}))
		awaitLags(t, []*testNode{n.testNode}, 2, 1)
		onlyT := func(_, topic string) bool { return topic == "t" }
		if lags := (metricsDeps{n.Node}).Lags(onlyT); len(lags) != 1 || lags[0].Topic != "t" {
			t.Errorf("with a bound that keeps only t: %+v", lags)
		}
		n.must(errorOf(n.serve.Kafka().DeleteRecords(within(t), "t", 0, 1)))
		awaitSize(t, admin, "the second record", func(s wire.TopicSize) bool { return s.Oldest == old.UnixMilli()+1 })
		n.must(errorOf(n.serve.Kafka().DeleteRecords(within(t), "t", 0, 2)))
		awaitSize(t, admin, "no record", func(s wire.TopicSize) bool { return s.Oldest == 0 })
		awaitLags(t, []*testNode{n.testNode}, 0, 1)

		n.user("bob", "allow read topic weather")
		sizes, err := n.native("bob").Admin().TopicSizes(within(t), []string{"t", "weather"})
		if err != nil || len(sizes) != 1 || sizes[0].ID != n.view.Picture().Topic("weather").ID.String() {
			t.Errorf("bob sees %+v, %v", sizes, err)
		}
		for _, header := range [][]string{nil, {"Authorization", "Bearer bob:secret"}} {
			if status, _, body := ask(t, n.testNode, "GET", "/metrics", "", header...); status == 200 || strings.Contains(body, "weather") {
				t.Errorf("/metrics with %q: %d, %.200s", header, status, body)
			}
		}
	})
}

func TestSizes_pageHasThemAndHidesTheClustersOwnTopics(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		n := startClusterWith(t, 1, func(c *Config, _ *Options) { c.MQTTAddr = "127.0.0.1:0" })[0]
		subscribed(t, n, "sensor", true)
		await(t, "the topic of MQTT", func() bool { return n.view.Picture().Topic("__mqtt") != nil })
		await(t, "the figures of t alone", func() bool {
			_, _, body := ask(t, n, "GET", "/api/cluster", "")
			return strings.Contains(body, `"oldest":0,"retention_ms":604800000}`) && !strings.Contains(body, `"name":"__mqtt"`)
		})
	})
}
