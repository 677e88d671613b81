package mqttsession

import (
	"cmp"
	"slices"
	"time"

	"edged/internal/mqtt/mqttmsg"
	"edged/record"
)

const (
	// HoldTimeout is how long a live message waits for those before it, while the log brings none of its stream.
	HoldTimeout = 2 * time.Second
	// maxStreams bounds the streams that a node remembers. It forgets those that were idle for streamExpiry first.
	maxStreams   = 1024
	streamExpiry = 10 * time.Minute
	// recentFor is how long a live message stays in memory for a subscriber that had no room.
	recentFor = 30 * time.Second
)

// Streams decides when a node offers each live message to its subscribers: once, and in the order of its stream. A
// message may come as a copy from its node, as a record of the log, or both, in any order. It is a pure state machine.
//
// A copy is held while an earlier message is missing, or while the node has not read the log up to the copy's base. The
// log usually ends that wait. If it does not, the copy is offered after HoldTimeout, and what was missing is skipped.
// No copy waits for a base in a partition that the node cannot read.
type Streams struct {
	Offer func(*mqttmsg.Message) (deferred bool) // to the subscribers; deferred means that one of them could not take it yet
	End   func(mqttmsg.Log) record.Offset        // how far the node has read; EndOfLog if it does not follow this partition
	Away  func(record.TopicPartition) bool       // the node cannot read this partition now
	Limit int64                                  // bytes of the held messages, and as many for the recent ones
	Flush time.Duration                          // how long another node gathers messages, if it is set up like this one

	All         map[mqttmsg.StreamID]*Stream
	HeldBytes   int64
	recentBytes int64
	snapshot    mqttmsg.OfferedSeqs // of offered, until the next offer; else nil
}

type Stream struct {
	Partition record.TopicPartition
	unstored  bool

	first, offered int64     // the first and the last seq that were offered here
	Logged         int64     // the last seq that the log has brought
	activeAt       time.Time // when offered last grew
	loggedAt       time.Time // when logged last grew, or began to lag
	retained       int64     // the last retained seq that was offered here
	retainedAt     time.Time

	skipped mqttmsg.Backlog // seqs before logged that the log has not brought: a write that timed out may still land

	held    []timedMessage // by seq
	stuckAt record.Offset  // while the node has read this far, a wait for a base has timed out already
	recent  []timedMessage // deferred by a subscriber, and not logged; by seq
	evicted int64          // the last seq that was dropped from recent
}

type timedMessage struct {
	*mqttmsg.Message
	at time.Time
}

func (ss *Streams) of(m *mqttmsg.Message, now time.Time) *Stream {
	s := ss.All[m.Live.Stream]
	if s != nil {
		return s
	}
	var oldest mqttmsg.StreamID
	for id, s := range ss.All {
		if now.Sub(s.activeAt) > streamExpiry {
			ss.forget(id)
		} else if oldest == 0 || s.activeAt.Before(ss.All[oldest].activeAt) {
			oldest = id
		}
	}
	if len(ss.All) >= maxStreams {
		ss.forget(oldest)
	}
	s = &Stream{Partition: m.TopicPartition, unstored: m.Live.Unstored, stuckAt: -1, activeAt: now}
	ss.All[m.Live.Stream] = s
	return s
}

func (ss *Streams) forget(id mqttmsg.StreamID) {
	s := ss.All[id]
	for _, m := range s.held {
		ss.HeldBytes -= m.Size()
	}
	for _, m := range s.recent {
		ss.recentBytes -= m.Size()
	}
	delete(ss.All, id)
}

// OnCopy takes a message from its node. own means that this is the node.
func (ss *Streams) OnCopy(m *mqttmsg.Message, own bool, now time.Time) {
	s := ss.of(m, now)
	if (own || s.unstored) && s.first == 0 && len(s.held) == 0 { // the log brings no earlier one
		s.offered = m.Live.Seq - 1
	}
	if m.Live.Seq <= s.offered {
		return
	}
	if len(s.held) == 0 && ss.ready(s, m) {
		ss.pass(s, m, now)
		return
	}
	at, repeated := slices.BinarySearchFunc(s.held, m.Live.Seq, bySeq)
	full := ss.HeldBytes > 0 && ss.HeldBytes+m.Size() > ss.Limit
	if repeated || full && !own && !s.unstored { // the log brings it
		return
	}
	m.Live.HeldAt = now.UnixMilli()
	s.held, ss.HeldBytes = slices.Insert(s.held, at, timedMessage{m, now}), ss.HeldBytes+m.Size()
	for ; full && len(s.held) > 0; full = ss.HeldBytes > ss.Limit {
		ss.passHeld(s, now)
	}
	ss.releaseIn(s, now)
}

func bySeq(m timedMessage, seq int64) int { return cmp.Compare(m.Live.Seq, seq) }

// IsCopied reports whether the log has brought a record's mark before. Then a client has written the record, with the
// headers of one that it had read.
func (ss *Streams) IsCopied(m *mqttmsg.Message) bool {
	s := ss.All[m.Live.Stream]
	if s == nil || m.Live.Seq > s.Logged {
		return false
	}
	seq := record.Offset(m.Live.Seq)
	return !slices.ContainsFunc(s.skipped, func(r mqttmsg.OffsetRange) bool { return r[0] <= seq && seq < r[1] })
}

