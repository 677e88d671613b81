package wiring

import (
	"errors"
	"io/fs"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"edged/internal/progress"
	"edged/record"
	"edged/test/kit/testrun"
	"edged/transport/wire"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// sizedFS reports a disk of total bytes that holds only the data directory. It refuses no write.
type sizedFS struct {
	vfs.FS
	dir   string
	total *atomic.Int64
}

// GetDiskUsage counts a file with two names once, as a disk does. A new segment has two names while Pebble ingests it.
func (f sizedFS) GetDiskUsage(string) (vfs.DiskUsage, error) {
	var used int64
	var counted []fs.FileInfo
	err := filepath.Walk(f.dir, func(_ string, info fs.FileInfo, err error) error {
		isFile := err == nil && !info.IsDir() // A file may be removed meanwhile.
		if isFile && !slices.ContainsFunc(counted, func(other fs.FileInfo) bool { return os.SameFile(info, other) }) {
			counted = append(counted, info)
			used += info.Size()
		}
		return nil
	})
	total := f.total.Load()
	return vfs.DiskUsage{TotalBytes: uint64(total), UsedBytes: uint64(used), AvailBytes: uint64(max(total-used, 0))}, err
}

// startSized starts a node for each size of a disk, in MiB.
func startSized(t *testing.T, sizes ...int64) (nodes []*testNode, totals []*atomic.Int64) {
	nodes = startClusterWith(t, len(sizes), func(c *Config, o *Options) {
		total := &atomic.Int64{}
		total.Store(sizes[len(totals)] << 20)
		totals = append(totals, total)
		o.FS, o.MemTable = sizedFS{vfs.Default, c.DataDir, total}, 256<<10
		o.Timing.SnapshotTimeout = 2 * time.Second
	})
	return nodes, totals
}

// awaitPass is await for tests in which a compaction writes tens of MiB. With the race detector on a busy machine, one
// such pass takes half a minute.
func awaitPass(t testing.TB, what string, ok func() bool) {
	t.Helper()
	const timeout = 3 * time.Minute
	for deadline := time.Now().Add(timeout); !ok(); time.Sleep(10 * time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatalf("%s: not within %v", what, timeout)
		}
	}
}

// leaderOf waits for the node that serves partition 0 of a topic.
func leaderOf(t testing.TB, nodes []*testNode, topic string) (leader *testNode) {
	t.Helper()
	awaitPass(t, "a leader", func() bool {
		for _, n := range nodes {
			if _, part, err := n.view.Locate(topic, 0); err == nil && part != nil && part.View().Serving {
				leader = n
			}
		}
		return leader != nil
	})
	return leader
}

// putKeys writes one batch to partition 0, with a value of size bytes for each key, or tombstones if size is 0.
func putKeys(t *testing.T, nodes []*testNode, topic string, from, to, size int) (err error) {
	t.Helper()
	awaitPass(t, "an answer of the leader", func() bool {
		b := record.NewBuilder(record.None, 1<<20)
		for key := from; key < to; key++ {
			var value []byte
			if size > 0 {
				value = make([]byte, size)
				_, _ = rand.NewChaCha8([32]byte{byte(key)}).Read(value)
			}
			b.Append(time.Now().UnixMilli(), []byte(strconv.Itoa(key)), value, nil)
		}
		done := make(chan error, 1)
		req := wire.ProduceRequest{Topic: topic, Acks: wire.AcksAll, Epoch: record.NoEpoch, TimeoutMs: 5000, Batch: b.Build()}
		leaderOf(t, nodes, topic).Broker().Produce(req, func(r wire.ProduceResponse) { done <- r.Err })
		err = <-done
		return errors.Is(err, record.ErrDiskFull) || !record.Retriable(err)
	})
	return err
}

const largeValue = 256 << 10

// fillStates writes new keys until their values are refused, and returns how many were taken.
func fillStates(t *testing.T, nodes []*testNode) (keys int) {
	t.Helper()
	for ; keys < 200; keys++ {
		if err := putKeys(t, nodes, "states", keys, keys+1, largeValue); err != nil {
			if !errors.Is(err, record.ErrDiskFull) || !strings.Contains(err.Error(), "still takes tombstones") {
				t.Fatal(err)
			}
			return keys
		}
	}
	t.Fatal("more was taken than the disk holds")
	return keys
}

func hasBlocked(all []progress.Blocked, task, text string) bool {
	for _, b := range all {
		if strings.Contains(b.Task, task) && strings.Contains(b.Err.Error(), text) && b.Advice != "" {
			return true
		}
	}
	return false
}

