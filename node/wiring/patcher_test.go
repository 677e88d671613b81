package wiring

import (
	"bytes"
	"encoding/base64"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"edged/internal/system/statefile"
	"edged/record"
	"edged/storage"
	"edged/test/kit/testrun"
	"edged/transport/wire"
)

// noisy is a cluster whose partition t/0 has records that do not compress, the first of them in tables or data files.
type noisy struct {
	t      *testing.T
	nodes  []*testNode
	group  record.GroupID
	values [][]byte
}

func startNoisy(t *testing.T, size int) *noisy {
	c := &noisy{t: t, nodes: startClusterWith(t, size, smallTables)}
	await(t, "all copies", func() bool { return whole(c.nodes) })
	c.group = c.nodes[0].view.Picture().Topic("t").Partitions[0].Group
	rng := rand.NewChaCha8([32]byte{1})
	for range 60 {
		value := make([]byte, 20<<10)
		_, _ = rng.Read(value)
		produceTo(t, c.nodes, 0, string(value))
		c.values = append(c.values, value)
	}
	await(t, "all have the records", func() bool { return whole(c.nodes) })
	return c
}

// flip restarts a node with a flipped bit in a record.
func (c *noisy) flip(i, offset int, change func(*Config)) {
	c.nodes[i].stop()
	flipWhere(c.t, filepath.Join(c.nodes[i].cfg.DataDir, "store"), c.values[offset][100:200])
	c.restart(i, change)
}

func (c *noisy) restart(i int, change func(*Config)) {
	var join []string
	expect := 0
	if len(c.nodes) > 1 {
		join, expect = []string{c.nodes[(i+1)%len(c.nodes)].Addrs().Gossip}, 3
	}
	n := startNodeWith(c.t, c.nodes[i].cfg.DataDir, func(cfg *Config, o *Options) {
		if smallTables(cfg, o); change != nil {
			change(cfg)
		}
	}, expect, join...)
	await(c.t, "the node is back", func() bool { return n.notReady() == nil && n.view.CaughtUp() })
	c.nodes[i] = n
}

// holdsAll reports whether the store of a node has every record.
func (c *noisy) holdsAll(n *testNode) bool {
	for i, value := range c.values {
		if out, _, err := n.store.ReadFrom(c.group, record.Offset(i), record.Offset(len(c.values)), 1, nil); err != nil || !bytes.Contains(out, value) {
			return false
		}
	}
	return true
}

func (c *noisy) lead(n *testNode) {
	await(c.t, "the damaged node leads", func() bool {
		for _, other := range c.nodes {
			other.view.Host().Transfer(c.group, n.ident.Get().Node, func(error) {})
		}
		v := n.view.Host().Partition(c.group).View()
		return v.Serving && v.Leader == n.ident.Get().Node
	})
}

func hasProblem(n *testNode, part string) bool {
	return slices.ContainsFunc(n.describeSelf().Problems, func(p string) bool { return strings.Contains(p, part) })
}

// One node of three is replaced. The other two are needed for a majority, and each has another damaged record.
func TestPatch_aRebuildTakesDamagedRecordsFromTheOtherReplica(t *testing.T) {
	slowTest(t)
	virtualOnFiles(t, func(t *testing.T) {
		c := startNoisy(t, 3)
		c.flip(0, 3, nil)
		c.flip(1, 20, nil)
		c.replaceThird()
		produceTo(t, c.nodes, 0, "new")
	})
}

// replaceThird puts a new node in the place of the third, and waits until all nodes have all records.
func (c *noisy) replaceThird() {
	t := c.t
	await(t, "all copies", func() bool { return whole(c.nodes) })
	dead := c.nodes[2]
	dead.die()
	c.nodes = c.nodes[:2]
	await(t, "the node is removed", func() bool {
		_, err := c.nodes[0].Broker().RemoveNode(within(t), wire.RemoveNodeRequest{Node: dead.ident.Get().Node})
		return err == nil
	})
	c.nodes = append(c.nodes, startNodeWith(t, t.TempDir(), smallTables, 3, c.nodes[0].Addrs().Gossip))
	for _, n := range slices.Backward(c.nodes) {
		await(t, "a node has all records", func() bool { return c.holdsAll(n) })
		forPeople(t, n)
	}
}

func TestPatch_waitsForAReplicaThatIsAway(t *testing.T) {
	slowTest(t)
	virtualOnFiles(t, func(t *testing.T) {
		c := startNoisy(t, 3)
		c.flip(0, 3, nil)
		c.flip(1, 3, nil)
		c.nodes[2].stop()
		n := c.nodes[0]
		await(t, "the node says what it waits for", func() bool {
			return !c.holdsAll(n) && hasProblem(n, "it needs the records from "+n.view.NodeText(c.nodes[2].ident.Get().Node))
		})
		if lost := n.store.Lost(c.group); len(lost) > 0 {
			t.Fatalf("given up: %v", lost)
		}
		c.restart(2, nil)
		await(t, "the record is back", func() bool { return c.holdsAll(n) && !hasProblem(n, "damaged") })
		forPeople(t, n)
	})
}

