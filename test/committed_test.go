package test

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// transactor writes each value to several topics in one transaction.
type transactor struct {
	*kgo.Client
	id string
}

func newTransactor(t *testing.T, id string, nodes ...*node) transactor {
	t.Helper()
	var seeds []string
	for _, n := range nodes {
		seeds = append(seeds, n.addr.Kafka)
	}
	var x transactor
	eventually(t, "a transactional producer starts", func() (err error) { // a client remembers that requests were missing
		if x.Client, err = kgo.NewClient(kgo.SeedBrokers(seeds...), kgo.TransactionalID(id), kgo.TransactionTimeout(10*time.Minute)); err != nil {
			return err
		}
		if _, _, err = x.ProducerID(t.Context()); err != nil {
			x.Close()
		}
		return err
	})
	t.Cleanup(x.Close)
	x.id = id
	return x
}

// begin leaves the transaction open.
func (x transactor) begin(ctx context.Context, value string, topics ...string) error {
	var records []*kgo.Record
	for _, topic := range topics {
		records = append(records, &kgo.Record{Topic: topic, Key: []byte(value), Value: []byte(value)})
	}
	return errors.Join(x.BeginTransaction(), x.ProduceSync(ctx, records...).FirstErr())
}

// addOffset commits an offset of topic a for the group with the producer's id.
func (x transactor) addOffset(ctx context.Context, offset int64) error {
	id, epoch, err := x.ProducerID(ctx)
	if err != nil {
		return err
	}
	added, err := (&kmsg.AddOffsetsToTxnRequest{TransactionalID: x.id, ProducerID: id, ProducerEpoch: epoch, Group: x.id}).RequestWith(ctx, x)
	if err != nil {
		return err
	}
	req := kmsg.NewPtrTxnOffsetCommitRequest()
	req.TransactionalID, req.Group, req.ProducerID, req.ProducerEpoch = x.id, x.id, id, epoch
	req.Topics = []kmsg.TxnOffsetCommitRequestTopic{{Topic: "a",
		Partitions: []kmsg.TxnOffsetCommitRequestTopicPartition{{Offset: offset, LeaderEpoch: -1}}}}
	resp, err := req.RequestWith(ctx, x)
	if err != nil {
		return err
	}
	return errors.Join(kerr.ErrorForCode(added.ErrorCode), kerr.ErrorForCode(resp.Topics[0].Partitions[0].ErrorCode))
}

// run commits the values ID-1, ID-2 and so on with their number as the offset, and aborts some others between them.
func (x transactor) run(ctx context.Context, stop *atomic.Bool, commits *atomic.Int64) error {
	for i := int64(1); !stop.Load(); i++ {
		if i%3 == 0 {
			if err := errors.Join(x.begin(ctx, "aborted", "a", "b", "c"), x.EndTransaction(ctx, kgo.TryAbort)); err != nil {
				return err
			}
		}
		err := errors.Join(x.begin(ctx, fmt.Sprint(x.id, "-", i), "a", "b", "c"), x.addOffset(ctx, i), x.EndTransaction(ctx, kgo.TryCommit))
		if err != nil {
			return err
		}
		commits.Add(1)
	}
	return nil
}

func TestBackup_restoresAllOfATransactionOrNothing(t *testing.T) {
	notInShort(t)
	t.Parallel()
	c := startCluster(t, 3)
	for _, topic := range []string{"a", "b"} {
		c.createTopic(topic, 3, nil)
	}
	c.createTopic("c", 1, map[string]string{"cleanup.policy": "compact"})
	all, dir := ctl{nodes: c.nodes}, filepath.Join(t.TempDir(), "backup")
	if err := newTransactor(t, "idle", c.nodes...).begin(t.Context(), "open", "a", "b"); err != nil {
		t.Fatal(err)
	}
	var stop atomic.Bool
	var commits [2]atomic.Int64
	var wg sync.WaitGroup
	defer wg.Wait()
	defer stop.Store(true)
	for i := range commits {
		x := newTransactor(t, fmt.Sprint("p", i), c.nodes...)
		wg.Go(func() {
			if err := x.run(t.Context(), &stop, &commits[i]); err != nil {
				t.Error(err)
			}
		})
	}
	var least int64
	for range 2 { // the second run continues transactions that the first has left out
		least = max(commits[0].Load(), commits[1].Load()) + 5
		eventually(t, "more commits", func() error {
			if min(commits[0].Load(), commits[1].Load()) < least {
				return errors.New("too few")
			}
			return nil
		})
		all.must(t, "backup", dir)
	}
	stop.Store(true)

	n := newNode(t, "restored")
	if code, stderr := runEdged(t, "restore", dir, "--data-dir", n.data); code != 0 {
		t.Fatalf("exit code %d: %s", code, stderr)
	}
	n.start()
	eventually(t, "the restored node is ready", n.ready)
	checkWholeTransactions(t, ctl{nodes: []*node{n}}, least)
}