func TestCompact_aLargeTopicBlocksOnlyItsOwnValues(t *testing.T) {
	testrun.SkipIn(t, testrun.Quick|testrun.Raced, "fills a disk")
	t.Parallel()
	nodes, totals := startSized(t, 44)
	n, c := nodes[0], nodes[0].retention
	makeStates(t, n, nil)
	g := n.view.Picture().Topic("states").Partitions[0].Group
	keys := fillStates(t, nodes)
	awaitPass(t, "the pass", func() bool { c.Compact(); return n.store.Kept(g).Records >= int64(keys)-4 && !c.Compacting() })
	totals[0].Add(-4 << 20) // another program takes some of the space
	awaitPass(t, "the report", func() bool {
		n.view.Host().LookForRoom()
		return hasBlocked(c.CompactionBlocked(), "compaction of states/0", "space")
	})
	if err := putKeys(t, nodes, "states", 0, 1, largeValue); !errors.Is(err, record.ErrDiskFull) {
		t.Errorf("a value: %v", err)
	}
	if err := errors.Join(putKeys(t, nodes, "t", 0, 1, 100), n.unready()); err != nil {
		t.Errorf("another topic: %v", err)
	}
	if err := putKeys(t, nodes, "states", 5, keys, 0); err != nil {
		t.Fatalf("tombstones: %v", err)
	}
	awaitPass(t, "the deleted keys free space", func() bool { c.Compact(); return n.store.Size(g) < 6*largeValue })
	awaitPass(t, "values", func() bool { n.view.Host().LookForRoom(); return putKeys(t, nodes, "states", 0, 1, largeValue) == nil })
	if got := len(readAll(t, n, "states")); got < keys {
		t.Errorf("%d records of %d keys", got, keys)
	}
}

func TestCompact_aSmallDiskOfThreeStopsOnlyItsOwnReplica(t *testing.T) {
	testrun.SkipIn(t, testrun.Quick|testrun.Raced, "waits for reports between nodes")
	t.Parallel()
	nodes, _ := startSized(t, 1000, 1000, 44)
	small := nodes[2]
	makeStates(t, nodes[0], map[string]string{"min.cleanable.dirty.ratio": "0"})
	g := nodes[0].view.Picture().Topic("states").Partitions[0].Group
	const keys = 160 // 40 MiB
	// The small node reports once a second, so the values come no faster than a card takes them.
	const cardBytesPerSecond = 10_000_000
	card := time.NewTicker(time.Second * largeValue / cardBytesPerSecond)
	defer card.Stop()
	for key := range keys {
		<-card.C
		awaitPass(t, "a value is taken", func() bool { return putKeys(t, nodes, "states", key, key+1, largeValue) == nil })
		awaitPass(t, "the small node stores it, or reports why not", func() bool {
			return small.store.Size(g) >= int64(key)*largeValue || nodes[0].retention.LacksRoom(small.view.Self(), g)
		})
	}
	if size := small.store.Size(g); size > 36<<20 {
		t.Errorf("the small disk took %d MiB", size>>20)
	}
	var leader *testNode
	awaitPass(t, "a large node leads", func() bool { leader = leaderOf(t, nodes, "states"); return leader != small })
	awaitPass(t, "the leader compacts", func() bool { leader.Compact(); return leader.store.Kept(g).Records >= keys-4 })
	if err := putKeys(t, nodes, "states", 5, keys, 0); err != nil { // too few bytes for a pass by the dirty ratio
		t.Fatal(err)
	}
	for _, n := range []*testNode{leader, small} {
		awaitPass(t, "the deleted keys free space", func() bool { n.Compact(); return n.store.Size(g) < 10*largeValue })
	}
	awaitPass(t, "the small node has everything", func() bool {
		return small.view.Host().Lookup(g).Readable() == nodes[0].view.Host().Lookup(g).Readable() && small.unready() == nil
	})
}

func TestCompact_aMajorityOfSmallDisksRefusesValues(t *testing.T) {
	testrun.SkipIn(t, testrun.Quick|testrun.Raced, "waits for reports between nodes")
	t.Parallel()
	nodes, _ := startSized(t, 1000, 44, 44)
	makeStates(t, nodes[0], nil)
	g := nodes[0].view.Picture().Topic("states").Partitions[0].Group
	leadOn(t, nodes, "states", nodes[0])
	keys := fillStates(t, nodes)
	awaitPass(t, "tombstones", func() bool { return putKeys(t, nodes, "states", 5, keys, 0) == nil })
	awaitPass(t, "values", func() bool { return putKeys(t, nodes, "states", 0, 1, largeValue) == nil })
	for _, n := range nodes[1:] {
		awaitPass(t, "room", func() bool { return !nodes[0].retention.LacksRoom(n.view.Self(), g) })
	}
}

// leadOn makes a node the leader of partition 0 of a topic.
func leadOn(t testing.TB, nodes []*testNode, topic string, to *testNode) {
	t.Helper()
	awaitPass(t, "the transfer", func() bool {
		leader := leaderOf(t, nodes, topic)
		leader.view.Host().Transfer(leader.view.Picture().Topic(topic).Partitions[0].Group, to.view.Self(), func(error) {})
		return leader == to
	})
}
