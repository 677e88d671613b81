package story

import (
	"slices"
	"strings"
	"time"
)

// This file is the reference model. Clients cannot see when the broker acts, so it answers in bounds: what is certain,
// and what is possible. Numbers in brackets are the normative statements of MQTT 5.0.

const (
	sharePrefix = "$share/"
	kafkaPrefix = "$kafka/"
)

// matches reports whether a filter matches a topic (section 4.7).
func matches(filter, topic string) bool {
	if rest, shared := strings.CutPrefix(filter, sharePrefix); shared {
		_, filter, _ = strings.Cut(rest, "/")
	}
	for {
		want, restOfFilter, moreFilter := strings.Cut(filter, "/")
		level, restOfTopic, moreTopic := strings.Cut(topic, "/")
		switch {
		case want == "#":
			return true
		case want != "+" && want != level:
			return false
		case !moreFilter || !moreTopic:
			return moreFilter == moreTopic || restOfFilter == "#"
		}
		filter, topic = restOfFilter, restOfTopic
	}
}

// settled returns when everything that began at t is certainly done: at the end of the next calm.
func (h *history) settled(t moment) moment {
	for _, c := range h.calms {
		if c.from > t {
			return c.to
		}
	}
	return never
}

// during reports whether a fault of one of the kinds overlaps a span.
func (h *history) during(from, to moment, kinds ...FaultKind) bool {
	return slices.ContainsFunc(h.faults, func(f *injected) bool {
		return f.from <= to && from <= f.to &&
			(slices.Contains(kinds, f.kind) || (slices.Contains(kinds, Outage) && h.isOutage(f)))
	})
}

// isOutage reports whether a fault may end connections. A deletion may if the successor lacks some partitions: writes
// to those fail.
func (h *history) isOutage(f *injected) bool {
	if f.kind == Deletion {
		return slices.ContainsFunc(h.faults, func(g *injected) bool { return g.kind == Growth && g.from < f.over })
	}
	return f.kind == Outage || f.kind == Loss
}

// deleted reports whether the log topic of a message was deleted within a span.
func (h *history) deleted(m *message, from, to moment) bool {
	return !strings.HasPrefix(m.topic, kafkaPrefix) && slices.ContainsFunc(h.faults, func(f *injected) bool {
		return f.kind == Deletion && f.from <= to && from <= f.over
	})
}

// Connections

// decided returns when a CONNECT has had its effect, if it has any.
func (h *history) decided(c *connection) moment { return min(c.acked, h.settled(c.sent)) }

// rival returns the first moment of a span at which another CONNECT of the same client can have taken effect
// [MQTT-3.1.4-3]. Only those count that pass the test, if there is one.
func (h *history) rival(c *connection, from, to moment, test func(*connection) bool) moment {
	for _, d := range h.connections {
		if d != c && d.clientID == c.clientID && d.sent < min(to, never) && h.decided(d) > from && (test == nil || test(d)) {
			return max(from, d.sent)
		}
	}
	return never
}

func startsClean(c *connection) bool { return c.clean }
func resumes(c *connection) bool     { return !c.clean }

// lostFrom returns the first moment at which the broker may regard a connection as lost.
func (h *history) lostFrom(c *connection) moment {
	alive := c.sent
	for _, calm := range h.calms {
		if slices.Contains(calm.live, c) {
			alive = calm.from
		}
	}
	first := min(c.left, h.rival(c, alive, never, nil))
	for _, f := range h.faults {
		if h.isOutage(f) && f.to > alive {
			first = min(first, max(alive, f.from))
		}
	}
	return first
}

// orderly reports whether the broker certainly read a connection up to its DISCONNECT, and could record that.
func (h *history) orderly(c *connection) bool {
	return c.disconnected < never && h.rival(c, c.sent, c.closed, nil) == never &&
		!h.during(c.disconnected, c.closed+h.quiet, Outage)
}

// sessionPresent returns what Session Present may be for a connection that follows another one, or none
// [MQTT-3.2.2-2, MQTT-3.2.2-3, MQTT-3.1.2-23].
func (h *history) sessionPresent(c, previous *connection) (mayBeSet, mayBeClear bool) {
	switch {
	case c.clean:
		return false, true
	case previous == nil:
		return h.rival(c, 0, c.acked, resumes) < never, true
	case previous.expiry == 0: // only a CONNECT whose answer the client did not take can have made a session
		unanswered := func(d *connection) bool { return d.session == nil && d.expiry > 0 }
		return h.rival(c, previous.sent, c.acked, unanswered) < never, true
	}
	step := h.liberties.ClockStep
	return c.sent < h.settled(previous.closed)+previous.expiry+step, c.acked > h.lostFrom(previous)+previous.expiry-step
}

// Wills

// willDelay ends with the session at the latest (section 3.1.3.2.2).
func willDelay(c *connection) time.Duration { return min(c.willDelay, c.expiry) }

