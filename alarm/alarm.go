// Package alarm has a timer for waits that mostly end in time.
//
// A timer for each request would wake another thread each time: the one that sleeps until the next timer. An Alarm sets its
// timer only when that has rung or is to ring earlier. In return it may ring when nothing is due.
package alarm

import (
	"sync"
	"time"
)

// An Alarm calls a function by the earliest time that it was given.
type Alarm struct {
	// Ring runs on a goroutine of its own. The Alarm has then forgotten all times: Ring calls By for what is not due yet.
	Ring func()

	mu    sync.Mutex
	rings time.Time // zero while timer is not set
	timer *time.Timer
}

// By has the alarm ring at t or earlier.
func (a *Alarm) By(t time.Time) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if !a.rings.IsZero() && !t.Before(a.rings) {
		return
	}
	if a.rings = t; a.timer == nil {
		a.timer = time.AfterFunc(time.Until(t), a.ring)
	} else {
		a.timer.Reset(time.Until(t))
	}
}

// Stop forgets all times. A call of Ring may have begun.
func (a *Alarm) Stop() {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.rings = (time.Time{}); a.timer != nil {
		a.timer.Stop()
	}
}

func (a *Alarm) ring() {
	a.mu.Lock()
	a.rings = time.Time{}
	a.mu.Unlock()
	a.Ring()
}