func TestScrub_repairsWhatNobodyReads(t *testing.T) {
	slowTest(t)
	virtualOnFiles(t, func(t *testing.T) {
		c := startNoisy(t, 3)
		old, _ := c.nodes[2].store.State(c.group)
		c.flip(2, 3, func(cfg *Config) { cfg.ScrubEvery = "1s" })
		n := c.nodes[2]
		await(t, "the repair", func() bool { return noted(n, "t/0 is repaired") && noted(n, "the scrub has read all stored records") })
		if now, _ := n.store.State(c.group); !c.holdsAll(n) || now.Replica != old.Replica {
			t.Errorf("a record is missing, or replica %v became %v", old.Replica, now.Replica)
		}
		n.stop()
		saved := statefile.File[struct{ Ended time.Time }]{Name: "scrub.json", MaxBytes: 4 << 10}
		if s, err := saved.Load(n.dataDir()); s.Ended.IsZero() {
			t.Errorf("saved: %+v, %v", s, err)
		}
	})
}

// readAround checks that a Kafka client and a native one get all records but the lost ones, and that the native one gets an error.
func (c *noisy) readAround(lost storage.Damage) {
	c.t.Helper()
	var want, kafka, native []string
	for i := range record.Offset(len(c.values)) {
		if i < lost.From || i >= lost.To {
			want = append(want, fmt.Sprint(i, c.values[i][:8]))
		}
	}
	client := kafkaClient(c.t, c.nodes, kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{"t": {0: kgo.NewOffset().AtStart()}}))
	defer client.Close()
	for len(kafka) < len(want) {
		fs := client.PollFetches(within(c.t))
		if err := fs.Err0(); err != nil {
			c.t.Fatal(err)
		}
		fs.EachRecord(func(r *kgo.Record) { kafka = append(kafka, fmt.Sprint(r.Offset, r.Value[:8])) })
	}
	told := false
	for at := record.Offset(0); at < record.Offset(len(c.values)); {
		res := c.nodes[0].Broker().Fetch(within(c.t), wire.FetchRequest{Topic: "t", Epoch: record.NoEpoch, Offset: at, MaxBytes: 1 << 20, MinBytes: 1})
		if res.Err != nil {
			c.t.Fatal(res.Err)
		}
		for b, err := range record.SplitBatches(res.Batches) {
			if err != nil || b.Verify() != nil {
				c.t.Fatal(err, b.Verify())
			}
			for r, err := range b.Records() {
				told = told || (err != nil && b.BaseOffset() == lost.From)
				if err == nil {
					native = append(native, fmt.Sprint(r.Offset, r.Value[:8]))
				}
			}
			at = b.NextOffset()
		}
	}
	if !slices.Equal(kafka, want) || !slices.Equal(native, want) || !told {
		c.t.Errorf("of %d records Kafka got %d and the native protocol %d, told: %v", len(want), len(kafka), len(native), told)
	}
}

func (c *noisy) awaitLoss() storage.Damage {
	n := c.nodes[0]
	await(c.t, "the loss is named", func() bool {
		return !c.holdsAll(n) && hasProblem(n, "t/0 has lost the records at offsets") && noted(n, "t/0 has lost the records at offsets") &&
			n.store.Damage(c.group) == nil
	})
	c.lead(n)
	runs := n.store.Lost(c.group)
	return storage.Damage{From: runs[0].From, To: runs[len(runs)-1].To}
}

func TestLose_aSingleNodeServesAllThatIsWhole(t *testing.T) {
	t.Parallel()
	c := startNoisy(t, 1)
	c.flip(0, 3, nil)
	lost := c.awaitLoss()
	if lost.From > 3 || lost.To <= 3 || lost.To-lost.From > 2 {
		t.Errorf("lost: %+v", lost)
	}
	c.readAround(lost)
	produceTo(t, c.nodes, 0, "new")
	forPeople(t, c.nodes[0])
}

// After a crash the replica applies its newest entries again, and damage in those takes it out of service at first.
func TestLose_aReplicaReturnsToServiceAfterACrash(t *testing.T) {
	t.Parallel()
	c := startNoisy(t, 1)
	n := c.nodes[0]
	state, _ := n.store.State(c.group)
	n.stop()
	s, err := storage.Open(n.cfg.DataDir, n.fs(), storage.Options{MemTableSize: n.memory.MemTable})
	if err != nil {
		t.Fatal(err)
	}
	if err := s.Commit([]storage.Update{{Group: c.group, Replica: state.Replica, Class: state.Class, Checkpoint: &state.Checkpoint}}, true); err != nil {
		t.Fatal(err)
	}
	if err := s.Close(); err != nil {
		t.Fatal(err)
	}
	flipWhere(t, filepath.Join(n.cfg.DataDir, "store"), c.values[state.Checkpoint.NextOffset+1][100:200])
	c.restart(0, nil)
	await(t, "the replica is back", func() bool { return noted(c.nodes[0], "t/0 here is in service again") })
	c.readAround(c.awaitLoss())
	produceTo(t, c.nodes, 0, "new")
}

