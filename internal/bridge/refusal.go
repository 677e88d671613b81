package bridge

import (
	"fmt"
	"math/bits"
	"slices"
	"time"

	"edged/transport/mqtt"
)

// A right or a prefix may be wrong for all messages, at any time. So a refused message waits, with the rest of its topic, and
// other topics go on. It is set aside when it is refused both before and after another message is accepted.
//
// MQTT 5 refuses by a reason code. MQTT 3.1.1 can only close the connection, as a bad link does too. So a close counts only
// if the message was alone in flight, on a connection that had answered, several times in a row.
const (
	// strikesNeeded is how many such closes set a message aside, or how many reason codes that name no cause.
	strikesNeeded = 5
	// closeWithin is how soon the end of a connection must follow a message to count as the answer.
	closeWithin = 5 * time.Second
	// closesFor is how long a remote broker that has refused by closing is expected to do so again.
	closesFor = 10 * time.Minute
	// closesApart is the time after which two refusals by closing may belong to two faults of all messages. A third decides.
	closesApart = 10 * time.Second
	// rejectsNeeded is after how many messages that were set aside in a row their kind counts as forbidden.
	rejectsNeeded = 4
	// maxKinds bounds a set of kinds.
	maxKinds = 4096
	// carefulAfterBusy is for how many messages each topic has only one in flight, after the remote broker was busy. A failure
	// in a pipeline breaks the order.
	carefulAfterBusy = 1000
	// eventsPerMinute bounds the events about single messages.
	eventsPerMinute = 20
)

// kinds counts messages, by what rights and limits depend on: the topic, the retain flag and the rough size.
type kinds map[uint64]int

func (it *item) kind() uint64 {
	class := byte(bits.Len(uint(len(it.Payload) >> 8)))
	if it.Retain {
		class |= 0x80
	}
	return digestOf(it.remote, []byte{class})
}

func (k *kinds) add(it *item) {
	if *k == nil || len(*k) >= maxKinds {
		*k = kinds{}
	}
	(*k)[it.kind()] = min((*k)[it.kind()]+1, rejectsNeeded)
}

// turn numbers the acceptances and refusals, from 1.
type turn int64

// refusals is what the bridge knows of the remote broker's refusals.
type refusals struct {
	accepts   kinds     // empty while the remote broker may be refusing everything
	known     kinds     // that were ever accepted
	rejects   kinds     // that were set aside, and not accepted since
	closedAt  time.Time // when it last refused by closing
	careful   int
	condemned int // items that wait to be set aside

	turn, lastAccept turn
	changed          turn // answers up to it say nothing about the present rights
	hasEarly         bool // an item may be early

	// These count since lastAccept.
	retryAt    time.Time // of the first refused message
	retries    int
	retryOther bool  // another topic follows that retry
	overtaker  *item // may pass the refused messages of its topic, until retryAt

	eventsSince time.Time
	events      int
}

// warnOften reports a single message, unless there are too many.
func (m *machine) warnOften(format string, args ...any) {
	if m.now.Sub(m.eventsSince) >= time.Minute {
		m.eventsSince, m.events = m.now, 0
	}
	if m.events++; m.events <= eventsPerMinute {
		m.warn(format, args...)
	} else if m.events == eventsPerMinute+1 {
		m.warn("more messages are refused; for the rest of this minute they are only counted")
	}
}

// refusal returns the error of the first open message, nil if it has none.
func (m *machine) refusal() error {
	i := slices.IndexFunc(m.queue, (*item).open)
	if i < 0 || m.queue[i].reason == "" {
		return nil
	}
	return fmt.Errorf("%s is not accepted, and waits: %s; check the rights, quotas and prefixes of the bridge",
		m.queue[i].name(), m.queue[i].reason)
}

// awaitsRetry reports whether a message waits for refusals.retryAt.
func (m *machine) awaitsRetry(it *item) bool {
	return it.refused > m.lastAccept && it.strikes == 0
}

// closes reports whether the remote broker is known to refuse by closing.
func (m *machine) closes() bool { return m.now.Before(m.closedAt.Add(closesFor)) }

