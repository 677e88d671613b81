package wiring

import (
	"fmt"
	"maps"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"edged/record"
	"edged/test/kit/testrun"
	"edged/transport/wire"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
)

// states writes states of devices to the compacted topic "states", and knows what a reader has to find.
type states struct {
	t      *testing.T
	newest map[string]string
	count  int
}

func (s *states) write(nodes []*testNode, n, keys int) {
	s.t.Helper()
	c := kafkaClient(s.t, nodes, kgo.ProducerBatchMaxBytes(16<<10)) // the last batch is never compacted
	defer c.Close()
	var records []*kgo.Record
	for range n {
		key, value := fmt.Sprintf("device-%d", s.count%keys), fmt.Sprintf("%0200d", s.count)
		r := &kgo.Record{Topic: "states", Key: []byte(key), Value: []byte(value)}
		if s.newest[key] = value; s.count%(keys*7) == 3 {
			r.Value = nil
			delete(s.newest, key)
		}
		records = append(records, r)
		s.count++
	}
	if err := c.ProduceSync(within(s.t), records...).FirstErr(); err != nil {
		s.t.Fatal(err)
	}
}

// check reads the topic as Kafka's clients do and as edged's own do, through each of the nodes.
func (s *states) check(nodes []*testNode) (records int) {
	s.t.Helper()
	for _, n := range nodes {
		got, last := map[string]string{}, int64(-1)
		c := kafkaClient(s.t, []*testNode{n}, kgo.ConsumeTopics("states"), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()))
		for records = 0; last < int64(s.count)-1; {
			fs := c.PollFetches(within(s.t))
			if err := fs.Err0(); err != nil {
				s.t.Fatalf("after offset %d: %v", last, err)
			}
			fs.EachRecord(func(r *kgo.Record) {
				if r.Offset <= last {
					s.t.Errorf("offset %d comes after %d", r.Offset, last)
				}
				last = r.Offset
				records++
				if got[string(r.Key)] = string(r.Value); r.Value == nil {
					delete(got, string(r.Key))
				}
			})
		}
		c.Close()
		if !maps.Equal(got, s.newest) {
			s.t.Fatalf("a Kafka client found %d states, %d are there, or they differ", len(got), len(s.newest))
		}
		clear(got)
		for _, r := range readAll(s.t, n, "states") {
			if got[string(r.Key)] = string(r.Value); r.Value == nil {
				delete(got, string(r.Key))
			}
		}
		if !maps.Equal(got, s.newest) {
			s.t.Fatalf("a native client found %d states, %d are there, or they differ", len(got), len(s.newest))
		}
	}
	return records
}

// compacted makes passes on all nodes until they all have compacted the topic beyond an offset.
//
// A node's own sweep may have stopped anywhere before that offset. So the records after it must be due by themselves: at
// least 700 of those that write makes, and as many as there are keys unless the topic has a lower dirty ratio.
func (s *states) compacted(nodes []*testNode, beyond record.Offset) {
	s.t.Helper()
	g := nodes[0].view.Picture().Topic("states").Partitions[0].Group
	for _, n := range nodes {
		await(s.t, "compacted", func() bool {
			n.retention.Compact()
			base, _, _, ok := n.store.Bounds(g)
			return ok && base.NextOffset > beyond
		})
	}
}

func TestCompact_clientsFindTheNewestStateOfEachDevice(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		nodes := startClusterWith(t, 1, smallTables)
		s := makeStates(t, nodes[0], nil)
		for range 3 {
			s.write(nodes, 5000, 50)
			s.compacted(nodes, record.Offset(s.count)-1000)
			if n := s.check(nodes); n > 1100 {
				t.Errorf("%d records are left of 50 devices", n)
			}
		}
		g := nodes[0].view.Picture().Topic("states").Partitions[0].Group
		if size := nodes[0].store.Size(g); size > 5000*200/2 {
			t.Errorf("%d bytes are left", size)
		}
	})
}

