package wiring

import (
	"context"
	"fmt"
	"time"

	"edged/partition"
)

const (
	// stuckAfter is how long the Core may take for one iteration, or a listener between two calls of Accept, before the
	// node counts as stuck.
	stuckAfter = 10 * time.Second
	// writerStuckAfter is how long one commit may take before the log writer counts as stuck. Some cards take 7 s for an
	// fsync, and a restart would only read the log from the same card.
	writerStuckAfter = 2 * time.Minute
)

// Alive returns what is stuck, nil if nothing is. It checks that the Core runs, the log writer finishes its commits,
// and every listener accepts connections. A slow disk does not matter. It returns within stuckAfter or when ctx ends.
func (n *Node) Alive(ctx context.Context) error {
	for _, l := range n.watched {
		if busy := l.Busy(); busy > stuckAfter {
			return fmt.Errorf("the listener at %v (%s) took no connection for %v", l.Addr(), l.Setting,
				busy.Round(time.Second))
		}
	}
	h := n.view.Host()
	if h == nil {
		return nil // not in a cluster yet
	}
	if wait := h.OldestSave(); wait > writerStuckAfter {
		return fmt.Errorf("the log writer has been at one commit for %v", wait.Round(time.Second))
	}
	ctx, cancel := context.WithTimeoutCause(ctx, stuckAfter, fmt.Errorf("the core took no turn for %v", stuckAfter))
	defer cancel()
	answered := make(chan struct{})
	go func() { h.Inspect(func(*partition.Core) {}); close(answered) }()
	select {
	case <-answered:
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}
