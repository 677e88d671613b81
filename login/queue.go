package login

import (
	"context"
	"fmt"
	"math"
	"slices"
	"time"

	"edged/record"
)

// checkQueue runs one password check at a time. The client whose address has the fewest failures goes first, then the
// one that came first. So guessers wait for each other and do not delay other clients. failureLimiter.mu guards it.
type checkQueue struct {
	slots *slots
	// busy is set from the moment a caller is admitted until it calls leave.
	busy          bool
	cooldownUntil time.Time // until then, addresses with failures are not admitted
	waiting       []*caller
}

// enter waits until the client is admitted; leave must follow. It fails if the client disconnects, or finds no free
// slot within slotTimeout.
func (s *failureLimiter) enter(ctx context.Context, l *checkQueue, c *caller) error {
	s.mu.Lock()
	l.waiting = append(l.waiting, c)
	blocked := s.blockedLocked(l, c)
	c.slowed = blocked
	if !blocked {
		s.nextLocked(l)
	}
	s.mu.Unlock()
	select {
	case <-c.admitted:
		return nil
	default:
	}
	timeout := time.NewTicker(slotTimeout)
	defer timeout.Stop()
	for {
		select {
		case <-c.admitted:
			return nil
		case <-timeout.C:
		case <-ctx.Done():
		}
		if err := s.giveUp(ctx, l, c); err != nil {
			return err
		}
	}
}

// giveUp removes a client from the queue if it has disconnected or has no free slot, and returns why.
func (s *failureLimiter) giveUp(ctx context.Context, l *checkQueue, c *caller) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	i := slices.Index(l.waiting, c)
	blocked := i >= 0 && s.blockedLocked(l, c)
	switch {
	case !blocked && ctx.Err() == nil:
		return nil
	case i >= 0:
		l.waiting = slices.Delete(l.waiting, i, i+1)
	default: // it was admitted just now: admit the next one
		l.busy = false
		s.nextLocked(l)
	}
	if blocked {
		return errTooMany
	}
	return fmt.Errorf("%w: %w", record.ErrBusy, ctx.Err())
}

// leave releases the queue. After a failed check it delays the next one, to bound the CPU time that guessing takes.
func (s *failureLimiter) leave(l *checkQueue, right bool, took time.Duration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	l.busy = false
	if !right {
		if began := time.Now().Add(-took); l.cooldownUntil.Before(began) {
			l.cooldownUntil = began
		}
		l.cooldownUntil = l.cooldownUntil.Add(took + min(cooldownFactor*took, maxCooldown))
		if rest := time.Until(l.cooldownUntil); rest > 0 {
			time.AfterFunc(rest, func() {
				s.mu.Lock()
				defer s.mu.Unlock()
				s.nextLocked(l)
			})
		}
	}
	s.nextLocked(l)
}

// nextLocked admits the best-ranked client that has a free slot.
func (s *failureLimiter) nextLocked(l *checkQueue) {
	if l.busy {
		return
	}
	next, fewest, coolingDown := -1, 0, time.Now().Before(l.cooldownUntil)
	for i, c := range l.waiting {
		if n := s.rankLocked(c); (n == 0 || !coolingDown) && (next < 0 || n < fewest) && !s.blockedLocked(l, c) {
			if next, fewest = i, n; n == 0 {
				break
			}
		}
	}
	if next >= 0 {
		l.busy = true
		close(l.waiting[next].admitted)
		l.waiting = slices.Delete(l.waiting, next, next+1)
	}
}

// rankLocked orders a queue, lowest first. It is the number of recent wrong passwords from a client's address, or 0 if
// the user has signed in from there. A password that is known to be wrong comes last.
func (s *failureLimiter) rankLocked(c *caller) int {
	switch {
	case s.wrong[c.password]:
		return math.MaxInt
	case s.known[c.both]:
		return 0
	}
	return s.recentLocked(c.from)
}
