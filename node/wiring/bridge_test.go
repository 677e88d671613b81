package wiring

import (
	"context"
	"errors"
	"net"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"edged/node/metadata"
	"edged/node/mqtt"
	"edged/node/upstream/uplink"
	"edged/record"
	"edged/transport/wire"
)

// bridged is a cluster with the bridge "cloud" to a node of another, by a link that can be cut.
type bridged struct {
	t    *testing.T
	near []*testNode
	far  *testNode

	mu    sync.Mutex
	down  bool
	conns []net.Conn
}

// startBridged gives the bridge to the first of the nodes. It returns once the bridge is connected.
func startBridged(t *testing.T, size, withBridge int) *bridged {
	t.Helper()
	b := &bridged{t: t, far: startCluster(t, 1)[0]}
	started := 0
	b.near = startClusterWith(t, size, func(c *Config, o *Options) {
		if started++; started <= withBridge {
			b.configure(c, o)
		}
	})
	await(t, "a connected bridge", func() bool { return b.state(b.near[0]).Connected })
	awaitMetadata(t, b.near)
	return b
}

func (b *bridged) line(options string) string {
	return "cloud address=" + b.far.mqttAddr() + " " + options
}

func (b *bridged) configure(c *Config, o *Options) {
	c.Bridges = []string{b.line("out=plant/# in=commands/#")}
	dial := o.Dial
	o.Dial = func(ctx context.Context, addr string) (net.Conn, error) {
		if addr != b.far.mqttAddr() {
			return dial(ctx, addr)
		}
		b.mu.Lock()
		defer b.mu.Unlock()
		if b.down {
			return nil, errors.New("the link is cut")
		}
		nc, err := dial(ctx, addr)
		if err == nil {
			b.conns = append(b.conns, nc)
		}
		return nc, err
	}
}

func (b *bridged) cut(down bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.down = down
	for _, nc := range b.conns {
		_ = nc.Close() // it may be closed already
	}
}

func (b *bridged) change(action string, offsets ...wire.TopicOffsets) {
	b.t.Helper()
	req := wire.ChangeBridgeRequest{Name: "cloud", Action: action, Offsets: offsets}
	if err := b.near[0].ports.router.Admin().ChangeBridge(within(b.t), req); err != nil {
		b.t.Fatal(err)
	}
}

func alterTopic(t *testing.T, n *testNode, name string, set map[string]string) {
	t.Helper()
	if err := n.ports.router.Admin().AlterTopic(within(t), wire.AlterTopicRequest{Name: name, Set: set}); err != nil {
		t.Fatal(err)
	}
}

func logStart(t *testing.T, n *testNode, topic string) record.Offset {
	t.Helper()
	at, err := n.ports.router.Offsets(within(t), topic, 0, wire.AtStart)
	if err != nil {
		t.Fatal(err)
	}
	return at.LogStart
}

func reloadBridges(t *testing.T, n *testNode, lines ...string) {
	t.Helper()
	cfg := n.Config()
	cfg.Bridges = lines
	if err := n.Reload(cfg, nil); err != nil {
		t.Fatal(err)
	}
}

func TestBridge_carriesBothDirectionsWithoutALoop(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		near, far := startCluster(t, 1)[0], startCluster(t, 1)[0]
		publishNumbers(t, near, "plant/old", true, 0, 1)
		reloadBridges(t, near, "cloud address="+far.mqttAddr()+" out=# in=#")
		b := &bridged{t: t, near: []*testNode{near}, far: far}
		await(t, "a connected bridge", func() bool { return b.state(near).Connected })
		publishNumbers(t, near, "plant/temp", false, 0, 20)
		awaitNumbers(t, far, "plant/temp", 20)
		publishNumbers(t, far, "commands/valve", true, 0, 20)
		awaitNumbers(t, near, "commands/valve", 20)
		publishNumbers(t, near, "plant/last", false, 0, 1) // behind any echo
		awaitNumbers(t, far, "plant/last", 1)
		for _, n := range []*testNode{near, far} {
			for _, topic := range []string{"plant/temp", "commands/valve"} {
				if got := numbersOf(t, n, topic); len(got) != 20 {
					t.Errorf("%s: %v", topic, got)
				}
			}
			await(t, "both retained values", func() bool {
				state, err := mqtt.List(within(t), n.ports.router.Client, mqtt.WithPayloads, time.Minute)
				var got []string
				for _, r := range state.Retained {
					got = append(got, r.Topic+"="+string(r.Payload))
				}
				return err == nil && strings.Join(got, " ") == "commands/valve=19 plant/old=0"
			})
		}
		await(t, "the figures", func() bool {
			m := metricsDeps{near.Node}.Bridges()[0]
			return m.Sent == 22 && m.Received == 20 && m.Behind == 0 && m.Holds
		})
		if found := near.probeUpstreams(within(t)); len(found) != 1 || !found[0].Up {
			t.Errorf("upstream test: %+v", found)
		}
	})
}

