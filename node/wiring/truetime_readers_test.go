package wiring

import (
	"context"
	"errors"
	"net"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"edged/client"
	"edged/internal/progress"
	"edged/record"
	"edged/transport/kafka"
	"edged/transport/wire"

	"github.com/twmb/franz-go/pkg/kgo"
)

// rebootBehind starts a node with a right clock, creates its topic mqtt, and boots it again three days behind.
func rebootBehind(
	t *testing.T, settings map[string]string, change func(*Config, *Options),
) (*clocklessBoard, *testNode) {
	t.Helper()
	dir := t.TempDir()
	start := func(b *clocklessBoard) *testNode {
		n := startNodeWith(t, dir, func(c *Config, o *Options) {
			b.options(c, o)
			change(c, o)
		}, 1)
		awaitSettled(t, []*testNode{n})
		return n
	}
	b := bootBehind(0)
	b.set()
	n := start(b)
	noErrors(t, errorOf(n.Broker().CreateTopic(within(t), wire.CreateTopicRequest{
		Name: "mqtt", Partitions: 1, Configs: settings,
	})))
	n.stop()
	b = bootBehind(72 * time.Hour)
	return b, start(b)
}

// startCloud starts an upstream cluster with the topic far.
func startCloud(t *testing.T) *testNode {
	t.Helper()
	far := startCluster(t, 1)[0]
	noErrors(t, errorOf(far.Broker().CreateTopic(within(t), wire.CreateTopicRequest{Name: "far", Partitions: 1})))
	return far
}

var goesUpstream = map[string]string{"upstream": "far"}

// linkedWhile gives a node an upstream cluster, which it reaches only while isUp is true.
func linkedWhile(isUp *atomic.Bool, far *testNode) func(*Config, *Options) {
	return func(c *Config, o *Options) {
		c.Upstream = far.Addrs().Kafka
		dial := o.Dial
		o.Dial = func(ctx context.Context, addr string) (net.Conn, error) {
			if addr == c.Upstream && !isUp.Load() {
				return nil, errors.New("no route to host")
			}
			return dial(ctx, addr)
		}
	}
}

// isTrueTime reports whether a timestamp is near the time that reportTime has put into a value.
func isTrueTime(timestamp int64, value []byte) bool {
	ms, err := strconv.ParseInt(string(value), 10, 64)
	return err == nil && isNear(timestamp, ms)
}

func expectTrueTimes(t *testing.T, reader string, records []*kgo.Record) {
	t.Helper()
	for _, r := range records {
		if !isTrueTime(r.Timestamp.UnixMilli(), r.Value) {
			t.Errorf("%s gets the reading of %s with the time %d", reader, r.Value, r.Timestamp.UnixMilli())
		}
	}
}

func expectRecordCount(t *testing.T, n *testNode, topic string, want int) {
	t.Helper()
	if got := len(readAll(t, n, topic)); got != want {
		t.Errorf("topic %s has %d records, want %d", topic, got, want)
	}
}

func expectEventCount(t *testing.T, n *testNode, text string, want int) {
	t.Helper()
	events, _ := n.board.Events.After(0)
	got := 0
	for _, e := range events {
		if strings.Contains(e.Text, text) {
			got++
		}
	}
	if got != want {
		t.Errorf("%d events say %q, want %d: %+v", got, text, want, events)
	}
}

func TestTrueTime_reachesKafkaAndGoConsumersAlsoRightAfterAStart(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		b, n := rebootBehind(t, nil, func(*Config, *Options) {})
		reportTime(t, n, "meter", 1, 2)
		b.set()
		committed := kgo.FetchIsolationLevel(kgo.ReadCommitted())
		expectTrueTimes(t, "read_committed", consume(t, []*testNode{n}, "mqtt", 2, committed))
		records := consume(t, []*testNode{n}, "mqtt", 2)
		expectTrueTimes(t, "a Kafka consumer", records)
		latest, err := n.serve.Kafka().Offset(within(t), kafka.OffsetRequest{
			Topic: "mqtt", Epoch: record.NoEpoch, At: kafka.AtMaxTimestamp,
		})
		if err != nil || latest.Offset != 1 || !isTrueTime(latest.Timestamp, records[1].Value) {
			t.Errorf("the greatest timestamp is %+v, %v", latest, err)
		}
		co, err := n.ports.router.NewConsumer(client.ConsumerConfig{Partitions: []client.Start{{Topic: "mqtt"}}})
		noErrors(t, err)
		got, err := co.Poll(within(t))
		if err != nil || !isTrueTime(got[0].Timestamp, got[0].Value) {
			t.Errorf("a Go consumer gets %+v, %v", got, err)
		}
		noErrors(t, co.Close())
		fetched, err := n.ports.router.Fetch(within(t), record.TopicPartition{Topic: "mqtt"}, 0, 1, 0)
		noErrors(t, err)
		if first := record.Batch(fetched.Batches); !isTrueTime(first.MaxTimestamp(), records[0].Value) {
			t.Errorf("Fetch gets the time %d for the reading of %s", first.MaxTimestamp(), records[0].Value)
		}

		n.stop()
		n = startNodeWith(t, n.cfg.DataDir, b.options, 1)
		expectTrueTimes(t, "the first consumer after a start", consume(t, []*testNode{n}, "mqtt", 2))
	})
}