// Copies are compacted each for itself; readers find the same on all of them, after the death of the leader too, and on a
// node that comes late and has to be given what is left.
func TestCompact_everyCopyHasTheSameStates(t *testing.T) {
	testrun.SkipIn(t, testrun.Raced, "it takes seconds with the race detector")
	t.Parallel()
	virtual(t, func(t *testing.T) {
		nodes := startClusterWith(t, 3, smallTables)
		s := makeStates(t, nodes[0], nil)
		s.write(nodes, 5000, 50)
		s.compacted(nodes[:2], 4000)
		s.check(nodes)
		late := startNodeWith(t, t.TempDir(), smallTables, 3, nodes[0].Addrs().Gossip)
		await(t, "the node joins", func() bool { return late.notReady() == nil && late.view.CaughtUp() })
		g := nodes[0].view.Picture().Topic("states").Partitions[0].Group
		leader := leaderOf(t, nodes, "states").view.Self()
		for i, n := range nodes {
			if n.ident.Get().Node == leader {
				n.die()
				nodes = append(nodes[:i:i], nodes[i+1:]...)
				break
			}
		}
		nodes = append(nodes, late)
		await(t, "another leader", func() bool {
			now, _ := nodes[0].view.Leader(g)
			return now != leader && now != record.NoNode
		})
		for _, n := range nodes {
			await(t, "it is away", func() bool { return !n.view.Up()[leader] })
		}
		if _, err := nodes[0].Broker().RemoveNode(within(t), wire.RemoveNodeRequest{Node: leader}); err != nil {
			t.Fatal(err)
		}
		await(t, "the late node has a copy", func() bool {
			_, _, next, ok := late.store.Bounds(g)
			return ok && next >= record.Offset(s.count)
		})
		s.write(nodes, 1000, 50)
		s.check(nodes)
		s.compacted(nodes, 4500)
		s.check(nodes)
	})
}

// The log start may move into what compaction left: by a request, and by the retention of a topic that does both.
func TestCompact_recordsThatAreLeftCanBeDeleted(t *testing.T) {
	testrun.SkipIn(t, testrun.Raced, "it takes seconds with the race detector")
	t.Parallel()
	virtual(t, func(t *testing.T) {
		nodes := startClusterWith(t, 3, smallTables)
		s := makeStates(t, nodes[0], map[string]string{"cleanup.policy": "compact,delete", "min.cleanable.dirty.ratio": "0.1"})
		const keys = 1500
		for range 8 {
			s.write(nodes, 500, keys)
		}
		s.compacted(nodes[:2], 3000)
		s.check(nodes)
		g := nodes[0].view.Picture().Topic("states").Partitions[0].Group
		from := func(offset, first int64) {
			t.Helper()
			for _, n := range nodes {
				await(t, "the log start", func() bool { return n.view.Host().Lookup(g).LogStart() == record.Offset(offset) })
				if r := consume(t, []*testNode{n}, "states", 1); r[0].Offset < offset || r[0].Offset > first {
					t.Errorf("the log starts at %d, and the first record is %d", offset, r[0].Offset)
				}
			}
		}
		admin := kadm.NewClient(kafkaClient(t, nodes))
		to := kadm.Offsets{}
		to.AddOffset("states", 0, 2800, -1)
		if _, err := admin.DeleteRecords(within(t), to); err != nil {
			t.Fatal(err)
		}
		from(2800, 2801)
		for i := range 8 {
			s.write(nodes, 250, keys)
			if i == 2 { // as a sweep may: it leaves fewer records in the log than the segment has
				nodes[2].retention.Compact()
			}
		}
		s.compacted(nodes, 5000)
		from(2800, 5000)
		to = kadm.Offsets{}
		to.AddOffset("states", 0, 5900, -1)
		if _, err := admin.DeleteRecords(within(t), to); err != nil {
			t.Fatal(err)
		}
		from(5900, 5901)
		for _, n := range nodes {
			if k := n.store.Kept(g); k.Bytes > 0 {
				if base, _, _, _ := n.store.Bounds(g); base.NextOffset <= 5900 {
					t.Errorf("%+v is kept before the log start", k)
				}
			}
		}
	})
}

