package wiring

import (
	"context"
	"edged/node/cluster"
	"edged/partition"
	"errors"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"edged/record"
	"edged/transport/wire"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// quickMarks lets a replica continue alone soon. A loaded machine may then set marks early, which no test here minds.
func quickMarks(_ *Config, o *Options) {
	o.Timing.BeatIdle, o.Timing.DeadIdle, o.Timing.SleepAfter = 200*time.Millisecond, time.Second, 300*time.Millisecond
}

// startTwo starts two nodes with the topic t. The first votes on the metadata.
func startTwo(t *testing.T, change func(*Config, *Options)) (first, second *testNode) {
	t.Helper()
	first = startNodeWith(t, t.TempDir(), quickMarks, 0)
	awaitReady(t, first)
	second = startNodeWith(t, t.TempDir(), func(c *Config, o *Options) {
		if quickMarks(c, o); change != nil {
			change(c, o)
		}
	}, 0, first.Addrs().Gossip)
	awaitSettled(t, []*testNode{first, second})
	createIn(t, first, wire.CreateTopicRequest{Name: "t", Partitions: 4})
	awaitUnmarked(t, first, second)
	return first, second
}

func createIn(t testing.TB, n *testNode, req wire.CreateTopicRequest) {
	t.Helper()
	if _, err := n.Broker().CreateTopic(t.Context(), req); err != nil {
		t.Fatal(err)
	}
}

// awaitUnmarked waits until every node has every record, and the metadata says so.
func awaitUnmarked(t testing.TB, nodes ...*testNode) {
	t.Helper()
	await(t, "no marks", func() bool {
		return unsettled(nodes) == nil && !slices.ContainsFunc(nodes, func(n *testNode) bool {
			p := n.view.Picture()
			return !p.Enabled(record.StaleMarks) || len(p.Marks()) > 0 || len(p.Topic("t").Partitions[0].Replicas) != len(nodes)
		})
	})
}

// crashNode ends a node without a word to the others.
func crashNode(n *testNode) {
	n.die()
	n.fail(errDead)
	n.stop()
}

func startPaired(t *testing.T, n *testNode, join ...string) *testNode {
	t.Helper()
	return startNodeWith(t, n.cfg.DataDir, quickMarks, 0, join...)
}

// ackEach has one record of each partition of t acknowledged.
func ackEach(t *testing.T, value string, nodes ...*testNode) {
	t.Helper()
	for p := range int32(4) {
		produceTo(t, nodes, p, value)
	}
}

// tryOne offers a record to partition 0 of a topic once.
func tryOne(n *testNode, topic string, acks int16) error {
	batch := record.NewBuilder(record.None, 1<<16)
	batch.Append(time.Now().UnixMilli(), nil, []byte("x"), nil)
	done := make(chan error, 1)
	n.Broker().Produce(wire.ProduceRequest{Topic: topic, Acks: acks, Epoch: record.NoEpoch, Batch: batch.Build()},
		func(r wire.ProduceResponse) { done <- r.Err })
	return <-done
}

// wantStored fails unless a node's own disk has at least so many records of each partition of t.
func wantStored(t *testing.T, n *testNode, count record.Offset) {
	t.Helper()
	for i, p := range n.view.Picture().Topic("t").Partitions {
		if _, _, next, _ := n.store.Bounds(p.Group); next < count {
			t.Errorf("t/%d ends at %d on node %d, want %d", i, next, n.view.Self(), count)
		}
	}
}

func TestTwoNodes_theFirstGoesOnAndTheSecondCatchesUp(t *testing.T) {
	slowTest(t)
	virtual(t, func(t *testing.T) {
		first, second := startTwo(t, nil)
		createIn(t, first, wire.CreateTopicRequest{Name: "strict", Partitions: 1, Configs: map[string]string{"min.insync.replicas": "2"}})
		strictWorks := func() bool {
			return tryOne(first, "strict", wire.AcksAll) == nil || tryOne(second, "strict", wire.AcksAll) == nil
		}
		await(t, "two replicas acknowledge", strictWorks)
		button, lamp := connectPair(t, first, first)
		awaitUnmarked(t, first, second)
		ackEach(t, "both", first, second)

		crashNode(second)
		ackEach(t, "alone", first)
		button.send(1, "alone")
		if code := button.ack(); code != 0 {
			t.Errorf("PUBACK %#x", code)
		}
		lamp.expect("alone")
		connectDevice(t, first, "late").subscribe()
		await(t, "acks=1 needs one disk", func() bool { return tryOne(first, "strict", wire.AcksLeader) == nil })
		if err := tryOne(first, "strict", wire.AcksAll); !errors.Is(err, record.ErrBusy) || !strings.Contains(err.Error(), "min.insync.replicas") {
			t.Errorf("a topic that asks for two replicas answers %v", err)
		}
		part := first.view.Picture().Topic("t").Partitions[0]
		bothUp := map[record.NodeID]bool{first.view.Self(): true, second.view.Self(): true}
		if d := first.view.Describe(part, bothUp); !slices.Equal(d.InSync, []record.NodeID{first.view.Self()}) {
			t.Errorf("in sync: %v", d.InSync)
		}
		createIn(t, first, wire.CreateTopicRequest{Name: "new", Partitions: 1})
		await(t, "a new topic works", func() bool { return tryOne(first, "new", wire.AcksAll) == nil })

		second = startPaired(t, second, first.Addrs().Gossip)
		awaitUnmarked(t, first, second)
		wantStored(t, second, 2)
		await(t, "two replicas acknowledge again", strictWorks)
		crashNode(second)
		ackEach(t, "alone again", first)
	})
}

func TestTwoNodes_consumerGroupsGoOn(t *testing.T) {
	slowTest(t)
	first, second := startTwo(t, nil)
	only, read := []*testNode{first}, &tally{seen: map[string]int{}}
	member := startMember(t, only, "g", read)
	ackEach(t, "both", first, second)
	await(t, "the group reads", func() bool { return committed(t, []*testNode{first, second}, "g") >= 4 })
	member.leave()
	awaitUnmarked(t, first, second)
	crashNode(second)
	ackEach(t, "alone", first)
	startMember(t, only, "g", read)
	await(t, "the group reads and commits", func() bool { return committed(t, only, "g") >= 8 })
}

func TestTwoNodes_theFirstStartsWithoutTheSecond(t *testing.T) {
	slowTest(t)
	virtual(t, func(t *testing.T) {
		first, second := startTwo(t, nil)
		ackEach(t, "both", first, second)
		first.die()
		crashNode(second)
		crashNode(first)
		first = startPaired(t, first)
		awaitReady(t, first)
		ackEach(t, "alone", first)
		wantStored(t, first, 2)
	})
}

func TestTwoNodes_aFullSecondDiskStopsNothing(t *testing.T) {
	slowTest(t)
	virtualOnFiles(t, func(t *testing.T) {
		card := &slowCard{FS: vfs.Default}
		first, second := startTwo(t, func(_ *Config, o *Options) { o.FS = card })
		setFull(t, second, card, true)
		ackEach(t, "alone", first)
		setFull(t, second, card, false)
		awaitUnmarked(t, first, second)
		wantStored(t, second, 1)
	})
}

func TestTwoNodes_aHangingSecondDiskStopsNothing(t *testing.T) {
	slowTest(t)
	card := &slowCard{FS: vfs.Default}
	first, second := startTwo(t, func(_ *Config, o *Options) { o.FS, o.Timing.DiskStalled = card, 2*time.Second })
	t.Cleanup(card.release)
	card.hold()
	ackEach(t, "alone", first, second)
	card.release()
	awaitUnmarked(t, first, second)
	wantStored(t, second, 1)
}

// The second node's card forgets what it had confirmed. The timeouts are long, so only the damage sets marks.
func TestTwoNodes_aDamagedReplicaIsCopiedAgain(t *testing.T) {
	slowTest(t)
	virtualOnFiles(t, func(t *testing.T) {
		first := startNode(t, 0)
		awaitReady(t, first)
		dir, old, join := t.TempDir(), t.TempDir(), first.Addrs().Gossip
		store := filepath.Join(dir, "store")
		second := startNodeIn(t, dir, 0, join)
		awaitSettled(t, []*testNode{first, second})
		createIn(t, first, wire.CreateTopicRequest{Name: "t", Partitions: 1})
		awaitUnmarked(t, first, second)
		crashNode(second)
		noErrors(t, os.CopyFS(old, os.DirFS(store)))
		second = startNodeIn(t, dir, 0, join)
		awaitUnmarked(t, first, second)
		leadOn(t, []*testNode{first, second}, "t", first)
		produceTo(t, []*testNode{first}, 0, "both")
		before := first.view.Picture().Topic("t").Partitions[0]
		crashNode(second)
		noErrors(t, os.RemoveAll(store), os.CopyFS(store, os.DirFS(old)))
		second = startNodeIn(t, dir, 0, join)
		produceTo(t, []*testNode{first}, 0, "after the damage")
		await(t, "the second disk has every record", func() bool {
			_, _, next, _ := second.store.Bounds(before.Group)
			return next >= 2
		})
		awaitUnmarked(t, first, second)
		if now := first.view.Picture().Topic("t").Partitions[0]; slices.Contains(now.Replicas, before.Replicas[0]) &&
			slices.Contains(now.Replicas, before.Replicas[1]) {
			t.Log("the leader had stepped down, so the second replica caught up without being found damaged")
		}
	})
}

func TestTwoNodes_theDeadOneIsRemovedWithoutForce(t *testing.T) {
	slowTest(t)
	virtual(t, func(t *testing.T) {
		first, second := startTwo(t, nil)
		crashNode(second)
		await(t, "the loss is noticed", func() bool { return len(first.view.Up()) == 1 })
		if got, err := remove(t, first, wire.RemoveNodeRequest{Node: second.view.Self()}); err != nil || !got.Removed {
			t.Fatal(got, err)
		}
		awaitOn(t, first, []*testNode{first})
		ackEach(t, "alone", first)
		if marks := first.view.Picture().Marks(); len(marks) > 0 {
			t.Errorf("marks are left: %v", marks)
		}
	})
}

func TestTwoNodes_aThirdReplacesTheDeadOne(t *testing.T) {
	slowTest(t)
	virtual(t, func(t *testing.T) {
		first, second := startTwo(t, nil)
		crashNode(second)
		third := startNodeWith(t, t.TempDir(), quickMarks, 0, first.Addrs().Gossip) // the growth to three may begin
		ackEach(t, "alone", first)
		awaitReady(t, third)
		if got, err := remove(t, first, wire.RemoveNodeRequest{Node: second.view.Self()}); err != nil || !got.Removed {
			t.Fatal(got, err)
		}
		awaitUnmarked(t, first, third)
		wantStored(t, third, 1)
	})
}

// Replication 2 among three nodes: the metadata outlives either replica.
func TestStaleReplica_waitsForTheWinnerAndSaysSo(t *testing.T) {
	slowTest(t)
	virtual(t, func(t *testing.T) {
		nodes := startClusterWith(t, 3, quickMarks)
		createIn(t, nodes[0], wire.CreateTopicRequest{Name: "two", Partitions: 1, Configs: map[string]string{"replication": "2"}})
		awaitUnmarked(t, nodes...)
		part := nodes[0].view.Picture().Topic("two").Partitions[0]
		slices.SortFunc(nodes, func(a, b *testNode) int {
			held := cluster.NodesOf(part.Replicas)
			return slices.Index(held, a.view.Self()) - slices.Index(held, b.view.Self())
		})
		other, winner, stale := nodes[0], nodes[1], nodes[2]
		crashNode(stale)
		await(t, "the winner acknowledges", func() bool { return tryOne(winner, "two", wire.AcksAll) == nil })
		crashNode(winner)
		stale = startNodeWith(t, stale.cfg.DataDir, quickMarks, 3, other.Addrs().Gossip)
		await(t, "the stale replica is barred", func() bool {
			var stranded []partition.Stranded
			if h := stale.view.Host(); h == nil || !stale.view.CaughtUp() || !h.Inspect(func(c *partition.Core) { stranded, _ = c.Stranded() }) {
				return false
			}
			_, blocked := stale.newMarker().Round(t.Context())
			return len(stranded) == 1 && hasBlocked(blocked, "shared with", "it had continued alone")
		})
		if err := tryOne(stale, "two", wire.AcksAll); err == nil {
			t.Error("the stale replica acknowledged a record")
		}
		if _, err := remove(t, other, wire.RemoveNodeRequest{Node: winner.view.Self()}); !errors.Is(err, record.ErrRefused) {
			t.Errorf("the removal of the winner: %v", err)
		}
		winner = startNodeWith(t, winner.cfg.DataDir, quickMarks, 3, other.Addrs().Gossip)
		awaitUnmarked(t, other, winner, stale)
		if _, _, next, _ := stale.store.Bounds(part.Group); next < 1 {
			t.Error("the acknowledged record did not reach the stale replica")
		}
	})
}

// The link is cut three times, and twice before the second node has caught up. The second must never acknowledge alone.
func TestTwoNodes_aFlappingLinkLosesNothing(t *testing.T) {
	slowTest(t)
	var cut atomic.Bool
	first, second := startTwo(t, nil)
	link := func(down bool) {
		if cut.Store(down); down {
			second.closeConns()
		}
	}
	crashNode(second)
	second = startNodeWith(t, second.cfg.DataDir, func(c *Config, o *Options) {
		quickMarks(c, o)
		dial, listen := o.Dial, o.Listen
		o.Dial = func(ctx context.Context, addr string) (net.Conn, error) {
			if cut.Load() {
				return nil, context.DeadlineExceeded
			}
			return dial(ctx, addr)
		}
		o.Listen = func(addr string) (net.Listener, error) {
			ln, err := listen(addr)
			return cutListener{ln, &cut}, err
		}
	}, 0, first.Addrs().Gossip)
	awaitUnmarked(t, first, second)
	for range 3 {
		link(true)
		ackEach(t, "alone", first)
		if err := tryOne(second, "t", wire.AcksAll); err == nil {
			t.Fatal("both nodes acknowledge records")
		}
		link(false)
		await(t, "a link", func() bool { return len(first.view.Up()) == 2 })
	}
	awaitUnmarked(t, first, second)
	wantStored(t, second, 3)
}

// closeConns closes the node's connections, and leaves its listeners open.
func (tn *testNode) closeConns() {
	tn.mu.Lock()
	defer tn.mu.Unlock()
	for c := range tn.open {
		if conn, ok := c.(net.Conn); ok {
			_ = conn.Close()
		}
	}
}

// cutListener drops new connections while cut is set.
type cutListener struct {
	net.Listener
	cut *atomic.Bool
}

func (l cutListener) Accept() (net.Conn, error) {
	c, err := l.Listener.Accept()
	for err == nil && l.cut.Load() {
		_ = c.Close()
		c, err = l.Listener.Accept()
	}
	return c, err
}

func TestTwoNodes_retentionDoesNotWaitForTheSecond(t *testing.T) {
	slowTest(t)
	virtual(t, func(t *testing.T) {
		first, second := startTwo(t, nil)
		crashNode(second)
		await(t, "a record is acknowledged", func() bool { return tryOne(first, "t", wire.AcksAll) == nil })
		alterTopic(t, first, "t", map[string]string{"retention.ms": "1"})
		awaitRetention(t, []*testNode{first}, func() bool { return logStart(t, first, "t") > 0 })
		second = startPaired(t, second, first.Addrs().Gossip)
		awaitUnmarked(t, first, second)
		if _, _, next, _ := second.store.Bounds(first.view.Picture().Topic("t").Partitions[0].Group); next < 1 {
			t.Error("the second replica did not get the new log start")
		}
	})
}
