package mqtt

import (
	"errors"
	"slices"
	"sync"
	"time"

	"edged/internal/progress"
)

// maxUnsentBytes bounds the retained messages that are read for subscribers and wait until those have room.
const maxUnsentBytes = 2 << 20

// unsentSteps caches the steps that replays have not finished, because a subscriber with a small window comes back for
// each message. Those of stalled subscribers make way, and are read again.
type unsentSteps struct {
	mu    sync.Mutex   // nothing else is locked under it
	all   []unsentStep // oldest first
	bytes int64
}

type unsentStep struct {
	of    *replay
	step  *walkStep
	bytes int64
}

// take removes the step of a replay. Without one it returns how large a new one may be.
func (u *unsentSteps) take(r *replay) (_ *walkStep, room int64) {
	u.mu.Lock()
	defer u.mu.Unlock()
	i := slices.IndexFunc(u.all, func(s unsentStep) bool { return s.of == r })
	if i < 0 {
		return nil, min(max(maxUnsentBytes/2/int64(len(u.all)+1), stepBytes/16), stepBytes)
	}
	s := u.all[i]
	u.all, u.bytes = slices.Delete(u.all, i, i+1), u.bytes-s.bytes
	return s.step, 0
}

func (u *unsentSteps) put(r *replay, step *walkStep) {
	s := unsentStep{of: r, step: step}
	for _, v := range step.values {
		s.bytes += v.size()
	}
	if s.bytes == 0 || s.bytes > maxUnsentBytes {
		return
	}
	u.mu.Lock()
	defer u.mu.Unlock()
	for u.all, u.bytes = append(u.all, s), u.bytes+s.bytes; u.bytes > maxUnsentBytes; u.all = slices.Delete(u.all, 0, 1) {
		u.bytes -= u.all[0].bytes
	}
}

// forget empties the cache.
func (u *unsentSteps) forget() {
	u.mu.Lock()
	defer u.mu.Unlock()
	u.all, u.bytes = nil, 0
}

// lookUpRetained carries out effects.lookup. Only this effect and its event change the replay's progress.
func (c *conn) lookUpRetained(r *replay) {
	srv := c.srv
	step, room := srv.unsent.take(r)
	if step == nil {
		choose := func() []*retained {
			step = srv.hub.nextStep(r, room)
			return step.values
		}
		if !c.loadUntilDone(choose) {
			return
		}
	}
	c.lock()
	defer c.unlock()
	c.s.onRetained(r, step, time.Now().UnixMilli())
	srv.unsent.put(r, step)
}

// loadUntilDone loads the entries that choose returns under the hub's lock. It retries until the connection ends.
func (c *conn) loadUntilDone(choose func() []*retained) bool {
	h := c.srv.hub
	var retry *retrier
	for {
		h.mu.Lock()
		log, values := h.stateLog(), choose()
		h.table.retained.fromCache(values...)
		h.mu.Unlock()
		err := c.srv.loadValues(c.ctx, log, values)
		if err == nil {
			return true
		} else if errors.Is(err, errMoved) {
			continue
		} else if retry == nil {
			retry = c.srv.retrier(progress.Reader, "reading retained MQTT messages", StateTopic)
			defer retry.idle()
		}
		if !retry.result(c.ctx, err, "client", c.s.id) {
			return false
		}
	}
}

// nextStep returns the next retained messages of a replay. The lock is held.
func (h *hub) nextStep(r *replay, bytes int64) *walkStep {
	return h.stepFrom(r.sub.walkPoint, r.filter, bytes, func(m *message) bool { return h.isNewFor(r, m) })
}

// stepFrom returns the next retained messages that a filter matches. The lock is held.
func (h *hub) stepFrom(at walkPoint, filter string, bytes int64, skips func(*message) bool) *walkStep {
	store := &h.table.retained
	if !hasWildcard(filter) {
		step := &walkStep{complete: true}
		if v := h.retained.value(filter); v != nil && v.topic > at.ReplayedTo && !skips(v.message) {
			step.values = []*retained{v}
		}
		return step
	}
	w := walk{
		pages: store.index.pages, filter: filter, bytes: min(bytes, store.cacheLimit), undecided: h.retained.undecided, skips: skips,
		inMemory: func(v *retained) bool { return v.isLoaded() || store.cache[v.at] != nil },
	}
	return w.next(at)
}

// isNewFor reports whether a retained message is younger than the subscription of a replay. The client then gets it as an
// ordinary message. The lock is held.
func (h *hub) isNewFor(r *replay, m *message) bool {
	at, known := offsetIn(r.at, m.partition)
	logged := known && m.Offset >= at
	if !m.isLive() {
		return logged
	}
	return m.live.seq > r.offered[m.live.stream] && (logged || h.streams.wasOffered(m))
}

// retainedInFlight returns the message of a delivery if it is still the value of its topic, else nil. ok is false if the
// connection has ended.
func (c *conn) retainedInFlight(f inflight) (m *message, ok bool) {
	var found []*retained
	ok = c.loadUntilDone(func() []*retained {
		v := c.srv.hub.retained.value(f.Retained)
		if found = nil; v != nil && v.TopicPartition == f.TopicPartition && v.Offset == f.Offset && (v.TopicID == "" || v.TopicID == f.TopicID) {
			found = []*retained{v}
		}
		return found
	})
	if len(found) > 0 && found[0].isLoaded() {
		m = found[0].message
	}
	return m, ok
}
