package kafka

import (
	"sync"
	"time"
)

// alarm ends the wait of a connection's fetch. Its timer is only set when it has rung or is to ring earlier: a timer for each
// fetch would wake another thread each time.
type alarm struct {
	mu    sync.Mutex
	fetch *fetching // nil while none is at work
	until time.Time // it waits
	rings time.Time // zero while timer is not set
	timer *time.Timer
}

// set ends the wait of f after a time.
func (a *alarm) set(f *fetching, wait time.Duration) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.fetch, a.until = f, time.Now().Add(wait)
	f.over.Store(false)
	switch {
	case a.timer == nil:
		a.rings, a.timer = a.until, time.AfterFunc(wait, a.ring)
	case a.rings.IsZero() || a.until.Before(a.rings):
		a.rings = a.until
		a.timer.Reset(wait)
	}
}

// clear forgets the fetch, which has ended.
func (a *alarm) clear() {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.fetch = nil
}

func (a *alarm) ring() {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.rings = time.Time{}
	if left := time.Until(a.until); a.fetch != nil && left > 0 {
		a.rings = a.until
		a.timer.Reset(left)
		return
	}
	a.endLocked()
}

// stop ends the wait at once, for a connection that has ended.
func (a *alarm) stop() {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.timer != nil {
		a.timer.Stop()
	}
	a.endLocked()
}

func (a *alarm) endLocked() {
	if f := a.fetch; f != nil {
		a.fetch = nil
		f.over.Store(true)
		f.Wake(false)
	}
}