func TestBridge_pausesResumesAndResets(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		b := startBridged(t, 1, 1)
		n := b.near[0]
		b.change(wire.BridgePause)
		await(t, "the pause", func() bool { s := b.state(n); return s.Paused && !s.Connected })
		publishNumbers(t, n, "plant/temp", false, 0, 5)
		if s := b.state(n); s.Behind != 5 || len(numbersOf(t, b.far, "plant/temp")) > 0 {
			t.Errorf("while it is paused: %+v", s)
		}
		b.change(wire.BridgeResume)
		awaitNumbers(t, b.far, "plant/temp", 5)
		b.change(wire.BridgeReset, wire.TopicOffsets{Topic: "mqtt", Partitions: []wire.PartitionOffset{{Offset: 3}}})
		await(t, "the last two again", func() bool { return strings.Join(numbersOf(t, b.far, "plant/temp"), "") == "0123434" })
	})
}

func TestBridge_goesOnWhenItsHolderDies(t *testing.T) {
	slowTest(t)
	b := startBridged(t, 3, 3)
	holder := nodeByID(b.near, b.state(b.near[0]).Holder)
	other := b.near[(slices.Index(b.near, holder)+1)%3]
	awaitSettled(t, b.near)
	publishNumbers(t, other, "plant/temp", false, 0, 50)
	publishNumbers(t, b.far, "commands/valve", false, 0, 50)
	holder.die()
	died := time.Now()
	publishNumbers(t, b.far, "commands/valve", false, 50, 100)
	await(t, "another holder", func() bool { s := b.state(other); return s.Connected && s.Holder != holder.view.Self() })
	t.Logf("another node is connected after %v", time.Since(died))
	publishNumbers(t, other, "plant/temp", false, 50, 100)
	awaitNumbers(t, b.far, "plant/temp", 100)
	awaitNumbers(t, other, "commands/valve", 100)
	await(t, "the end of the run on the node that is cut off", func() bool { _, runs := holder.bridges.Stats("cloud"); return !runs })
}

// The leader of the log has no bridge in its settings, and the only node that has is away for a time.
func TestBridge_keepsItsMessagesBeyondRetentionOnEveryNode(t *testing.T) {
	slowTest(t)
	b := startBridged(t, 3, 1)
	holder, other := b.near[0], b.near[1]
	awaitSettled(t, b.near)
	b.cut(true)
	publishNumbers(t, other, "plant/temp", false, 0, 30)
	holder.stop()
	rest := b.near[1:]
	expire := map[string]string{metadata.RetentionMs: "1", metadata.RetentionBytes: "1"}
	alterTopic(t, other, "mqtt", expire)
	awaitRetention(t, rest, func() bool { return logStart(t, other, "mqtt") == 30 })
	b.cut(false)
	startAgain(t, holder, b.configure, other.Addrs().Gossip)
	awaitNumbers(t, b.far, "plant/temp", 30)
}

// awaitRetention runs the janitors until something holds.
func awaitRetention(t *testing.T, nodes []*testNode, ok func() bool) {
	t.Helper()
	await(t, "retention", func() bool {
		for _, n := range nodes {
			n.janitor.wake()
		}
		pause(t, 50*time.Millisecond)
		return ok()
	})
}