// OnRecord takes a message from the log, unless IsCopied. It reports whether the message was offered, now or before.
func (ss *Streams) OnRecord(m *mqttmsg.Message, now time.Time) (offered bool) {
	s := ss.of(m, now)
	if m.Live.Seq <= s.Logged {
		return false
	} else if s.Logged > 0 || s.first > 0 {
		s.skipped = s.skipped.Add(record.Offset(max(s.Logged+1, s.first)), record.Offset(m.Live.Seq))
	}
	for len(s.held) > 0 && s.held[0].Live.Seq <= m.Live.Seq {
		ss.passHeld(s, now)
	}
	s.Logged, s.loggedAt = m.Live.Seq, now
	for len(s.recent) > 0 && s.recent[0].Live.Seq <= s.Logged {
		ss.dropRecent(s)
	}
	switch {
	case m.Live.Seq <= s.offered:
	case m.Live.Late:
		s.offered, s.activeAt, ss.snapshot = m.Live.Seq, now, nil
		return false
	default:
		ss.pass(s, m, now)
	}
	return true
}

// Release offers the held messages that need wait no longer. It reports whether any are still held.
func (ss *Streams) Release(now time.Time) (holding bool) {
	if ss.HeldBytes > 0 {
		for _, s := range ss.All {
			ss.releaseIn(s, now)
		}
	}
	return ss.HeldBytes > 0
}

func (ss *Streams) releaseIn(s *Stream, now time.Time) {
	for len(s.held) > 0 {
		if next := s.held[0]; !ss.ready(s, next.Message) {
			if now.Sub(next.at) < HoldTimeout || now.Sub(s.loggedAt) < HoldTimeout {
				return
			}
			if end := ss.End(next.Log); end < next.Live.Base {
				s.stuckAt = end
			}
		}
		ss.passHeld(s, now)
	}
}

func (ss *Streams) ready(s *Stream, m *mqttmsg.Message) bool {
	end := ss.End(m.Log)
	return m.Live.Seq == s.offered+1 && (end >= m.Live.Base || end == s.stuckAt || ss.Away(m.TopicPartition))
}

func (ss *Streams) passHeld(s *Stream, now time.Time) {
	m := s.held[0].Message
	s.held[0] = timedMessage{}
	s.held, ss.HeldBytes = s.held[1:], ss.HeldBytes-m.Size()
	ss.pass(s, m, now)
}

// pass offers the next message of a stream.
func (ss *Streams) pass(s *Stream, m *mqttmsg.Message, now time.Time) {
	if s.Logged >= s.offered && m.Live.Seq > s.Logged {
		s.loggedAt = now
	}
	s.first, s.offered, s.activeAt, ss.snapshot = cmp.Or(s.first, m.Live.Seq), m.Live.Seq, now, nil
	if m.Retain {
		s.retained, s.retainedAt = m.Live.Seq, now
	}
	if !ss.Offer(m) || m.Live.Seq <= s.Logged {
		return
	}
	s.recent, ss.recentBytes = append(s.recent, timedMessage{m, now}), ss.recentBytes+m.Size()
	for ss.recentBytes > max(ss.Limit, m.Size()) {
		oldest := s
		for _, other := range ss.All {
			if len(other.recent) > 0 && (len(oldest.recent) == 0 || other.recent[0].at.Before(oldest.recent[0].at)) {
				oldest = other
			}
		}
		oldest.evicted = ss.dropRecent(oldest)
	}
}

func (ss *Streams) dropRecent(s *Stream) (seq int64) {
	m := s.recent[0].Message
	s.recent[0] = timedMessage{}
	s.recent, ss.recentBytes = s.recent[1:], ss.recentBytes-m.Size()
	return m.Live.Seq
}

// Expire frees the messages that have waited for a subscriber for recentFor.
func (ss *Streams) Expire(now time.Time) {
	for _, s := range ss.All {
		for len(s.recent) > 0 && now.Sub(s.recent[0].at) > recentFor {
			s.evicted = ss.dropRecent(s)
		}
	}
}

// Logging reports whether the log is about to bring messages of a stream that were offered already.
func (ss *Streams) Logging(s *Stream, now time.Time) bool {
	return !s.unstored && s.Logged < s.offered && now.Sub(s.loggedAt) < ss.Flush+mqttmsg.HangTimeout
}

// deferredFrom returns the deferred messages of a stream from a seq on, as far as the log has not brought them. wait means
// that some are no longer in memory, and that the log will bring those. lost means that it will not.
func (ss *Streams) deferredFrom(id mqttmsg.StreamID, seq int64, now time.Time) (all []timedMessage, wait, lost bool) {
	s := ss.All[id]
	if s == nil {
		return nil, false, false
	}
	lost = s.evicted >= max(seq, s.Logged+1)
	if lost && ss.Logging(s, now) {
		return nil, true, false
	}
	at, _ := slices.BinarySearchFunc(s.recent, seq, bySeq)
	return s.recent[at:], false, lost
}

// Offered returns how far all streams have come.
func (ss *Streams) Offered() mqttmsg.OfferedSeqs {
	if ss.snapshot == nil {
		ss.snapshot = make(mqttmsg.OfferedSeqs, len(ss.All))
		for id, s := range ss.All {
			ss.snapshot[id] = s.offered
		}
	}
	return ss.snapshot
}

// WasOffered reports whether this node has offered a message.
func (ss *Streams) WasOffered(m *mqttmsg.Message) bool {
	s := ss.All[m.Live.Stream]
	return s != nil && s.first != 0 && s.first <= m.Live.Seq && m.Live.Seq <= s.offered
}