// writeKeyed writes to the compacted topic "states" instead, each record with a key of its own.
func (c *noisy) writeKeyed() *states {
	s := makeStates(c.t, c.nodes[0], map[string]string{compactionLag: "3600000"})
	client := kafkaClient(c.t, c.nodes, kgo.ProducerBatchCompression(kgo.NoCompression()))
	defer client.Close()
	for i, value := range c.values {
		value = slices.Clone(value)
		slices.Reverse(value)
		r := &kgo.Record{Topic: "states", Key: fmt.Append(nil, i), Value: value}
		if err := client.ProduceSync(within(c.t), r).FirstErr(); err != nil {
			c.t.Fatal(err)
		}
		c.values[i], s.newest[string(r.Key)] = value, string(value)
		s.count++
	}
	c.group = c.nodes[0].view.Picture().Topic("states").Partitions[0].Group
	return s
}

// compactionLag keeps passes away from writeKeyed: after an early one the rest of the log would be too small for another.
const compactionLag = "min.compaction.lag.ms"

// compactAll lets some nodes compact what writeKeyed has written.
func (c *noisy) compactAll(s *states, nodes []*testNode) {
	await(c.t, "compaction is allowed", func() bool {
		return nodes[0].Broker().AlterTopic(within(c.t), wire.AlterTopicRequest{Name: "states", Unset: []string{compactionLag}}) == nil
	})
	s.compacted(nodes, 55)
}

// flipKept restarts a node with a flipped bit in each copy of a record: the log may still have one beside the section.
func (c *noisy) flipKept(i, offset int) {
	c.nodes[i].stop()
	tables, err := filepath.Glob(filepath.Join(c.nodes[i].cfg.DataDir, "store", "*.sst"))
	if err != nil {
		c.t.Fatal(err)
	}
	for _, name := range tables {
		b, err := os.ReadFile(name)
		if at := bytes.Index(b, c.values[offset][100:200]); at >= 0 {
			b[at] ^= 1
			err = os.WriteFile(name, b, 0o600)
		}
		if err != nil {
			c.t.Fatal(err)
		}
	}
	c.restart(i, nil)
}

func TestPatch_aRebuildGetsPastDamageInTwoKeptSections(t *testing.T) {
	slowTest(t)
	virtualOnFiles(t, func(t *testing.T) {
		c := startNoisy(t, 3)
		s := c.writeKeyed()
		c.compactAll(s, c.nodes)
		c.flipKept(0, 3)
		c.flipKept(1, 20)
		c.replaceThird()
		s.check(c.nodes)
	})
}

// The other replicas have compacted the entry that is damaged here, so the replica is copied as a whole.
func TestMend_replacesAReplicaThatCannotBePatched(t *testing.T) {
	slowTest(t)
	virtualOnFiles(t, func(t *testing.T) {
		c := startNoisy(t, 3)
		s := c.writeKeyed()
		await(t, "the third replica has all records", func() bool { return c.holdsAll(c.nodes[2]) })
		old, _ := c.nodes[2].store.State(c.group)
		c.nodes[2].stop()
		c.compactAll(s, c.nodes[:2])
		c.flip(2, 3, nil)
		await(t, "another replica with all records", func() bool {
			now, _ := c.nodes[2].store.State(c.group)
			return c.holdsAll(c.nodes[2]) && now.Replica != old.Replica
		})
		forPeople(t, c.nodes[2])
	})
}

// The log of the consumer groups needs no other replica: its state holds what the damaged entries said.
func TestScrub_dropsDamagedEntriesOfAStateMachine(t *testing.T) {
	testrun.SkipIn(t, testrun.Quick, "its nodes wait in real time")
	t.Parallel()
	c := startNoisy(t, 1)
	client := kafkaClient(t, c.nodes)
	defer client.Close()
	for i, value := range c.values {
		c.values[i] = []byte(base64.StdEncoding.EncodeToString(value[:2000]))
		req := kmsg.NewPtrOffsetCommitRequest()
		req.Group, req.Generation = "g", -1
		req.Topics = []kmsg.OffsetCommitRequestTopic{{Topic: "t", TopicID: c.nodes[0].view.Picture().Topic("t").ID,
			Partitions: []kmsg.OffsetCommitRequestTopicPartition{{Offset: int64(i), Metadata: new(string(c.values[i]))}}}}
		await(t, "a commit", func() bool {
			res, err := req.RequestWith(within(t), client)
			return err == nil && res.Topics[0].Partitions[0].ErrorCode == 0
		})
	}
	c.flip(0, 25, func(cfg *Config) { cfg.ScrubEvery = "1s" })
	n := c.nodes[0]
	await(t, "the repair", func() bool { return noted(n, "no longer needed") && !hasProblem(n, "damaged") })
	forPeople(t, n)
}