// One node leads the partition, one reads its own replica, and one has to ask the leader.
func TestTrueTime_reachesAKafkaConsumerThroughEachProxy(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		b := bootIn1970()
		nodes := startClusterWith(t, 3, func(c *Config, o *Options) {
			b.options(c, o)
			c.KafkaProxy = "on"
		})
		noErrors(t, errorOf(nodes[0].ports.router.Admin().CreateTopic(within(t), wire.CreateTopicRequest{
			Name: "mqtt", Partitions: 1, Replication: 2,
		})))
		awaitSettled(t, nodes)
		reportTime(t, nodes[0], "meter", 1, 2)
		b.set()
		for _, n := range nodes {
			for _, isolation := range []kgo.IsolationLevel{kgo.ReadUncommitted(), kgo.ReadCommitted()} {
				records := consume(t, []*testNode{n}, "mqtt", 2, kgo.FetchIsolationLevel(isolation))
				expectTrueTimes(t, "a consumer at "+n.cfg.NodeName, records)
			}
		}
	})
}

func TestUpstream_waitsForTheClockAndSaysSo(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		far := startCloud(t)
		var isUp atomic.Bool
		b, n := rebootBehind(t, goesUpstream, linkedWhile(&isUp, far))
		reportTime(t, n, "meter", 1, 6) // The five minutes have not begun.
		isUp.Store(true)
		reportTime(t, n, "meter", 1, 4)
		expectRecordCount(t, far, "far", 0)
		expectEventCount(t, n, "for the clock to be set", 1)
		if status := n.uplink.Forwarder().Status(); !strings.Contains(status[0].Problem, "clock") {
			t.Errorf("the status is %+v", status)
		}
		b.set()
		expectTrueTimes(t, "the upstream cluster", consume(t, []*testNode{far}, "far", 10))
		expectRecordCount(t, far, "far", 10)
	})
}

func TestUpstream_sendsABacklogWithItsTrueTimesRightAfterAStart(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		far := startCloud(t)
		b, n := rebootBehind(t, goesUpstream, linkedWhile(new(atomic.Bool), far))
		reportTime(t, n, "meter", 1, 2)
		b.set()
		n.stop()
		n = startNodeWith(t, n.cfg.DataDir, func(c *Config, o *Options) {
			b.options(c, o)
			c.Upstream = far.Addrs().Kafka
		}, 1)
		expectTrueTimes(t, "the upstream cluster", consume(t, []*testNode{far}, "far", 2))
		expectEventCount(t, n, "for the clock to be set", 0)
	})
}

func TestUpstream_waitsAtMostFiveMinutesForTheClock(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		far := startCloud(t)
		_, n := rebootBehind(t, goesUpstream, func(c *Config, _ *Options) { c.Upstream = far.Addrs().Kafka })
		reportTime(t, n, "meter", 1, 4)
		expectRecordCount(t, far, "far", 0)
		progress.Sleep(t.Context(), time.Minute+2*time.Second)
		expectRecordCount(t, far, "far", 4)
		reportTime(t, n, "meter", 1, 1)
		expectRecordCount(t, far, "far", 5)
		expectEventCount(t, n, "go upstream with uncertain times", 1)
	})
}

// answerlessConn loses the answer to a Produce request while isLossy is true.
type answerlessConn struct {
	net.Conn
	isLossy     *atomic.Bool
	hasProduced atomic.Bool
}

func (c *answerlessConn) Write(p []byte) (int, error) {
	const keyAt = 4
	c.hasProduced.Store(len(p) > keyAt+1 && p[keyAt] == 0 && p[keyAt+1] == 0)
	return c.Conn.Write(p)
}

func (c *answerlessConn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	if c.isLossy.Load() && c.hasProduced.Load() {
		return 0, errors.Join(net.ErrClosed, c.Close())
	}
	return n, err
}

func TestUpstream_doesNotDoubleABatchThatIsCorrectedBetweenTwoSends(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		far := startCloud(t)
		var isLossy atomic.Bool
		isLossy.Store(true)
		b, n := rebootBehind(t, goesUpstream, func(c *Config, o *Options) {
			c.Upstream = far.Addrs().Kafka
			dial := o.Dial
			o.Dial = func(ctx context.Context, addr string) (net.Conn, error) {
				conn, err := dial(ctx, addr)
				if err != nil || addr != c.Upstream {
					return conn, err
				}
				return &answerlessConn{Conn: conn, isLossy: &isLossy}, nil
			}
		})
		reportTime(t, n, "meter", 1, 3)
		progress.Sleep(t.Context(), 3*time.Minute)
		expectRecordCount(t, far, "far", 3)
		if sent := n.uplink.Forwarder().Stats().Records; sent != 0 {
			t.Fatalf("%d records are acknowledged", sent)
		}
		b.set()
		isLossy.Store(false)
		reportTime(t, n, "meter", 1, 3)
		expectRecordCount(t, far, "far", 6)
	})
}

func TestUpstream_fetchesNothingTwiceAfterItsSourceCorrectsATime(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		b, hub := rebootBehind(t, nil, func(*Config, *Options) {})
		dir := t.TempDir()
		fromHub := func(c *Config, _ *Options) { c.Upstream = hub.Addrs().Kafka }
		site := startNodeWith(t, dir, fromHub, 1)
		awaitSettled(t, []*testNode{site})
		noErrors(t, errorOf(site.Broker().CreateTopic(within(t), wire.CreateTopicRequest{
			Name: "commands", Partitions: 1, Configs: map[string]string{"upstream.from": "mqtt"},
		})))
		reportTime(t, hub, "valve", 1, 2)
		expectRecordCount(t, site, "commands", 2)
		site.stop()
		b.set()
		site = startNodeWith(t, dir, fromHub, 1)
		reportTime(t, hub, "valve", 1, 1)
		expectRecordCount(t, site, "commands", 3)
		expectEventCount(t, site, "truncated", 0)
	})
}
