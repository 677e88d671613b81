package mqtt

import (
	"cmp"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"edged/internal/fair"
	"edged/internal/progress"
	"edged/record"
)

// The defaults of RetainedLimits.
const (
	DefaultMaxRetained      = 100_000
	DefaultMaxRetainedBytes = 64 << 20
	defaultIndexBytes       = 10 << 20
)

// RetainedLimits bounds the retained messages of the cluster, as far as this node takes new ones. The table takes all
// that any node has stored, so it does not depend on them. A field that is 0 has its default.
type RetainedLimits struct {
	// Count bounds the messages, and Bytes their payloads and properties.
	Count, Bytes int64
	// Index bounds the memory for their topics.
	Index int64
	// Cache bounds the values in memory. The others are read from the state log. The default follows Config.State.
	Cache int64
}

func (l RetainedLimits) withDefaults(state int64) RetainedLimits {
	return RetainedLimits{
		cmp.Or(l.Count, DefaultMaxRetained), cmp.Or(l.Bytes, DefaultMaxRetainedBytes),
		cmp.Or(l.Index, defaultIndexBytes), cmp.Or(l.Cache, withReserve(state)),
	}
}

// room is what a message adds to the retained ones.
type room struct{ bytes, count int64 }

// reservations is the room of the retained messages that clients here are writing.
type reservations struct{ bytes, count atomic.Int64 }

func (r *reservations) add(more room) {
	r.bytes.Add(more.bytes)
	r.count.Add(more.count)
}

func (r *reservations) release(less room) { r.add(room{-less.bytes, -less.count}) }
func (r *reservations) load() room        { return room{r.bytes.Load(), r.count.Load()} }

const retainedAdvice = "edgectl mqtt retained delete clears some"

// roomFor returns what a value adds, or an error beyond its holder's share. old is the value of its topic, or nil.
func (s *retainedStore) roomFor(v, old *retained, reserved room, limits RetainedLimits) (room, error) {
	more, h := room{v.weight(), 1}, v.by.holder()
	if old != nil {
		more = room{bytes: max(v.weight()-old.weight(), 0)}
	}
	// The reserve is rounded up, so that one holder gets the whole limit. Its count is also checked exactly.
	count, bytes := withReserve(limits.Count+6), withReserve(limits.Bytes+6)
	switch {
	case old != nil && v.weight() <= smallWill: // a device's state goes on at the limit
	case old == nil && s.index.bytes >= limits.Index:
		return room{}, s.counts.Full("retained MQTT messages", s.counts.Total(), fair.Count, "their topics fill the memory: raise memory-limit, or "+retainedAdvice)
	case !allowsWith(&s.counts, h, more.count, reserved.count, count), old == nil && s.counts.Held(h)+reserved.count >= limits.Count:
		return room{}, s.counts.Full("retained MQTT messages", limits.Count, fair.Count, "raise mqtt-max-retained, or "+retainedAdvice)
	case !allowsWith(&s.weights, h, more.bytes, reserved.bytes, bytes):
		return room{}, s.weights.Full("retained MQTT messages", limits.Bytes, fair.Bytes, "raise mqtt-max-retained-bytes, or "+retainedAdvice)
	}
	return more, nil
}

// besideExpired raises the limits by the expired messages that the next sweep clears. now is zero if the clock is not trusted.
func (s *retainedStore) besideExpired(limits RetainedLimits, now time.Time) RetainedLimits {
	if now.IsZero() {
		return limits
	}
	for _, v := range s.expired(now.UnixMilli(), expireAtOnce) {
		limits.Count++
		limits.Bytes += v.weight()
	}
	return limits
}

// allowsWith is Ledger.Allows, if the holder also has what is reserved.
func allowsWith(l *fair.Ledger, h fair.Holder, more, reserved, limit int64) bool {
	l.Add(h, reserved)
	defer l.Add(h, -reserved)
	return l.Allows(h, more, limit)
}

// legacyRoomFor is roomFor while some node may hold all values in memory.
func (s *retainedStore) legacyRoomFor(v, old *retained, reserved room, limit int64) (room, error) {
	more := v.size()
	if old != nil {
		more = max(more-old.size(), 0)
	}
	if limit = withReserve(limit); s.sizes.Allows(v.by.holder(), more, limit-reserved.bytes) {
		return room{bytes: more}, nil
	}
	return room{}, s.sizes.Full("retained MQTT messages", limit, fair.Bytes, upgradeAdvice+" for a higher limit, or "+retainedAdvice)
}

