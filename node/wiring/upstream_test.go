package wiring

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"edged/record"
	"edged/test/kit/testrun"
	"edged/transport/wire"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// startUpstream starts a cluster with the topic "near" and an upstream cluster with the topic "far". setting, which is
// upstream or upstream.from, connects the topics.
func startUpstream(t *testing.T, size int, partitions int32, setting string) (near []*testNode, far *testNode) {
	t.Helper()
	far = startCluster(t, 1)[0]
	near = startClusterWith(t, size, func(c *Config, _ *Options) { c.Upstream = far.Addrs().Kafka })
	for n, req := range map[*testNode]wire.CreateTopicRequest{
		far:     {Name: "far", Partitions: partitions},
		near[0]: {Name: "near", Partitions: partitions, Configs: map[string]string{setting: "far"}},
	} {
		if _, err := n.Broker().CreateTopic(t.Context(), req); err != nil {
			t.Fatal(err)
		}
	}
	awaitMetadata(t, near)
	return near, far
}

// Everything about a record arrives: also what is null, empty or repeated.
func TestUpstream_recordsStayAsTheyAre(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		near, far := startUpstream(t, 1, 1, "upstream")
		sent := []*kgo.Record{
			{Key: []byte("k"), Value: []byte("v"), Timestamp: time.UnixMilli(1_000_000_000_000), Headers: []kgo.RecordHeader{{Key: "a", Value: []byte("1")}, {Key: "a", Value: []byte{}}, {Key: "", Value: nil}}},
			{Key: nil, Value: nil, Timestamp: time.UnixMilli(2_000_000_000_000)},
			{Key: []byte{}, Value: []byte{}, Timestamp: time.UnixMilli(40_000_000_000)},
		}
		client := kafkaClient(t, near, kgo.DefaultProduceTopic("near"))
		if err := client.ProduceSync(within(t), sent...).FirstErr(); err != nil {
			t.Fatal(err)
		}
		for i, r := range consume(t, []*testNode{far}, "far", len(sent)) {
			text := func(r *kgo.Record) string {
				return fmt.Sprintf("%#v %#v %v %#v", r.Key, r.Value, r.Timestamp.UnixMilli(), r.Headers)
			}
			if text(r) != text(sent[i]) {
				t.Errorf("%s became %s", text(sent[i]), text(r))
			}
		}
	})
}

// What is written upstream comes, and goes on coming.
func TestUpstream_from(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		near, far := startUpstream(t, 1, 1, "upstream.from")
		client := kafkaClient(t, []*testNode{far}, kgo.DefaultProduceTopic("far"))
		for i := range 3 {
			if err := client.ProduceSync(within(t), kgo.KeySliceRecord([]byte("valve"), []byte(strconv.Itoa(i)))).FirstErr(); err != nil {
				t.Fatal(err)
			}
			if got := consume(t, near, "near", i+1)[i]; string(got.Key) != "valve" || string(got.Value) != strconv.Itoa(i) {
				t.Errorf("record %d is %s=%s", i, got.Key, got.Value)
			}
		}
	})
}

// Leaders die while they forward, and records arrive once and in order.
func TestUpstream_onceAndInOrderWhileLeadersDie(t *testing.T) {
	t.Parallel()
	testrun.SkipIn(t, testrun.Quick|testrun.Raced, "nodes are started again and again")
	for _, setting := range []string{"upstream", "upstream.from"} {
		t.Run(setting, func(t *testing.T) { forwardWhileLeadersDie(t, setting) }) // real time: records must be in flight
	}
}