// The settings say what waits: records that are too young, or too few; and what does not, whatever their number.
func TestCompact_settingsSayWhen(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		n := startClusterWith(t, 1, smallTables)[0]
		s := makeStates(t, n, map[string]string{"min.compaction.lag.ms": "3600000"})
		g := n.view.Picture().Topic("states").Partitions[0].Group
		look := func(set map[string]string) (compacted bool) {
			t.Helper()
			if err := n.Broker().AlterTopic(t.Context(), wire.AlterTopicRequest{Name: "states", Set: set}); err != nil {
				t.Fatal(err)
			}
			await(t, "the settings", func() bool {
				have := n.view.Picture().Topic("states").Configs.Map()
				for k, v := range set {
					if have[k] != v {
						return false
					}
				}
				return true
			})
			was := n.retention.Passes()
			await(t, "a look", func() bool { // the node may be about to have one by itself
				if n.retention.Compacting() {
					return false
				}
				n.retention.Compact()
				return true
			})
			return n.retention.Passes() > was
		}
		s.write([]*testNode{n}, 2000, 1000)
		if look(map[string]string{"min.cleanable.dirty.ratio": "0.1"}) {
			t.Error("records younger than min.compaction.lag.ms were compacted")
		}
		time.Sleep(10 * time.Millisecond) // Computing takes no virtual time, so the records may still have no age.
		if !look(map[string]string{"min.compaction.lag.ms": "1"}) {
			t.Error("old records were not compacted")
		}
		s.write([]*testNode{n}, 400, 1000)
		if look(map[string]string{"min.cleanable.dirty.ratio": "0.9"}) {
			t.Error("a few new records were compacted")
		}
		time.Sleep(10 * time.Millisecond)
		if !look(map[string]string{"max.compaction.lag.ms": "2"}) {
			t.Error("records older than max.compaction.lag.ms wait on")
		}
		if n.retention.CompactionDue(n.view.Picture().Topic("states"), g) {
			t.Error("what stays in the log is looked at again and again")
		}
		if kept := n.store.Kept(g); kept.Records == 0 || kept.Records > 1000 {
			t.Errorf("%+v", kept)
		}
		s.check([]*testNode{n})
	})
}

// A full node says how much space compaction needs.
func TestCompact_saysWhatItNeeds(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		var low atomic.Bool
		n := startNodeWith(t, "data", func(_ *Config, o *Options) { o.FS = lowFS{vfs.NewMem(), &low} }, 0)
		await(t, "ready", func() bool { return n.unready() == nil })
		low.Store(true)
		problems := func() string {
			n.view.Host().LookForRoom()
			return strings.Join(n.describeSelf().Problems, "\n")
		}
		if got := problems(); !strings.Contains(got, "less than 16 MiB free") || strings.Contains(got, "compaction") {
			t.Errorf("without compacted topics: %s", got)
		}
		low.Store(false)
		n.view.Host().LookForRoom()
		makeStates(t, n, nil)
		writer := kafkaClient(t, []*testNode{n}, kgo.ProducerBatchCompression(kgo.NoCompression()))
		for i := range 50 {
			r := &kgo.Record{Topic: "states", Key: []byte{byte(i)}, Value: make([]byte, 64<<10)}
			if err := writer.ProduceSync(within(t), r).FirstErr(); err != nil {
				t.Fatal(err)
			}
		}
		low.Store(true)
		await(t, "it says that it needs 3 MiB more", func() bool {
			got := problems()
			return strings.Contains(got, "less than 16 MiB free") && strings.Contains(got, "the compaction of a topic needs 3 MiB more")
		})
	})
}