// checkWholeTransactions compares the topics that transactor.run has written with the offsets of its groups.
func checkWholeTransactions(t *testing.T, c ctl, least int64) {
	var want []string
	for _, id := range []string{"p0", "p1"} {
		var group struct{ Offsets []struct{ Committed int64 } }
		if c.json(t, &group, "group", "describe", id); len(group.Offsets) != 1 || group.Offsets[0].Committed < least {
			t.Fatalf("group %s has %+v, and had committed %d", id, group, least)
		}
		for i := range group.Offsets[0].Committed {
			want = append(want, fmt.Sprint(id, "-", i+1))
		}
	}
	want = append(want, "z")
	slices.Sort(want)
	for _, topic := range []string{"a", "b", "c"} {
		ctl{nodes: c.nodes, stdin: "z\n"}.must(t, "produce", topic, "--key", "z") // an open transaction would hide it
		if got := slices.Sorted(strings.FieldsSeq(c.must(t, "consume", topic))); !slices.Equal(got, want) {
			t.Errorf("topic %s has\n%v\nwant\n%v", topic, got, want)
		}
	}
}

func TestCommitted_consumeDumpAndRepairShowOnlyCommittedRecords(t *testing.T) {
	notInShort(t)
	t.Parallel()
	c := startCluster(t, 1)
	c.createTopic("a", 1, nil)
	n, ctx, tool := c.nodes[0], t.Context(), ctl{nodes: c.nodes}
	x := newTransactor(t, "p", n)
	if err := errors.Join(
		x.begin(ctx, "1", "a"), x.EndTransaction(ctx, kgo.TryCommit), x.begin(ctx, "2", "a"), x.EndTransaction(ctx, kgo.TryCommit),
		x.begin(ctx, "aborted", "a"), x.EndTransaction(ctx, kgo.TryAbort), x.begin(ctx, "open", "a"),
	); err != nil {
		t.Fatal(err)
	}
	ctl{nodes: c.nodes, stdin: "3\n"}.must(t, "produce", "a")
	expect := func(what, got, want string) {
		t.Helper()
		if got != want {
			t.Errorf("%s: %q, want %q", what, got, want)
		}
	}
	expect("consume", tool.must(t, "consume", "a"), "1\n2\n")
	expect("consume --last", tool.must(t, "consume", "a", "--last", "2"), "1\n2\n")
	tool.must(t, "group", "reset", "g", "a", "--to", "8") // as a reader of uncommitted records would
	if out, stderr, code := tool.run(t, "consume", "a", "--group", "g"); out != "" || !strings.Contains(stderr, "open transaction") || code != 0 {
		t.Errorf("a group beyond the stable offset: exit code %d: %q %q", code, out, stderr)
	}
	n.stop()
	expect("dump", ctl{}.must(t, "dump", "--topic", "a", n.data), "1\n2\n3\n")

	manifests, err := filepath.Glob(filepath.Join(n.data, "store", "MANIFEST-*"))
	for _, name := range manifests {
		err = errors.Join(err, os.Remove(name))
	}
	if err != nil {
		t.Fatal(err)
	}
	salvaged, _, _ := ctl{}.run(t, "dump", "--topic", "a", n.data)
	expect("dump of a damaged store", salvaged, "1\n2\n3\n")
	ctl{}.must(t, "repair", n.data)
	n.start()
	eventually(t, "the open transaction is aborted", func() error {
		if got, stderr, _ := tool.run(t, "consume", "a"); got != "1\n2\n3\n" {
			return fmt.Errorf("%q %s", got, stderr)
		}
		return nil
	})
	if err := x.EndTransaction(ctx, kgo.TryCommit); err == nil {
		t.Error("the producer commits a transaction that the repair has aborted")
	}
}