// roomFor applies the limits that hold now. The lock is held.
func (h *hub) roomFor(v, old *retained, reserved room) (room, error) {
	cfg, store := &h.srv.cfg, &h.table.retained
	if store.large || cfg.Enabled(record.LargeLimits) {
		more, err := store.roomFor(v, old, reserved, cfg.Retained)
		if err == nil {
			return more, nil
		}
		if limits := store.besideExpired(cfg.Retained, cfg.Clock()); limits != cfg.Retained {
			if more, still := store.roomFor(v, old, reserved, limits); still == nil {
				return more, nil
			}
		}
		return room{}, err
	}
	return store.legacyRoomFor(v, old, reserved, cfg.State)
}

// reserve makes room for a retained message until its publish is finished.
func (h *hub) reserve(p *publish, by principal) (err error) {
	if len(p.payload) == 0 {
		return nil
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	v, old := newRetained(&p.message), h.table.retained.value(p.topic)
	if u, ok := h.retained.undecided[p.topic]; ok && u.isLive() && u.live.hasRoom {
		old = newRetained(u.message)
	}
	v.by = by
	p.room, err = h.roomFor(v, old, h.reserved.load())
	h.reserved.add(p.room)
	p.live.hasRoom = err == nil
	return err
}

// reserveOrClear is reserve for a message that is published in any case.
func (s *Server) reserveOrClear(p *publish, by principal) {
	if err := s.hub.reserve(p, by); err != nil {
		p.unretained = true
		s.noteUnretained(by, p.topic, err)
	}
}

func (s *Server) noteUnretained(by principal, topic string, err error) {
	s.limited(by, fmt.Errorf("a message to %.80q is delivered, but not retained: %w", topic, err))
}

// reserveRetained makes room for a client's retained message. Past a limit the message is published all the same, and
// clears the value of its topic, which is no longer current.
func (c *conn) reserveRetained(p *publish) {
	srv, by := c.srv, c.identity.principal()
	if c.publisher.mayFreeRoom {
		if srv.hub.reserve(p, by) == nil {
			return
		}
		ctx, cancel := srv.untilOutage(c.ctx, statePartition)
		defer cancel()
		_ = c.waitUntil(ctx, c.s.settled) // after an outage or a hang-up it goes on as well
		srv.Flush(ctx, StateTopic)
	}
	srv.reserveOrClear(p, by)
	c.publisher.mayFreeRoom = len(p.payload) == 0 || p.room != room{}
}

var errTooManyPending = errors.New("too many retained QoS 0 messages wait for " + StateTopic + "; see: edgectl status")

// reserveLive is reserveRetained for a live message. Its value waits in memory for the state log, so a flood is slowed
// down. In an outage, a message that finds that memory full leaves the stored value as it is.
func (c *conn) reserveLive(p *publish) {
	srv := c.srv
	for srv.retainer.isFull(p.topic) {
		if srv.retainer.checkpoint(); srv.outage(statePartition) != nil || !progress.Sleep(c.ctx, retryPause/10) {
			p.retain = false
			srv.noteUnretained(c.identity.principal(), p.topic, errTooManyPending)
			return
		}
	}
	c.reserveRetained(p)
}

// retainedRecord returns the record of the state log for a retained message that is published.
func (s *Server) retainedRecord(p *publish) stateRecord {
	v := &retained{message: &p.message, rank: p.writer.rank, by: p.writer.by}
	if p.unretained {
		v = v.tombstone()
	}
	return v.record(s.cfg.Enabled(record.LargeLimits))
}

// adoption returns the record of the state log for a retained message that no node has stored. The lock is held.
func (h *hub) adoption(m *message) stateRecord {
	v, large := newRetained(m), h.srv.cfg.Enabled(record.LargeLimits)
	if large && !v.isTombstone() { // before that the table has a bound of its own
		if _, err := h.roomFor(v, h.table.retained.value(m.topic), room{}); err != nil {
			h.srv.noteUnretained(principal{}, m.topic, err)
			v = v.tombstone()
		}
	}
	return v.record(large)
}