func TestBridge_countsItsQueueAsBacklog(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		b := startBridged(t, 1, 1)
		n := b.near[0]
		b.cut(true)
		publishNumbers(t, n, "plant/temp", false, 0, 5)
		alterTopic(t, n, "mqtt", map[string]string{metadata.RetentionMs: "1"})
		awaitRetention(t, b.near, func() bool { return logStart(t, n, "mqtt") == 5 })
		if s := b.state(n); s.Behind != 5 {
			t.Errorf("with 5 messages in its queue: %+v", s)
		}
	})
}

func TestBridge_thatIsRemovedHoldsNothingBack(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		b := startBridged(t, 1, 1)
		n := b.near[0]
		b.cut(true)
		publishNumbers(t, n, "plant/temp", false, 0, 5)
		if topic := n.view.Picture().Topic("mqtt"); n.bridges.Sent(topic, 0) != 0 {
			t.Error("unsent messages may be deleted")
		}
		alterTopic(t, n, "mqtt", map[string]string{metadata.RetentionMs: "1"})
		reloadBridges(t, n)
		awaitRetention(t, b.near, func() bool { return logStart(t, n, "mqtt") == 5 })
	})
}

func TestBridge_sendsItsBacklogAfterARestart(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		b := startBridged(t, 1, 1)
		n := b.near[0]
		publishNumbers(t, n, "plant/temp", false, 0, 10)
		awaitNumbers(t, b.far, "plant/temp", 10)
		await(t, "the acknowledgements", func() bool { return b.state(n).Behind == 0 })
		b.cut(true)
		publishNumbers(t, n, "plant/temp", false, 10, 20)
		publishNumbers(t, b.far, "commands/valve", false, 0, 10)
		n.stop()
		b.cut(false)
		n = startNodeWith(t, n.cfg.DataDir, b.configure, 1)
		if got := awaitNumbers(t, b.far, "plant/temp", 20); len(got) != 20 {
			t.Errorf("a graceful stop repeats messages: %v", got)
		}
		awaitNumbers(t, n, "commands/valve", 10)
	})
}

func TestBridge_withDifferentSettingsSaysSo(t *testing.T) {
	slowTest(t)
	b := startBridged(t, 3, 3)
	differs := func() bool {
		inStatus := slices.ContainsFunc(b.near[0].describeSelf().Problems, func(s string) bool { return strings.Contains(s, "differ") })
		return inStatus && strings.Contains(b.state(b.near[0]).Problem, "differ")
	}
	reloadBridges(t, b.near[2], b.line("out=other/#"))
	await(t, "the difference", differs)
	reloadBridges(t, b.near[0], b.line("out=other/#"))
	reloadBridges(t, b.near[1], b.line("out=other/#"))
	await(t, "equal settings", func() bool { s := b.state(b.near[0]); return !differs() && s.Connected })
	publishNumbers(t, b.near[0], "other/temp", false, 0, 3)
	awaitNumbers(t, b.far, "other/temp", 3)
}

func TestBridge_readsMappedAndDirectTopicsAndSetsAsideWhatIsRefusedHere(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		b := &bridged{t: t, far: startCluster(t, 1)[0]}
		n := startClusterWith(t, 1, func(c *Config, _ *Options) {
			c.MQTTMap = []string{"alarms/#=alarms"}
			c.Bridges = []string{b.line(`out=alarms/# out="$kafka/t/# -> kafka/#" in="lost/# -> $kafka/nowhere/#" in=commands/#`)}
		})[0]
		await(t, "a connected bridge", func() bool { return b.state(n).Connected })
		publishNumbers(t, n, "alarms/fire", false, 0, 3)
		publishNumbers(t, n, "$kafka/t/key", false, 0, 3)
		awaitNumbers(t, b.far, "alarms/fire", 3)
		awaitNumbers(t, b.far, "kafka/key", 3)
		publishNumbers(t, b.far, "lost/key", false, 0, 1)
		publishNumbers(t, b.far, "commands/valve", false, 0, 3)
		awaitNumbers(t, n, "commands/valve", 3)
		if got := readAll(t, n, uplink.SetAsideTopic); len(got) != 1 || string(got[0].Key) != "$kafka/nowhere/key" {
			t.Errorf("set aside: %+v", got)
		}
	})
}
