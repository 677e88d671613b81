//go:build linux

package test

import (
	"context"
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
)

func TestConsumerProtocol_offsetsSurviveAKillAndARestore(t *testing.T) {
	notInShort(t)
	t.Parallel()
	member := func(n *node) *kgo.Client {
		cl, err := kgo.NewClient(kgo.SeedBrokers(n.addr.Kafka), kgo.ConsumerGroup("g"), kgo.ConsumeTopics("t"),
			kgo.ServerSideBalancer(), kgo.DisableAutoCommit())
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(cl.Close)
		return cl
	}
	passOn := func(n *node, cl *kgo.Client, value string) {
		t.Helper()
		ctl{nodes: []*node{n}, stdin: value + "\n"}.must(t, "produce", "t")
		ctx, cancel := context.WithTimeout(t.Context(), 2*waitTimeout)
		defer cancel()
		var got []*kgo.Record
		for len(got) == 0 && ctx.Err() == nil {
			got = cl.PollFetches(ctx).Records()
		}
		if len(got) != 1 || string(got[0].Value) != value {
			t.Fatalf("%d records instead of %q", len(got), value)
		}
		eventually(t, "the commit of "+value, func() error { return cl.CommitRecords(ctx, got...) })
	}
	c := startCluster(t, 1)
	c.createTopic("t", 1, nil)
	n, dir := c.nodes[0], filepath.Join(t.TempDir(), "backup")
	first := member(n)
	passOn(n, first, "one")
	id, epoch := first.GroupMetadata()
	n.kill()
	n.start()
	n.awaitReadyz()
	passOn(n, first, "two")
	if nowID, nowEpoch := first.GroupMetadata(); nowID != id || nowEpoch != epoch {
		t.Errorf("member %s in epoch %d has become %s in %d", id, epoch, nowID, nowEpoch)
	}
	ctl{}.must(t, "--node", filepath.Join(n.data, "edged.sock"), "backup", dir)

	restored := newNode(t, "restored")
	if code, stderr := runEdged(t, "restore", dir, "--data-dir", restored.data); code != 0 {
		t.Fatalf("exit code %d: %s", code, stderr)
	}
	restored.start()
	restored.awaitReadyz()
	eventually(t, "the group is there without its member", func() error {
		if out := (ctl{nodes: []*node{restored}}).must(t, "--json", "group", "list"); !strings.Contains(out, `"Empty"`) {
			return fmt.Errorf("the groups are %s", out)
		}
		return nil
	})
	passOn(restored, member(restored), "three")
}
