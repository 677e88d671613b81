package partition

import (
	"context"
	"runtime"

	"edged/record"
)

// A Watcher waits for changes of partitions without a goroutine.
type Watcher interface {
	// Wake follows each change, and must not block. If here is set, the caller holds no lock and has time for some work. Else
	// Wake must not call the Partition.
	Wake(here bool)
}

// waiters are those who wait for a change of a Partition, under its mutex.
type waiters struct {
	changed chan struct{} // closed at the next change; nil while nobody waits
	// The watchers. Most partitions have one at most, which comes and goes with each fetch: that needs no map.
	first   Watcher
	more    map[Watcher]struct{}
	watched bool    // there was a watcher since the last change
	later   Watcher // wakeAfter wakes this one
	changes uint32
}

// watchers yields all watchers.
func (ws *waiters) watchers(yield func(Watcher) bool) {
	if ws.first != nil && !yield(ws.first) || len(ws.more) == 0 {
		return
	}
	for w := range ws.more {
		if !yield(w) {
			return
		}
	}
}

// Changed returns a channel that is closed when anything of the view changes after the call.
func (p *Partition) Changed() <-chan struct{} {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.mu.changed == nil {
		p.mu.changed = make(chan struct{})
	}
	return p.mu.changed
}

// WaitAbove returns when there is something to read after offset, when this replica no longer leads
// in the epoch it led in at the call, or when ctx ends (with its error).
func (p *Partition) WaitAbove(ctx context.Context, offset record.Offset) error {
	epoch := p.View().Epoch
	for {
		changed := p.Changed()
		if v := p.View(); p.Readable() > offset || v.Role != RoleLeader || v.Epoch != epoch {
			return nil
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// Watch wakes w whenever anything of the view changes, until Unwatch.
func (p *Partition) Watch(w Watcher) {
	p.mu.Lock()
	defer p.mu.Unlock()
	switch p.mu.watched = true; {
	case p.mu.first == nil:
		p.mu.first = w
	case p.mu.more == nil:
		p.mu.more = map[Watcher]struct{}{w: {}}
	default:
		p.mu.more[w] = struct{}{}
	}
}

// Unwatch ends a Watch. One more Wake may follow.
func (p *Partition) Unwatch(w Watcher) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.mu.first == w {
		p.mu.first = nil
	} else {
		delete(p.mu.more, w)
	}
}

// awaited reports whether somebody has waited since the last change.
func (p *Partition) awaited() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.mu.changed != nil || p.mu.watched
}

func (p *Partition) wake() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.mu.changes++
	if p.mu.changed != nil {
		close(p.mu.changed)
		p.mu.changed = nil
	}
	p.mu.watched = false
	for w := range p.mu.watchers {
		if p.mu.watched = true; w != p.mu.later {
			w.Wake(false)
		}
	}
}

// wakeAfter calls work, which must not block, and lets readers go first if the partition has changed meanwhile. One watcher
// does so on the caller's goroutine: to wake another one takes longer than to send a record.
func (p *Partition) wakeAfter(work func()) {
	var w Watcher
	p.mu.Lock()
	before, others := p.mu.changes, p.mu.changed != nil
	for one := range p.mu.watchers {
		if p.mu.later != nil {
			others = others || one != p.mu.later
			break
		}
		w, p.mu.later = one, one
	}
	p.mu.Unlock()

	work()

	p.mu.Lock()
	if w != nil {
		p.mu.later = nil
	}
	changed := p.mu.changes != before
	p.mu.Unlock()
	if changed && w != nil {
		w.Wake(true)
	}
	if changed && others {
		runtime.Gosched()
	}
}
