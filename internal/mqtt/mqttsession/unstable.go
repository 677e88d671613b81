package mqttsession

import (
	"slices"

	"edged/internal/mqtt/mqttmsg"
	"edged/internal/mqtt/mqttstate"
	"edged/record"
)

// MaxUnstable bounds the ranges of a cursor that wait for transactions. Beyond it the client's later records wait too.
const MaxUnstable = 1024

// unstable is the records of open transactions that a cursor has passed. They return to the front of the backlog when the
// stable offset moves, and a checkpoint stores them as backlog.
//
// Invariant: the ranges lie before the backlog, and contain no message that was sent. Such messages lie between them.
//
// A second position, for the records of transactions, cannot replace the ranges. Compaction and the queues make committed
// records plain, so a cursor that came back for them would take them for sent.
type unstable struct {
	passed  mqttmsg.Backlog
	extends bool          // nothing behind the last range was sent
	blocked bool          // the first message of the backlog waits for the stable offset
	stable  record.Offset // from the last OnStable
	exact   record.Offset // ranges of the backlog before it must not be joined
}

// owed returns the cursor with all that the client has yet to get.
func (cur *sessionCursor) owed() *mqttmsg.Cursor {
	all := &mqttmsg.Cursor{Log: cur.Log, Next: cur.Next}
	for _, r := range slices.Concat(cur.passed, cur.Backlog) {
		all.Backlog = all.Backlog.Add(r[0], r[1])
	}
	return all
}

func (cur *sessionCursor) isBehind() bool { return len(cur.passed)+len(cur.Backlog) > 0 }

// postpone adds an offset to the backlog.
func (cur *sessionCursor) postpone(at record.Offset) {
	i := 0
	for i < len(cur.Backlog) && cur.Backlog[i][0] < cur.exact {
		i++
	}
	cur.Backlog = append(cur.Backlog[:i], cur.Backlog[i:].Add(at, at+1)...)
}

// advance removes the offsets before one from the backlog.
func (cur *sessionCursor) advance(to record.Offset) {
	ranges := len(cur.Backlog)
	cur.Backlog = cur.Backlog.From(to)
	cur.extends = cur.extends && len(cur.Backlog) == ranges
}

func (cur *sessionCursor) isDue() bool { return len(cur.passed) > 0 && cur.passed[0][0] < cur.stable }

// rewind puts the passed ranges back.
func (cur *sessionCursor) rewind() {
	cur.exact = max(cur.exact, cur.passed[len(cur.passed)-1][1])
	cur.Backlog, cur.passed, cur.extends, cur.blocked = append(cur.passed, cur.Backlog...), nil, false, false
}

// take delivers the next record of a cursor, or passes an unstable one. It returns false if the record has to wait.
func (s *Session) take(cur *sessionCursor, m *mqttmsg.Message, h *mqttstate.Hit, now int64) bool {
	switch n := len(cur.passed); {
	case m.Unstable && cur.extends:
		cur.passed[n-1][1] = m.Offset + 1
	case m.Unstable && n < MaxUnstable:
		cur.passed, cur.extends = append(cur.passed, mqttmsg.OffsetRange{m.Offset, m.Offset + 1}), true
	case m.Unstable, n > mqttmsg.ExactRanges && min(m.QoS, h.QoS) == 2 && s.Persistent(): // a checkpoint could repeat it
		cur.blocked = true
		return false
	default:
		cur.extends = false
		return s.deliver(m, h, false, now)
	}
	return true
}

// OnStable says that the transactions before a position have ended.
func (s *Session) OnStable(at mqttmsg.Position) {
	for _, cur := range s.Out.cursors {
		if cur.Log == at.Log {
			cur.stable = at.Offset
		}
	}
	s.pump()
}

// OnOpen follows OnSubscribe with the unstable records before the end of a partition. They count as published at their
// commit, so the new subscriptions get them, unless the client is behind.
func (s *Session) OnOpen(end mqttmsg.Position, open mqttmsg.Backlog) {
	for _, cur := range s.Out.cursors {
		if cur.Log == end.Log && cur.Next == end.Offset && !cur.isBehind() {
			cur.passed, cur.changed = slices.Clone(open), true
			cur.rewind()
		}
	}
	s.pump()
}
