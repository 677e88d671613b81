package main

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"edged/node/wiring"
)

// A node whose disk failed and takes writes again is made again, with pauses that grow while that does not last. Any
// other end is the end.
func TestRestarted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const steadyFor = wiring.SteadyFor
		other := errors.New("another fault")
		var at []time.Duration
		began := time.Now()
		var running atomic.Pointer[wiring.Node]
		waits := 0
		status := func(line string) {
			if waits++; line != "waiting for the disk" {
				t.Errorf("the status is %q", line)
			}
		}
		err := runWithReopen(t.Context(), &running, status, func(context.Context) error {
			at = append(at, time.Since(began))
			if running.Swap(&wiring.Node{}) != nil || waits != len(at)-1 {
				t.Errorf("before life %d a node that had ended was taken for running, or %d times the disk was waited for", len(at), waits)
			}
			switch len(at) {
			case 3:
				time.Sleep(steadyFor + 1)
			case 5:
				return other
			}
			return &wiring.ReopenError{Cause: errors.New("full")}
		})
		want := []time.Duration{0, time.Second, 3 * time.Second, 4*time.Second + steadyFor + 1, 6*time.Second + steadyFor + 1}
		if err != other || len(at) != len(want) {
			t.Fatalf("ended with %v after %v", err, at)
		}
		for i := range want {
			if at[i] != want[i] {
				t.Errorf("life %d began after %v, not %v", i+1, at[i], want[i])
			}
		}
		ctx, cancel := context.WithCancel(t.Context())
		lives := 0
		err = runWithReopen(ctx, &running, status, func(context.Context) error {
			lives++
			cancel()
			return &wiring.ReopenError{Cause: other}
		})
		if lives != 1 || !errors.Is(err, other) {
			t.Errorf("a node that was told to stop had %d lives: %v", lives, err)
		}
	})
}

// The watchdog spares a process that waits for its disk, but not for ever.
func TestAliveness_whileTheDiskIsWaitedFor(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var running alive
		check := livenessCheck(func() alive { return running })
		for range 2 {
			for began := time.Now(); time.Since(began) <= maxTimeWithoutNode; time.Sleep(20 * time.Second) {
				if err := check(t.Context()); err != nil {
					t.Fatalf("after %v: %v", time.Since(began), err)
				}
			}
			if check(t.Context()) == nil {
				t.Error("no node comes, and that is called alive")
			}
			running = func(context.Context) error { return nil }
			if err := check(t.Context()); err != nil {
				t.Errorf("a node that runs: %v", err)
			}
			running = nil
		}
	})
}