// willFrom returns the first moment at which a will may be published, or never [MQTT-3.1.2-8, MQTT-3.1.2-10, MQTT-3.1.3-9].
func (h *history) willFrom(c *connection) moment {
	if c.sent == never || h.orderly(c) {
		return never
	}
	lost := h.lostFrom(c)
	if willDelay(c) == 0 {
		return lost
	}
	from := min(lost+willDelay(c)-h.liberties.ClockStep, h.rival(c, c.sent, never, startsClean))
	for _, d := range h.connections {
		if d.clientID == c.clientID && d.present && c.acked < d.sent && d.acked < from {
			return never
		}
	}
	return from
}

// provisional reports whether a connection may have been accepted while its session could not be stored. Its will then has
// QoS 0, and ends with its node.
func (h *history) provisional(c *connection) bool {
	return c.clean && c.expiry == 0 && h.during(c.sent, c.acked, Outage)
}

// succeededProvisionally reports whether the client may have got a provisional connection before the end of this one was
// stored.
func (h *history) succeededProvisionally(c *connection) bool {
	return slices.ContainsFunc(h.connections, func(d *connection) bool {
		return d != c && d.clientID == c.clientID && c.sent <= d.sent && d.sent <= h.settled(c.closed) && h.provisional(d)
	})
}

// willDue returns from when on the broker has to publish a will, or never.
func (h *history) willDue(c *connection) moment {
	if c.acked == never || c.disconnected < never || h.provisional(c) || h.mayDropWill(c) {
		return never
	}
	if h.liberties.DelayedWillsWait && c.willDelay > 0 {
		return never
	}
	if willDelay(c) == 0 {
		if h.liberties.NoWillAtResume && h.rival(c, c.sent, h.settled(c.closed), resumes) < never {
			return never
		}
		return c.closed
	}
	due := h.settled(c.closed) + willDelay(c) + h.liberties.ClockStep
	if h.rival(c, c.sent, h.settled(due), resumes) < never {
		return never
	}
	return due
}

// Messages

// origin returns the first moment at which the broker can have had a message to forward.
func (h *history) origin(m *message) moment {
	if m.will {
		return h.lostFrom(m.first().on)
	}
	return m.first().at
}

// due returns from when on the broker has to forward a message, or never.
func (h *history) due(m *message) moment {
	due, on := min(m.accepted, m.seen), m.first().on
	switch {
	case m.will && h.provisional(on):
		return never
	case m.will:
		return min(due, h.willDue(on))
	case m.qos == 0 && !h.during(m.first().at, h.settled(m.first().at), Outage, Deletion):
		// The standard allows any loss at QoS 0. A healthy broker has no reason for one.
		if h.orderly(on) || (h.lostFrom(on) > m.first().at && slices.ContainsFunc(h.calms, func(c calm) bool {
			return c.from > m.first().at && slices.Contains(c.live, on)
		})) {
			return m.first().at
		}
	}
	return due
}

// done returns the moment after which no new copy of a message enters the broker.
func (h *history) done(m *message) moment {
	switch {
	case m.will:
		return h.settled(m.seen)
	case len(m.sends) == 1 && m.accepted < never:
		return m.accepted
	case m.qos == 2 && h.liberties.ForwardsAtRelease:
		return m.accepted
	}
	return h.settled(m.last().at)
}

// live reports whether a message may be delivered before it is stored.
func (h *history) live(m *message) bool {
	if m.will {
		return h.provisional(m.first().on) || ((m.retain || m.qos == 0) && h.succeededProvisionally(m.first().on))
	}
	return m.qos == 0
}

// copies returns how often the broker may forward a message: each PUBLISH with QoS 1 is a new message
// [MQTT-4.3.2-5], and one with QoS 2 is not [MQTT-4.3.3-10].
func (h *history) copies(m *message) int {
	n := 1
	if m.qos == 1 {
		n = len(m.sends)
	}
	if h.deleted(m, h.origin(m), h.done(m)) || (m.will && h.live(m)) {
		n++
	}
	return n
}

// earlier reports whether a client made one send before another. A will is the last send of its connection.
func earlier(a, b send) bool {
	if a.on == b.on {
		return a.at < b.at
	}
	return a.on.acked < b.on.sent
}

// precedes reports whether subscribers must first get x before they get y (section 4.6).
func (h *history) precedes(x, y *message) bool {
	from := x.first()
	if y.will {
		from = x.last()
	}
	switch {
	case x.client != y.client || x.refused || !earlier(from, y.first()) || !h.samePartition(x, y):
		return false
	case h.live(y) && h.during(h.origin(x), max(h.origin(y), y.first().on.acked), Outage), x.will && h.live(x):
		return false // it does not wait for a log that is away
	case x.will && !x.retain && h.provisional(y.first().on):
		return false // The will waits for the state log. The node then makes the client connect again.
	case h.liberties.OrderPerQoS && x.qos != y.qos, h.liberties.ForwardsAtRelease && x.qos == 2 && y.will:
		return false
	case x.will, !y.will && (x.accepted < never || x.last().on == y.last().on):
		return true
	}
	// A node that is cut off may write late what it has not acknowledged.
	return !h.during(x.first().at, min(x.accepted, h.done(x)), Outage)
}