// goesAlone reports whether a message may cost the connection.
func (m *machine) goesAlone(it *item) bool {
	return it.losses >= 2 || m.closes() && m.accepts[it.kind()] == 0
}

// proven reports whether the connection has answered, so that a close would count against a message. The connection is older
// each time, so a link that breaks after a fixed time does not break right after each try.
func (m *machine) proven(it *item) bool {
	l := m.link
	ready := l.since
	if !m.closes() {
		ready = ready.Add(time.Duration(max(it.strikes-1, 0)) * 250 * time.Millisecond)
	}
	answered := !later(l.confirmed, l.acked).Before(ready)
	if !answered && m.due(ready) && len(l.pings) == 0 {
		m.ping()
	}
	return answered
}

// closedPromptly reports whether the end of the connection can be the answer to the message in flight.
func (m *machine) closedPromptly() bool {
	it := m.oldestInFlight()
	return it != nil && m.now.Sub(it.sentAt) <= closeWithin+m.transfer()
}

// justRefused reports whether the end of the connection can be part of a refusal. Some brokers send a reason code and then
// close, such as mosquitto 2.0.11 with max_queued_messages 0.
func (m *machine) justRefused() bool { return m.now.Before(m.link.refusedAt.Add(closeWithin)) }

// closedWithRefusal ends such a connection. That does not count against a message that was sent since.
func (m *machine) closedWithRefusal() {
	m.closedAt, m.blamed = m.now, true
	m.hangUp()
}

// strike counts a close against the message in flight, if that was alone.
func (m *machine) strike(why string) {
	it := m.oldestInFlight()
	if it == nil || !it.alone {
		return
	}
	needed := strikesNeeded - 1 // the last has to follow an accepted message
	if it.struck == needed && m.acceptedSince(it.refused) {
		needed = 1
	} else if m.closes() {
		needed = 2
	}
	if it.strikes++; it.strikes >= needed {
		m.closedAt, it.struck = m.now, it.strikes
		m.refuse(it, why)
	}
	if m.blamed = true; m.closes() || m.failures == 1 {
		m.connectAt = m.now
	}
}

// linkFailed forgets what a failing link may have caused, and what a restart of the remote broker may have changed.
func (m *machine) linkFailed() {
	m.rightsChanged()
	m.overtaker, m.closedAt, m.blamed = nil, time.Time{}, false
	for _, it := range m.queue {
		it.strikes = 0
	}
}

// declined takes a reason code for a message.
func (m *machine) declined(it *item, p *mqtt.Packet) {
	why := "the remote broker answers " + reason(p)
	if m.link.refusedAt = m.now; it.busy == 0 {
		it.sentBefore = m.stats.Sent
	}
	passed := m.stats.Sent - it.sentBefore
	switch {
	case p.Code == mqtt.BadPayload, p.Code == mqtt.TooLarge:
		m.condemn(it, why)
	case isLasting(p.Code) && m.isForbidden(it):
		m.condemn(it, why)
	case isLasting(p.Code), m.rejects[it.kind()] > 0,
		it.busy >= strikesNeeded-1 && (p.Code != mqtt.Quota || passed >= maxAhead && m.limitedAlone(it)):
		m.refuse(it, why)
	default:
		it.reason, it.retryAt = why, m.now.Add(250*time.Millisecond<<min(it.busy, 5))
		it.busy++
		m.careful, m.overtaker = carefulAfterBusy, nil
	}
}

// limitedAlone reports whether a message's topic is the only one that the remote broker limits.
func (m *machine) limitedAlone(it *item) bool {
	return !slices.ContainsFunc(m.queue, func(o *item) bool { return o.busy > 0 && o.remote != it.remote })
}

func (m *machine) nextTurn() turn {
	m.turn++
	return m.turn
}

func (m *machine) rightsChanged() { m.accepts, m.changed = nil, m.turn }

// acceptedSince reports whether a message was accepted after a refusal, under the same rights as far as is known.
func (m *machine) acceptedSince(refusal turn) bool {
	return m.changed < refusal && refusal < m.lastAccept
}

