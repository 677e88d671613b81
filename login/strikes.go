package login

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"time"

	"edged/record"
)

const (
	// usualPause is what a wrong password costs. From the tenth in a minute on, for one name or from one address, each costs
	// longer, up to longestPause.
	usualPause   = time.Second
	longestPause = 10 * time.Second
	manyStrikes  = 10
	forgetAfter  = time.Minute
	// maxPausing is how many wrong passwords for one name pause at a time at one address, maxPausingThere how many for all names.
	// What comes meanwhile is refused after a pause too, without a look at it, so that a flood costs next to nothing.
	// A user who has signed in from there goes on, and so does everybody else while it is one name that floods.
	maxPausing      = 4
	maxPausingThere = 16
	// After a wrong password nobody looks at another one for restFactor times as long as that took, at most longestRest: guessing
	// has no more than a quarter of one core. A client from an address without wrong passwords does not wait for that.
	restFactor  = 3
	longestRest = time.Second
	// maxNoted bounds the names and addresses with wrong passwords, and the users known at an address; maxNotedName what is
	// kept of a name, in bytes: that of a stranger may be as long as a request, that of a user is not longer.
	maxNoted     = 4096
	maxNotedName = 64
)

// errTooMany is the answer to an address that tries too much.
var errTooMany = &record.Error{Code: record.ErrNotSignedIn.Code, Message: "too many wrong passwords came from there; wait a minute"}

// News reports whether a failed sign-in is worth a line in the log: those of a flood that are refused without a look are not.
func News(err error) bool {
	var e *record.Error
	return !errors.As(err, &e) || e != errTooMany
}

// strikes are the wrong passwords of the last minute.
type strikes struct {
	mu        sync.Mutex
	passwords line              // looking at one takes long
	proofs    line              // of SCRAM, which do not wait for passwords
	counts    map[string]*count // by "@address" and "=name"; "?address" of strangers
	pausing   map[string]int    // by "@address" and "=name@address"
	known     map[string]bool   // by "=name@address": users who have signed in from there
}

type count struct {
	wrong int
	last  time.Time
}

// noted returns what is kept of a name.
func noted(name string) string { return strings.Clone(name[:min(len(name), maxNotedName)]) }

func (s *strikes) init() {
	s.proofs.quick = true
	s.counts, s.pausing, s.known = map[string]*count{}, map[string]int{}, map[string]bool{}
}

// try runs check in its turn, and pauses if it returns false.
func (s *strikes) try(ctx context.Context, l *line, from, name string, check func() bool) error {
	began := time.Now()
	c := &caller{from: "@" + from, name: "=" + noted(name), turn: make(chan struct{})}
	c.both = c.name + c.from
	if err := s.enter(ctx, l, c); err != nil {
		return err
	}
	if c.refused {
		s.mu.Lock()
		pause := s.pauseLocked(c.from)
		s.mu.Unlock()
		Wait(ctx, pause-time.Since(began))
		return errTooMany
	}
	began = time.Now()
	right := check()
	places, pause := s.judge(c, right)
	s.leave(l, right, time.Since(began))
	if right {
		return nil
	}
	defer s.unpause(places)
	Wait(ctx, pause-time.Since(began)) // how long a look takes would tell whose password it was
	if ctx.Err() != nil {
		return fmt.Errorf("%w: %w", ErrWrong, ctx.Err())
	}
	return ErrWrong
}

// judge notes whether a password was right. It returns for how long a wrong one pauses, and where.
func (s *strikes) judge(c *caller, right bool) (places []string, pause time.Duration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if right {
		if len(s.known) >= maxNoted {
			clear(s.known)
		}
		s.known[c.both] = true
		return nil, 0
	}
	places = []string{c.both}
	if !s.known[c.both] {
		places = append(places, c.from)
	}
	for _, place := range places {
		s.pausing[place]++
	}
	return places, s.pauseLocked(c.from, c.name)
}

func (s *strikes) unpause(places []string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, place := range places {
		if s.pausing[place]--; s.pausing[place] == 0 {
			delete(s.pausing, place)
		}
	}
}

// Stranger notes a client that does not sign in at all, and reports whether that is worth a line in the log: once a minute for
// an address, because such clients come again and again.
func (d *Desk) Stranger(from string) bool {
	s := &d.strikes
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.countLocked("?"+from, time.Now()) == 1
}

// pauseLocked notes a wrong password, by address and by name, and returns what it costs.
func (s *strikes) pauseLocked(by ...string) time.Duration {
	now, most := time.Now(), 0
	for _, key := range by {
		most = max(most, s.countLocked(key, now))
	}
	return min(usualPause*time.Duration(max(1, most-manyStrikes+2)), longestPause)
}

// countLocked returns how often something has come within a minute of the time before.
func (s *strikes) countLocked(key string, now time.Time) int {
	if len(s.counts) >= maxNoted {
		for old, c := range s.counts {
			if now.Sub(c.last) > forgetAfter {
				delete(s.counts, old)
			}
		}
		if len(s.counts) >= maxNoted {
			clear(s.counts)
		}
	}
	c := s.counts[key]
	if c == nil || now.Sub(c.last) > forgetAfter {
		c = &count{last: now}
		s.counts[key] = c
	}
	c.wrong++
	if !strings.HasPrefix(key, "?") { // a stranger's minute begins with its first line
		c.last = now
	}
	return c.wrong
}
