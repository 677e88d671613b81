package storage

import (
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

func TestOnSyncTimed_getsOneDurationForEachSync(t *testing.T) {
	for _, delay := range []time.Duration{30 * time.Millisecond, 3 * slowSync} {
		synctest.Test(t, func(t *testing.T) {
			w := newWorld(t, 1)
			mustClose(t, w.s)
			var mu sync.Mutex
			var durations []time.Duration
			w.opts.OnSyncTimed = func(took time.Duration) {
				mu.Lock()
				defer mu.Unlock()
				durations = append(durations, took)
			}
			timed := func() []time.Duration {
				mu.Lock()
				defer mu.Unlock()
				return slices.Clone(durations)
			}
			w.s = mustOpen(t, w.hooks, w.opts)
			defer mustClose(t, w.s)
			w.hooks.set(func(op fsOp) error {
				if op.is(opSync, "*.log") && !op.after {
					time.Sleep(delay)
				}
				return nil
			})
			atOpen := len(timed())
			if err := w.s.Commit([]Update{create(99)}, true); err != nil {
				t.Fatal(err)
			}
			if got := timed()[atOpen:]; !slices.Equal(got, []time.Duration{delay}) {
				t.Errorf("a sync of %v was timed as %v", delay, got)
			}
		})
	}
}
