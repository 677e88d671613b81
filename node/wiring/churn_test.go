package wiring

import (
	"context"
	"fmt"
	"runtime/pprof"
	"strings"
	"testing"

	"edged/client"
	"edged/record"
)

func TestDeletedTopic_leavesNoViewAndNoHistory(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		n := startCluster(t, 1)[0]
		post(t, n, "/topics/t?partition=0", "v")
		group := n.view.Picture().Topic("t").Partitions[0].Group
		changes := func() int { return len(n.view.LeaderChanges(func(g record.GroupID) bool { return g == group })) }
		await(t, "a leader change", func() bool { return changes() > 0 })
		admin, done := adminOf(t, n)
		defer done()
		if err := admin.DeleteTopic(within(t), "t"); err != nil {
			t.Fatal(err)
		}
		await(t, "the release", func() bool { return n.view.Host().Lookup(group) == nil && changes() == 0 })
	})
}

func TestDeletedTopic_leavesNoSender(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		n := startCluster(t, 1)[0]
		// A goroutine inherits the labels of the one that starts it, which tells these senders from those of other tests.
		senders := func() bool {
			var profile strings.Builder
			if err := pprof.Lookup("goroutine").WriteTo(&profile, 1); err != nil {
				t.Fatal(err)
			}
			for stack := range strings.SplitSeq(profile.String(), "\n\n") {
				if strings.Contains(stack, t.Name()+`"`) && strings.Contains(stack, "client.(*sender).run") {
					return true
				}
			}
			return false
		}
		pprof.Do(within(t), pprof.Labels("test", t.Name()), func(context.Context) {
			for p := range int32(6) {
				b, done := record.NewBuilder(record.None, 1<<10), make(chan error, 1)
				b.Append(1, nil, fmt.Append(nil, p), nil)
				n.ports.router.Append(client.Forward{Topic: "t", Partition: p, Batch: b.Build(), Done: func(f client.Forwarded) { done <- f.Err }})
				if err := <-done; err != nil {
					t.Fatal(err)
				}
			}
		})
		if !senders() {
			t.Fatal("the profile shows no sender")
		}
		admin, done := adminOf(t, n)
		defer done()
		if err := admin.DeleteTopic(within(t), "t"); err != nil {
			t.Fatal(err)
		}
		await(t, "the end of the senders", func() bool { return !senders() })
	})
}
