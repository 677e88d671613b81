package wiring

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"edged/partition"
	"edged/record"
	"edged/storage"
	"edged/transport/wire"
)

// produceTo puts a record into a partition of t and waits until a majority has it.
func produceTo(t *testing.T, nodes []*testNode, p int32, value string) {
	t.Helper()
	batch := record.NewBuilder(record.None, 1<<16)
	batch.Append(1, nil, []byte(value), nil)
	built := batch.Build()
	await(t, "a record of partition "+fmt.Sprint(p)+" is acknowledged", func() bool {
		for _, n := range nodes {
			done := make(chan wire.ProduceResponse, 1)
			n.Broker().Produce(wire.ProduceRequest{Topic: "t", Partition: p, Acks: wire.AcksAll, Epoch: record.NoEpoch, Batch: append(record.Batch(nil), built...)}, func(r wire.ProduceResponse) { done <- r })
			if r := <-done; r.Err == nil {
				return true
			}
		}
		return false
	})
}

// whole reports whether all copies of t on all nodes are in service, voters, and as far as each other.
func whole(nodes []*testNode) bool {
	for _, n := range nodes {
		h := n.view.Host()
		if h == nil || !n.view.CaughtUp() {
			return false
		}
		if v := h.Partition(record.MetadataGroup).View(); v.Role == partition.RoleDamaged || len(v.Voters) != len(nodes) {
			return false
		}
		for _, p := range n.view.Picture().Topic("t").Partitions {
			part := h.Lookup(p.Group)
			if part == nil || len(p.Replicas) != len(nodes) || len(p.Adding)+len(p.Removing) > 0 {
				return false
			}
			if v := part.View(); v.Role == partition.RoleDamaged || v.Role == partition.RoleNone || len(v.Voters) != len(nodes) || v.Leader == record.NoNode {
				return false
			}
			if n.store.Damage(p.Group) != nil {
				return false
			}
			high := nodes[0].view.Host().Partition(p.Group).HighWatermark()
			if _, _, next, ok := n.store.Bounds(p.Group); !ok || next != high {
				return false
			}
		}
	}
	return true
}

func noted(n *testNode, part string) bool {
	events, _ := n.board.Events.After(0)
	for _, e := range events {
		if strings.Contains(e.Text, part) {
			return true
		}
	}
	return false
}

// forPeople fails if what a node tells has words from inside: numbers of groups, names of a library's parts.
func forPeople(t *testing.T, n *testNode) {
	t.Helper()
	events, _ := n.board.Events.After(0)
	texts := n.describeSelf().Problems
	for _, e := range events {
		texts = append(texts, e.Text)
	}
	for _, text := range texts {
		if regexp.MustCompile(`group \d|<|pebble|raft:`).MatchString(text) {
			t.Errorf("an operator reads: %s", text)
		}
	}
}

// What damage is called does not depend on whether the metadata is read yet: it waits for the name, not for long.
func TestUnnamed_waitsForTheName(t *testing.T) {
	virtual(t, func(t *testing.T) {
		n := startNode(t, 0)
		awaitReady(t, n)
		n.onStorage(storage.Event{Kind: storage.EventCorruption, Err: &storage.CorruptError{Group: 1 << 20, Index: 7, What: "entry", Cause: errors.New("wrong checksum")}})
		if noted(n, "wrong checksum") {
			t.Error("it is reported without a name at once")
		}
		if _, err := n.Broker().CreateTopic(t.Context(), wire.CreateTopicRequest{Name: "t", Partitions: 1}); err != nil {
			t.Fatal(err)
		}
		n.health.deferred.mu.Lock()
		n.health.deferred.list[0].group = n.view.Picture().Topic("t").Partitions[0].Group
		n.health.deferred.mu.Unlock()
		n.wake()
		await(t, "it is reported with its name", func() bool { return noted(n, "t/0: stored data is damaged: entry 7: entry: wrong checksum") })
		forPeople(t, n)
	})
}

// A card has forgotten what it had said it had written: the data of partitions and of the metadata. The node goes on, says
// so, and fetches all of it again from the others; no operator has to act, and nothing is missing.
func TestMend_aCardThatForgotIsFilledAnew(t *testing.T) {
	t.Parallel()
	virtualOnFiles(t, func(t *testing.T) {
		nodes := startCluster(t, 3)
		await(t, "all copies", func() bool { return whole(nodes) })
		put := func(n int) {
			for p := range int32(6) {
				for i := range n {
					produceTo(t, nodes, p, fmt.Sprintf("%d %d", p, i))
				}
			}
		}
		put(5)
		dir, join := nodes[2].cfg.DataDir, nodes[0].Addrs().Gossip
		nodes[2].stop()
		old := t.TempDir()
		if err := os.CopyFS(old, os.DirFS(filepath.Join(dir, "store"))); err != nil {
			t.Fatal(err)
		}
		nodes[2] = startNodeIn(t, dir, 3, join)
		await(t, "all copies again", func() bool { return whole(nodes) })
		put(5)
		await(t, "all have it", func() bool { return whole(nodes) })
		nodes[2].stop()
		if err := os.RemoveAll(filepath.Join(dir, "store")); err != nil {
			t.Fatal(err)
		}
		if err := os.CopyFS(filepath.Join(dir, "store"), os.DirFS(old)); err != nil {
			t.Fatal(err)
		}
		nodes[2] = startNodeIn(t, dir, 3, join)
		await(t, "the loss is noticed", func() bool { return noted(nodes[2], partition.ErrLostWrites.Error()) })
		await(t, "all copies after the loss", func() bool { return whole(nodes) })
		put(1)
		await(t, "all copies at the end", func() bool { return whole(nodes) })
		for p, part := range nodes[2].view.Picture().Topic("t").Partitions {
			st, ok := nodes[2].store.State(part.Group)
			if !ok || st.Err != nil || st.NextOffset < 11 {
				t.Errorf("partition %d ends at %d, %v", p, st.NextOffset, st.Err)
			}
		}
	})
}

// flipWhere flips a bit of the one table that holds what, or data file: a replica that lags gets many records in one commit.
func flipWhere(t *testing.T, dir string, what []byte) {
	t.Helper()
	tables, err := filepath.Glob(filepath.Join(dir, "*.sst"))
	data, err2 := filepath.Glob(filepath.Join(dir, "data", "*.data"))
	if err != nil || err2 != nil {
		t.Fatal(err, err2)
	}
	for _, name := range append(tables, data...) {
		b, err := os.ReadFile(name)
		if err != nil {
			t.Fatal(err)
		}
		if at := bytes.Index(b, what); at >= 0 {
			b[at] ^= 1
			if err := os.WriteFile(name, b, 0o600); err != nil {
				t.Fatal(err)
			}
			return
		}
	}
	t.Fatalf("none of %d files holds the record", len(tables)+len(data))
}
