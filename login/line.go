package login

import (
	"context"
	"fmt"
	"slices"
	"time"

	"edged/record"
)

// line is the queue for password checks. One client is checked at a time: the one from the address with the fewest
// wrong passwords, and of several who came first. So strangers wait for each other, and hold up nobody else.
type line struct {
	quick   bool // a look costs next to nothing, so nobody is refused without one
	taken   bool
	rests   time.Time // until then strangers have no turn
	waiting []*caller
}

// caller is somebody with a password.
type caller struct {
	from, name, both string        // its keys in strikes
	turn             chan struct{} // closed when the client may continue
	refused          bool          // its password is not checked
}

// enter waits for a turn.
func (s *strikes) enter(ctx context.Context, l *line, c *caller) error {
	s.mu.Lock()
	l.waiting = append(l.waiting, c)
	s.nextLocked(l)
	s.mu.Unlock()
	select {
	case <-c.turn:
		return nil
	case <-ctx.Done():
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if i := slices.Index(l.waiting, c); i >= 0 {
		l.waiting = slices.Delete(l.waiting, i, i+1)
	} else if !c.refused { // it has just had its turn
		l.taken = false
		s.nextLocked(l)
	}
	return fmt.Errorf("%w: %w", record.ErrBusy, ctx.Err())
}

// leave ends a turn. After a wrong password the line owes the machine some rest.
func (s *strikes) leave(l *line, right bool, took time.Duration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	l.taken = false
	if !right {
		if began := time.Now().Add(-took); l.rests.Before(began) {
			l.rests = began
		}
		l.rests = l.rests.Add(took + min(restFactor*took, longestRest))
		time.AfterFunc(time.Until(l.rests), func() {
			s.mu.Lock()
			defer s.mu.Unlock()
			s.nextLocked(l)
		})
	}
	s.nextLocked(l)
}

// nextLocked gives the turn to the next one, and refuses those who have too many wrong passwords.
func (s *strikes) nextLocked(l *line) {
	l.waiting = slices.DeleteFunc(l.waiting, func(c *caller) bool {
		c.refused = !l.quick && (s.pausing[c.both] >= maxPausing || s.pausing[c.from] >= maxPausingThere && !s.known[c.both])
		if c.refused {
			close(c.turn)
		}
		return c.refused
	})
	if l.taken {
		return
	}
	next, fewest, resting := -1, 0, time.Now().Before(l.rests)
	for i, c := range l.waiting {
		if n := s.wrongLocked(c); (n == 0 || !resting) && (next < 0 || n < fewest) {
			next, fewest = i, n
		}
	}
	if next >= 0 {
		l.taken = true
		close(l.waiting[next].turn)
		l.waiting = slices.Delete(l.waiting, next, next+1)
	}
}

// wrongLocked returns how many wrong passwords came from a client's address in the last minute; none where it has signed in.
func (s *strikes) wrongLocked(c *caller) int {
	if n := s.counts[c.from]; n != nil && !s.known[c.both] && time.Since(n.last) <= forgetAfter {
		return n.wrong
	}
	return 0
}