func forwardWhileLeadersDie(t *testing.T, setting string) {
	const partitions, each, deaths = 3, 2000, 4
	near, far := startUpstream(t, 3, partitions, setting)
	from, fromTopic, to, toTopic := near, "near", []*testNode{far}, "far"
	if setting == "upstream.from" {
		from, fromTopic, to, toTopic = to, toTopic, from, fromTopic
	}
	client := kafkaClient(t, from, kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.DefaultProduceTopic(fromTopic), kgo.ProducerLinger(0), kgo.MaxBufferedRecords(50))
	go func() {
		for i := range each {
			for p := range int32(partitions) {
				client.Produce(t.Context(), &kgo.Record{Partition: p, Value: []byte(strconv.Itoa(i))}, func(_ *kgo.Record, err error) {
					if err != nil && t.Context().Err() == nil {
						t.Error(err)
					}
				})
			}
		}
	}()
	reader := kafkaClient(t, to, kgo.ConsumeTopics(toTopic))
	got := make([][]int, partitions)
	count := 0
	for killed := 0; count < partitions*each; {
		for _, r := range reader.PollFetches(within(t)).Records() {
			n, err := strconv.Atoi(string(r.Value))
			if err != nil {
				t.Fatal(err)
			}
			got[r.Partition] = append(got[r.Partition], n)
			count++
		}
		if t.Context().Err() != nil || t.Failed() {
			t.Fatalf("%d records arrived", count)
		}
		if killed < deaths && count > (killed+1)*partitions*each/(deaths+1) {
			killed++
			at, _, err := near[0].view.Locate("near", 0)
			if err != nil {
				t.Fatal(err)
			}
			leader, _ := near[0].view.Leader(at.Partition.Group)
			i := slices.IndexFunc(near, func(n *testNode) bool { return n.ident.Get().Node == leader })
			if i < 0 {
				continue
			}
			dir := dirOf(near[i])
			near[i].die()
			near[i].stop()
			join := near[(i+1)%3].Addrs().Gossip
			near[i] = startNodeWith(t, dir, func(c *Config, _ *Options) { c.Upstream = far.Addrs().Kafka }, 3, join)
			await(t, "the node is back", func() bool { return near[i].unready() == nil })
			for _, c := range []*kgo.Client{client, reader} { // or it knows no address any more: each start has another
				if _, err := kmsg.NewPtrMetadataRequest().RequestWith(within(t), c); err != nil {
					t.Fatal(err)
				}
			}
		}
	}
	for p, values := range got {
		for i, v := range values {
			if v != i {
				t.Fatalf("partition %d has %d at place %d: %v", p, v, i, values[max(i-3, 0):min(i+4, len(values))])
			}
		}
	}
}

// While the link is away nothing is deleted by age that has not left. When it is back, the first record arrives within
// five seconds, and then retention goes on.
func TestUpstream_linkAway(t *testing.T) {
	t.Parallel()
	testrun.SkipIn(t, testrun.Quick|testrun.Raced, "it waits for the deletion of old records")
	far := startCluster(t, 1)[0]
	var back atomic.Bool
	near := startClusterWith(t, 1, func(c *Config, o *Options) {
		c.Upstream = far.Addrs().Kafka
		dial := o.Dial
		o.Dial = func(ctx context.Context, addr string) (net.Conn, error) {
			if addr == c.Upstream && !back.Load() {
				return nil, errors.New("no route to host")
			}
			return dial(ctx, addr)
		}
	})[0]
	old := map[string]string{"retention.ms": "1000"}
	for _, req := range []wire.CreateTopicRequest{{Name: "stays", Configs: map[string]string{"retention.ms": "1000", "upstream": "t"}}, {Name: "goes", Configs: old}} {
		if _, err := near.Broker().CreateTopic(t.Context(), req); err != nil {
			t.Fatal(err)
		}
		client := kafkaClient(t, []*testNode{near}, kgo.DefaultProduceTopic(req.Name))
		for i := range 100 {
			if err := client.ProduceSync(within(t), &kgo.Record{Value: []byte(strconv.Itoa(i)), Timestamp: time.Now().Add(-time.Hour)}).FirstErr(); err != nil {
				t.Fatal(err)
			}
		}
	}
	start := func(topic string) record.Offset {
		_, part, err := near.view.Locate(topic, 0)
		if err != nil {
			t.Fatal(err)
		}
		return part.LogStart()
	}
	await(t, "old records are deleted", func() bool { return start("goes") > 0 })
	if at := start("stays"); at != 0 {
		t.Errorf("records before offset %d were deleted and have not left", at)
	}
	back.Store(true)
	began := time.Now()
	got := consume(t, []*testNode{far}, "t", 100)
	if took := time.Since(began); took > 5*time.Second {
		t.Errorf("the records arrived after %v", took)
	}
	for i, r := range got {
		if string(r.Value) != strconv.Itoa(i) {
			t.Fatalf("record %d is %s", i, r.Value)
		}
	}
	await(t, "what has left is deleted", func() bool { return start("stays") > 0 })
}

