package mqtt

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"edged/internal/progress"
	"edged/record"
)

const (
	// retainEvery is how long a live retained message waits for the state log at most.
	retainEvery = 30 * time.Second
	// retainBytes is how many bytes of them wait, and how much a log topic grows meanwhile.
	retainBytes = 1 << 20
	// maxPendingBytes bounds them while the state log is slow or cannot be written; see conn.reserveLive.
	maxPendingBytes = 2 * retainBytes
	// recoverBytes bounds what a start reads of a partition to find them.
	recoverBytes = 8 << 20
)

// retainer writes the live retained messages of this node to the state log: in checkpoints, and only the last of each topic.
// Until then their records in the log topics are the durable copy, and recoverRetained finds those after a crash.
//
// Invariant: in each partition, a pending message follows a stored one by less than twice retainEvery. So the first after
// a quiet time is stored at once.
type retainer struct {
	srv *Server

	mu         sync.Mutex          // nothing else is locked under it
	pending    map[string]*publish // by topic
	bytes      int64
	writing    int64 // bytes of the messages of a checkpoint that have no result
	timer      *time.Timer
	storedAt   map[record.TopicPartition]time.Time
	hurryUntil time.Time // each message is due at once
}

// add takes a message whose record is written or given up. It does not block.
func (r *retainer) add(p *publish) {
	r.mu.Lock()
	defer r.mu.Unlock()
	first, now := len(r.pending) == 0, time.Now()
	r.putLocked(p)
	if wait := retainEvery - now.Sub(r.storedAt[p.TopicPartition]); wait <= 0 || r.bytes >= retainBytes || now.Before(r.hurryUntil) {
		signal(r.srv.state.wake)
	} else if first {
		r.setTimerLocked(wait)
	}
}

// putLocked makes a message pending, unless a later one of its topic is. The one that stays holds the room of both.
func (r *retainer) putLocked(p *publish) {
	if old := r.pending[p.topic]; old != nil {
		if r.bytes -= old.size(); old.live.step > p.live.step {
			old, p = p, old
		}
		both := room{p.room.bytes + old.room.bytes, p.room.count + old.room.count}
		p.room = room{min(both.bytes, p.size()), min(both.count, 1)}
		r.srv.hub.reserved.release(room{both.bytes - p.room.bytes, both.count - p.room.count})
	}
	r.pending[p.topic], r.bytes = p, r.bytes+p.size()
}

// isFull reports whether a message of a topic would add to pending ones that are at their bound.
func (r *retainer) isFull(topic string) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.bytes+r.writing > max(maxPendingBytes, r.srv.cfg.Retained.Cache) && r.pending[topic] == nil
}

func (r *retainer) setTimerLocked(d time.Duration) {
	if r.timer == nil {
		r.timer = time.AfterFunc(d, func() { r.checkpoint() })
	} else {
		r.timer.Reset(d)
	}
}

// hurry stores the pending messages, and those that the appender is about to add.
func (r *retainer) hurry() {
	r.mu.Lock()
	r.hurryUntil = time.Now().Add(flushTimeout)
	r.mu.Unlock()
	r.checkpoint()
}

// checkpoint wakes the state writer if any message is pending. It reports whether some are not stored yet.
func (r *retainer) checkpoint() (unstored bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if len(r.pending) > 0 {
		signal(r.srv.state.wake)
	}
	return len(r.pending) > 0 || r.writing > 0
}

// take returns the writes of a checkpoint. The state writer calls it for each of its batches, so they share a sync.
func (r *retainer) take() []stateWrite {
	r.mu.Lock()
	defer r.mu.Unlock()
	if len(r.pending) == 0 {
		return nil
	}
	// Clears come first, because they may make the room for the others.
	all := slices.SortedFunc(maps.Values(r.pending), func(a, b *publish) int { return len(a.payload) - len(b.payload) })
	writes, now := make([]stateWrite, len(all)), time.Now()
	for i, p := range all {
		writes[i] = stateWrite{
			render: func() (stateRecord, bool) { return r.srv.retainedRecord(p), true },
			done:   func(_ record.Offset, err error) { r.stored(p, err) },
		}
		r.storedAt[p.TopicPartition] = now
	}
	if r.pending, r.bytes, r.writing = map[string]*publish{}, 0, r.writing+r.bytes; r.timer != nil {
		r.timer.Stop()
	}
	return writes
}

// stored takes the result of a message's write. One that failed stays pending; a repetition changes nothing.
func (r *retainer) stored(p *publish, err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.writing -= p.size(); err == nil || isRefusal(err) {
		r.srv.hub.reserved.release(p.room)
		return
	}
	r.putLocked(p)
	r.setTimerLocked(hangTimeout)
}

// drain stores the pending messages, and waits for that. It gives up in an outage.
func (r *retainer) drain(ctx context.Context) {
	for r.srv.outage(statePartition) == nil && r.checkpoint() && progress.Sleep(ctx, retryPause/10) {
	}
}

// recoverRetained reads the live retained messages that are in the log topics and not in the state log, because their node
// has crashed. The leader of the state log then adopts them. After a timeout the older values stay.
func (s *Server) recoverRetained(ctx context.Context) {
	h := s.hub
	h.mu.Lock()
	ends := slices.DeleteFunc(slices.Clone(h.ends()), func(end logEnd) bool { return !end.mapped })
	pages := slices.Clone(h.table.retained.index.pages)
	h.mu.Unlock()
	ranges := recoveryRanges(pages, 2*retainEvery+s.cfg.Flush)
	ctx, cancel := context.WithTimeout(ctx, syncTimeout)
	defer cancel()
	for _, end := range ends {
		span, ok := ranges[end.partition]
		from, until := span.from, span.until
		for bytes := 0; ok && from < end.Offset && bytes < recoverBytes; {
			read, err := s.reader.read(ctx, position{end.partition, from})
			if err != nil || len(read.messages) > 0 && read.messages[0].time > until {
				break
			}
			h.mu.Lock()
			for _, m := range read.messages {
				if m.isLive() && m.retain && m.Offset < end.Offset {
					h.retained.saw(m, time.Now().Add(-s.cfg.Flush-retainEvery-adoptAfter))
				}
			}
			h.mu.Unlock()
			from, bytes = read.next, bytes+read.bytes
		}
	}
	s.reader.forget()
}

// recoveryRange says from which offset, and up to which time, a partition may have live retained messages that were pending.
type recoveryRange struct {
	from  record.Offset
	until int64
}

// recoveryRanges returns the ranges of the partitions that have a stored live message.
func recoveryRanges(pages []*page, window time.Duration) map[partition]recoveryRange {
	newest, ranges := map[partition]*retained{}, map[partition]recoveryRange{}
	for r := range rowsOf(pages) {
		if v := r.entry(); v.isLive() && (newest[v.partition] == nil || v.version().after(newest[v.partition].version())) {
			newest[v.partition], ranges[v.partition] = v, recoveryRange{v.live.base, v.time + window.Milliseconds()}
		}
	}
	if len(ranges) == 0 {
		return nil
	}
	for r := range rowsOf(pages) { // another node may have stored its last checkpoint earlier
		if v := r.entry(); v.isLive() && v.time >= newest[v.partition].time-window.Milliseconds() {
			span := ranges[v.partition]
			ranges[v.partition] = recoveryRange{min(span.from, v.live.base), span.until}
		}
	}
	return ranges
}