// isSingledOut reports whether the refusal of a message is not one of all messages.
func (m *machine) isSingledOut(it *item) bool {
	stale := it.strikes > 0 && !it.passed && m.now.Sub(it.refusedAt) >= closesApart
	return m.acceptedSince(it.refused) && !stale || len(m.accepts) > 0 && m.rejects[it.kind()] >= rejectsNeeded
}

// isForbidden reports whether a message waited behind one that was singled out, in a topic that was never accepted.
func (m *machine) isForbidden(it *item) bool {
	kind := it.kind()
	return len(m.accepts) > 0 && m.rejects[kind] > 0 && m.known[kind] == 0 && it.source != nil && it.Offset < it.source.acceptedEnd
}

// refuse sets a message aside, or lets it wait.
func (m *machine) refuse(it *item, why string) {
	if m.overtaker = nil; m.isSingledOut(it) {
		m.rejects.add(it)
		m.condemn(it, why)
		return
	}
	if m.accepts[it.kind()] > 0 {
		m.rightsChanged()
	}
	if it.refused > 0 { // the cause may be the payload, so the next message of the topic gets its turn
		untried := func(o *item) bool { return o != it && o.remote == it.remote && o.open() && o.refused <= m.lastAccept }
		if i := slices.IndexFunc(m.queue, untried); i >= 0 {
			m.overtaker = m.queue[i]
		}
		m.retryOther = !m.retryAt.After(m.now)
	}
	if it.refused > 0 && m.retryOther || m.retryAt.IsZero() {
		longest := 8 * time.Second
		if m.closes() { // each try costs a connection
			longest = time.Minute
		}
		m.retryAt = m.now.Add(min(time.Second<<min(m.retries, 6), longest))
		m.retries++
	}
	it.passed = it.passed || m.acceptedSince(it.refused)
	it.refused, it.refusedAt, it.reason, it.strikes = m.nextTurn(), m.now, why, 0
}

// nextRetry returns the refused message to try now, or nil. The first one follows each pause, so the order is kept when a
// fault of the whole bridge ends. The topic that was tried longest ago follows it at once.
func (m *machine) nextRetry() *item {
	var first, other *item
	seen := map[string]bool{}
	for _, it := range m.queue {
		if !it.open() || it.refused == 0 || seen[it.remote] {
			continue
		}
		switch seen[it.remote] = true; {
		case !m.awaitsRetry(it) || !m.due(it.retryAt):
		case first == nil:
			first = it
		case m.retryOther && (other == nil || it.refused < other.refused):
			other = it
		}
	}
	if first != nil && m.due(m.retryAt) {
		return first
	}
	return other
}

// accepted takes the acknowledgement of a message.
func (m *machine) accepted(it *item) {
	at := slices.Index(m.queue, it)
	if it.refused > m.changed {
		m.rightsChanged()
	}
	if it.refused > 0 {
		for _, o := range m.queue[at:] {
			if o.early && o.remote == it.remote {
				o.early, o.doubt, o.refused = false, true, 0
			}
		}
	}
	if slices.ContainsFunc(m.queue[:at], func(o *item) bool { return o.refused > 0 && o.open() && o.remote == it.remote }) {
		it.early, m.hasEarly = true, true
	}
	if it.done = !it.early; it.source != nil {
		it.source.acceptedEnd = max(it.source.acceptedEnd, it.Offset+1)
	}
	m.accepts.add(it)
	m.known.add(it)
	delete(m.rejects, it.kind())
	m.lastAccept = m.nextTurn()
	m.link.refusedAt, m.retryAt, m.retries, m.retryOther, m.overtaker = time.Time{}, time.Time{}, 0, false, nil
	m.careful = max(m.careful-1, 0)
}

// finishEarly finishes the early messages that no longer follow an open one of their topic.
func (m *machine) finishEarly() {
	if !m.hasEarly {
		return
	}
	m.hasEarly = false
	waits := map[string]bool{}
	for _, it := range m.queue {
		if it.open() {
			waits[it.remote] = true
		} else if it.early {
			it.done, m.hasEarly = !waits[it.remote], true
		}
	}
}

func (m *machine) condemn(it *item, why string) {
	if it.open() {
		it.aside, it.reason = true, why
		m.condemned++
	}
}
