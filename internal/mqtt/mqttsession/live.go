package mqttsession

import (
	"slices"
	"time"

	"edged/internal/mqtt/mqttmsg"
	"edged/internal/mqtt/mqttstate"
	"edged/record"
)

// catchUpRetry is how often a session asks again while it waits for the log to bring messages of a gap, in ms.
const catchUpRetry = 1000

// gap is the live messages of a stream that a client could not take when they were offered: all from seq on. It gets
// them from the log like any backlog, and the newest from the hub's memory. Then the gap is closed.
//
// Invariant: a record with a live mark is sent only if it lies in a gap. Each other one was sent when it was offered, or
// was not for this client.
type gap struct {
	record.TopicPartition
	stream    mqttmsg.StreamID
	seq       int64
	waitUntil int64 // ms since 1970; until then only the log can bring its next message
}

func (o *Outbound) gapIn(id mqttmsg.StreamID) *gap {
	for _, g := range o.gaps {
		if g.stream == id {
			return g
		}
	}
	return nil
}

// behindIn reports whether older messages of a partition wait for the client.
func (o *Outbound) behindIn(tp record.TopicPartition) bool {
	return o.unsent > 0 || len(o.replays) > 0 || slices.ContainsFunc(o.cursors, func(cur *sessionCursor) bool {
		return cur.TopicPartition == tp && (len(cur.Backlog) > 0 && (!cur.blocked || len(o.gaps) > 0) || o.waits(cur))
	})
}

// OnLive takes a live message when the hub first sees it. It reports whether the client has to get it later.
func (s *Session) OnLive(m *mqttmsg.Message, h *mqttstate.Hit, now int64) (deferred bool) {
	o := &s.Out
	if s.Phase != Online || o.gapIn(m.Live.Stream) == nil && o.mayHaveHad(m, now) {
		return false
	}
	if g := o.gapIn(m.Live.Stream); g == nil {
		if !o.behindIn(m.TopicPartition) && s.deliver(m, h, false, now) {
			return false
		}
		o.gaps = append(o.gaps, &gap{TopicPartition: m.TopicPartition, stream: m.Live.Stream, seq: m.Live.Seq})
	} else if now >= g.waitUntil {
		g.waitUntil = 0
	}
	s.pump()
	return true
}

// mayHaveHad reports whether the session's last connection may have got a message on another node. Either this node
// held its copy when the session resumed, or that node was cut off and the log brings the message soon afterwards. Clocks
// may differ, but losing QoS 0 is better than repeating it.
func (o *Outbound) mayHaveHad(m *mqttmsg.Message, now int64) bool {
	if m.Offset < 0 {
		return m.Live.HeldAt > 0 && m.Live.HeldAt <= o.ResumedAt
	}
	return m.Time < o.ResumedAt && now < o.ResumedAt+(mqttmsg.LateAfter+mqttmsg.AppendTimeout).Milliseconds()
}

// owes reports whether a live message has yet to be sent, if a subscription matches it.
func (o *Outbound) owes(m *mqttmsg.Message) bool {
	g := o.gapIn(m.Live.Stream)
	return g != nil && m.Live.Seq >= g.seq
}

// retryGaps ends the wait of all gaps: the log has brought something, or time has passed.
func (o *Outbound) retryGaps() {
	for _, g := range o.gaps {
		g.waitUntil = 0
	}
}

func (o *Outbound) canCatchUp(g *gap) bool { return g.waitUntil == 0 && !o.behindIn(g.TopicPartition) }

// OnCatchUp answers effects.CatchUp. The hub's lock is held, so no message is offered between the last deferred one and
// the end of its gap.
func (s *Session) OnCatchUp(from *Streams, now time.Time) {
	o := &s.Out
	o.Reading = false
	defer s.pump()
	o.gaps = slices.DeleteFunc(o.gaps, func(g *gap) (closed bool) {
		if !o.canCatchUp(g) {
			return false
		}
		all, wait, lost := from.deferredFrom(g.stream, g.seq, now)
		if s.fx.Missed = s.fx.Missed || lost; wait {
			g.waitUntil = now.UnixMilli() + catchUpRetry
			return false
		}
		for _, m := range all {
			if h := s.match(m.Message, false); h.Name != "" && !s.deliver(m.Message, &h, false, now.UnixMilli()) {
				g.seq = m.Live.Seq
				return false
			}
		}
		return true
	})
}