// samePartition reports whether two messages are certainly in one partition of the log.
func (h *history) samePartition(x, y *message) bool {
	if strings.HasPrefix(x.topic, kafkaPrefix) || strings.HasPrefix(y.topic, kafkaPrefix) {
		return x.topic == y.topic
	}
	end := max(h.done(x), h.done(y))
	return !h.during(0, end, Growth) || (x.topic == y.topic && !h.during(h.origin(x), end, Growth, Deletion))
}

// Retained messages

// stored returns from when on a retained message has certainly replaced the one before it, or never [MQTT-3.3.1-5].
func (h *history) stored(m *message) moment {
	switch {
	case m.isProduced && h.deleted(m, h.origin(m), m.accepted+adoptedWithin):
		return never
	case m.accepted < never:
		return m.accepted
	case m.will && h.willDue(m.first().on) < never:
		return h.settled(h.willDue(m.first().on))
	case h.during(h.origin(m), h.settled(h.due(m)), Outage):
		return never
	}
	return h.settled(h.due(m))
}

// replaces reports whether the retained message y, once stored, rules out x as the value of their topic.
func (h *history) replaces(y, x *message) bool {
	if h.done(x) < h.origin(y) || h.outdates(y, x) {
		return true
	}
	// A repeated PUBLISH with QoS 1 is stored again. One with QoS 2 is stored once, at any of its sends.
	latestX, earliestY := x.last(), y.first()
	// Across partitions that holds only for the message: its retained value follows the order of the sends.
	if x.qos == 2 && !y.will && !x.refused && earlier(x.first(), y.first()) && h.samePartition(x, y) && h.copies(x) == 1 {
		latestX = x.first()
	}
	if y.qos == 1 && y.accepted < never {
		earliestY = y.last()
	}
	if h.liberties.ForwardsAtRelease && x.qos == 2 && !x.will && (y.qos != 2 || y.will) {
		return false
	}
	return x.client == y.client && earlier(latestX, earliestY) && !h.mayLandOnAnother(x, y)
}

// mayLandOnAnother reports whether x can have been written late, after another client's message had replaced y.
func (h *history) mayLandOnAnother(x, y *message) bool {
	done := h.done(x)
	return !x.will && h.during(x.first().at, done, Outage) && slices.ContainsFunc(h.messages, func(z *message) bool {
		return z.retain && z.topic == x.topic && z.client != x.client && h.origin(z) < done && h.done(z) > h.origin(y)
	})
}

// replaced returns a message that had certainly replaced x at a moment, or nil. A nil x is the empty topic of the start.
func (h *history) replaced(x *message, topic string, at moment) *message {
	for _, y := range h.messages {
		if y.retain && y != x && y.topic == topic && (x == nil || h.replaces(y, x)) && h.stored(y) < at {
			return y
		}
	}
	return nil
}

// Subscriptions

// certainQoS returns the highest QoS with which a session was certainly subscribed to a topic throughout a span, or
// unsubscribed. Subscribing again does not interrupt a subscription [MQTT-3.8.4-4].
func (s *session) certainQoS(topic string, from, to moment) int {
	best := unsubscribed
	for i, c := range s.changes {
		if c.acked > from || c.qos <= best || !matches(c.filter, topic) {
			continue
		}
		qos := c.qos
		for _, later := range s.changes[i+1:] {
			if later.filter == c.filter && later.sent < to {
				qos = min(qos, later.qos)
			}
		}
		best = max(best, qos)
	}
	return best
}

// possibleQoS returns the highest QoS with which a session can have been subscribed to a topic at some moment of a span,
// or unsubscribed. It also counts the filters.
func (s *session) possibleQoS(topic string, from, to moment) (qos, filters int) {
	qos = unsubscribed
	var found []string
	for i, c := range s.changes {
		over := func(later *change) bool { return later.filter == c.filter && later.acked < from }
		if c.qos == unsubscribed || c.sent > to || !matches(c.filter, topic) || slices.ContainsFunc(s.changes[i+1:], over) {
			continue
		}
		if qos = max(qos, c.qos); !slices.Contains(found, c.filter) {
			found = append(found, c.filter)
		}
	}
	return qos, len(found)
}

// shared reports whether a session gets a topic by its shared subscription. Its other filters never match such a topic.
func (s *session) shared(topic string) bool { return s.group != "" && matches(s.group, topic) }

// owed reports whether a connection's session has a right to a message at a moment [MQTT-4.1.0-1, MQTT-4.5.0-1].
func (h *history) owed(c *connection, m *message, at moment) bool {
	from := h.origin(m)
	qos := min(int(m.qos), c.session.certainQoS(m.topic, from, at))
	atMostOnce := func(ch *change) bool { return ch.qos == 0 && ch.sent < at && matches(ch.filter, m.topic) }
	if h.liberties.CopyPerFilter && slices.ContainsFunc(c.session.changes, atMostOnce) {
		qos = min(qos, 0)
	}
	if qos == 0 { // it is not kept for a client that is away
		return c.acked < from && !c.session.shared(m.topic) && !h.during(from, at, Outage, Deletion)
	}
	return qos > 0 && !h.deleted(m, from, at)
}