// A compacted topic is compacted while the link is away. Then the newest record of each key arrives, also where it is a
// deletion that would be forgotten by now, and what edgectl upstream counts is what arrives.
func TestUpstream_compactedWhileTheLinkIsAway(t *testing.T) {
	testrun.SkipIn(t, testrun.Quick, "its nodes wait in real time")
	t.Parallel()
	far := startCluster(t, 1)[0]
	var mu sync.Mutex
	var away bool
	var links []net.Conn
	near := startClusterWith(t, 1, func(c *Config, o *Options) {
		smallTables(c, o)
		c.Upstream = far.Addrs().Kafka
		dial := o.Dial
		o.Dial = func(ctx context.Context, addr string) (net.Conn, error) {
			mu.Lock()
			defer mu.Unlock()
			if addr == c.Upstream && away {
				return nil, errors.New("no route to host")
			}
			link, err := dial(ctx, addr)
			if err == nil {
				links = append(links, link)
			}
			return link, err
		}
	})
	s := makeStates(t, near[0], map[string]string{"upstream": "t", "delete.retention.ms": "0", "min.cleanable.dirty.ratio": "0.1"})
	s.write(near, 200, 50)
	got := map[string]string{}
	take := func(from, until int) {
		t.Helper()
		for _, r := range consume(t, []*testNode{far}, "t", until)[from:] {
			if got[string(r.Key)] = string(r.Value); r.Value == nil {
				delete(got, string(r.Key))
			}
		}
	}
	take(0, 200)
	if _, there := got["device-3"]; !there {
		t.Fatal("device-3 has no state")
	}
	arrived := func() record.Offset {
		return near[0].uplink.Arrived(near[0].view.Picture().Topic("states"), 0)
	}
	await(t, "it is kept that they have arrived", func() bool { return arrived() == 200 })
	mu.Lock()
	away = true
	for _, link := range links {
		_ = link.Close()
	}
	mu.Unlock()
	s.write(near, 2955, 50) // the last state of device-3 is its deletion
	for range 3 {
		s.write(near, 600, 5000)
		s.compacted(near, record.Offset(s.count)-700) // the last batch stays
	}
	at, err := near[0].Broker().Offsets(within(t), wire.OffsetsRequest{Topic: "states", At: wire.AtEnd, From: arrived()})
	if err != nil || at.Records < 1500 || at.Records > 2200 {
		t.Errorf("%d records wait to go upstream: %v", at.Records, err)
	}
	mu.Lock()
	away = false
	mu.Unlock()
	take(200, 200+int(at.Records)*9/10)
	await(t, "all have arrived", func() bool { return arrived() == record.Offset(s.count) })
	clear(got)
	end, err := far.Broker().Offsets(within(t), wire.OffsetsRequest{Topic: "t", At: wire.AtEnd})
	if err != nil {
		t.Fatal(err)
	}
	take(0, int(end.HighWatermark))
	if !maps.Equal(got, s.newest) {
		t.Errorf("%d states have arrived, %d are there, or they differ", len(got), len(s.newest))
	}
	if came := int64(end.HighWatermark) - 200; came < at.Records*9/10 || came > at.Records*11/10 {
		t.Errorf("%d records were said to wait, and %d have arrived", at.Records, came)
	}
}

// With upstream.full=refuse a full disk costs no record that has not gone upstream.
func TestUpstream_fullDiskKeepsWhatHasNotLeft(t *testing.T) {
	t.Parallel()
	virtualOnFiles(t, func(t *testing.T) {
		filled := new(atomic.Bool)
		n := startClusterWith(t, 1, func(c *Config, o *Options) {
			c.RetentionPercent, o.FS, o.MemTable = 80, smallFS{vfs.Default, 2 << 20, filled}, 64<<10
		})
		produceNoise(t, n, 300)
		for _, full := range []string{"refuse", "drop"} {
			if err := n[0].Broker().AlterTopic(t.Context(), wire.AlterTopicRequest{Name: "t", Set: map[string]string{"upstream": "t", "upstream.full": full}}); err != nil {
				t.Fatal(err)
			}
			filled.Store(true)
			for range 20 {
				n[0].retention.TrimOldest(int64(n[0].cfg.RetentionPercent))
			}
			gone := func() (sum record.Offset) { // of all partitions
				for p := range int32(6) {
					_, part, err := n[0].view.Locate("t", p)
					if err != nil {
						t.Fatal(err)
					}
					sum += part.LogStart()
				}
				return sum
			}
			if full == "drop" {
				await(t, "the oldest go", func() bool { n[0].retention.TrimOldest(int64(n[0].cfg.RetentionPercent)); return gone() > 0 })
			} else if lost := gone(); lost != 0 {
				t.Errorf("%d records are gone", lost)
			}
		}
	})
}

// A topic that is created again at once has the name and the settings of the old one, and its first record arrives.
func TestUpstream_topicIsCreatedAgain(t *testing.T) {
	t.Parallel()
	testrun.SkipIn(t, testrun.Quick|testrun.Raced, "takes seconds")
	virtual(t, func(t *testing.T) {
		near, far := startUpstream(t, 1, 1, "upstream")
		for i := range 3 {
			client := kafkaClient(t, near, kgo.DefaultProduceTopic("near"))
			if err := client.ProduceSync(within(t), kgo.StringRecord(strconv.Itoa(i))).FirstErr(); err != nil {
				t.Fatal(err)
			}
			if got := consume(t, []*testNode{far}, "far", i+1)[i]; string(got.Value) != strconv.Itoa(i) {
				t.Fatalf("record %d is %s", i, got.Value)
			}
			if err := near[0].Broker().DeleteTopic(t.Context(), wire.DeleteTopicRequest{Name: "near"}); err != nil {
				t.Fatal(err)
			}
			if _, err := near[0].Broker().CreateTopic(t.Context(), wire.CreateTopicRequest{Name: "near", Partitions: 1, Configs: map[string]string{"upstream": "far"}}); err != nil {
				t.Fatal(err)
			}
		}
	})
}
