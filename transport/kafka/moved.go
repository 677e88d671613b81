package kafka

import (
	"context"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"
)

// Most clients sit a short pause out, and then nothing can have overtaken their batches. An error would only harm
// them: the Java client repeats several failed batches in reverse order. So a node that was paused first asks the other
// nodes whether they serve the client.

// move says whether a client may have used another node during one pause of this node.
type move struct {
	resumedAt  time.Time
	isPossible bool
}

// mayHaveMoved reports whether the client may have sent records through another node during the pause that has ended at
// resumedAt. The client was last heard before that pause at heardAt. All batches of a connection get the same result
// for one pause. The first call waits for a round trip, or for clientAgeTimeout.
func (c *conn) mayHaveMoved(resumedAt, heardAt time.Time) bool {
	last := c.fresh.move.Load()
	if last == nil || last.resumedAt.Before(resumedAt) {
		isForgotten := time.Since(heardAt) >= stickyIdleTimeout // The other node would no longer know the client.
		c.fresh.move.CompareAndSwap(last, &move{resumedAt, isForgotten || c.mayBeServedElsewhere(resumedAt)})
	}
	return c.fresh.move.Load().isPossible
}

// mayBeServedElsewhere is false only if every other node says that it does not serve the client.
func (c *conn) mayBeServedElsewhere(resumedAt time.Time) bool {
	s := c.s
	client := c.who.Load()
	others := s.cfg.Elsewhere.Others()
	unanswered := s.unansweredAfter.Load()
	hasFailedAlready := unanswered != nil && !unanswered.Before(resumedAt)
	if client == nil || len(others) < s.cfg.OtherNodes() || hasFailedAlready {
		return true
	}
	ctx, cancel := context.WithTimeout(context.Background(), clientAgeTimeout)
	defer cancel()
	var isServed atomic.Bool
	var calls errgroup.Group
	for _, node := range others {
		calls.Go(func() error {
			age, err := s.cfg.Elsewhere.ClientAge(ctx, node, *client)
			if age > 0 {
				isServed.Store(true)
			}
			return err
		})
	}
	if calls.Wait() != nil {
		s.unansweredAfter.Store(&resumedAt)
		return true
	}
	return isServed.Load()
}
