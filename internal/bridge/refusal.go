package bridge

import (
	"fmt"
	"math/bits"
	"slices"
	"time"

	"edged/transport/mqtt"
)

// A refused message is set aside if the remote broker accepts others. If it accepts none, a right or a prefix may be wrong for
// all. Then the message waits, with the rest of its topic, and other topics go on. An accepted message is never sent again.
//
// MQTT 5 refuses by a reason code. MQTT 3.1.1 can only close the connection, as a bad link does too. So a close counts only
// if the message was alone in flight, on a connection that had answered, several times in a row.
const (
	// strikesNeeded is how many such closes are a refusal, or how many reason codes that name no cause.
	strikesNeeded = 5
	// closeWithin is how soon the end of a connection must follow a message to count as the answer.
	closeWithin = 5 * time.Second
	// closesFor is how long a remote broker that has refused by closing is expected to do so again.
	closesFor = 10 * time.Minute
	// maxEvictedBytes bounds what is set aside while nothing is accepted; see evict. A message counts as 1 KiB at least.
	maxEvictedBytes = 4 << 20
	// maxKinds bounds a set of kinds.
	maxKinds = 4096
	// carefulAfterBusy is for how many messages each topic has only one in flight, after the remote broker was busy. A failure
	// in a pipeline breaks the order.
	carefulAfterBusy = 1000
	// eventsPerMinute bounds the events about single messages.
	eventsPerMinute = 20
)

// kinds is a set of messages, by what rights and limits depend on: the topic, the retain flag and the rough size.
type kinds map[uint64]bool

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
	(*k)[it.kind()] = true
}

// refusals is what the bridge knows of the remote broker's refusals.
type refusals struct {
	accepts   kinds     // empty while the remote broker may be refusing everything
	rejects   kinds     // that were set aside, and not accepted since
	closedAt  time.Time // when it last refused by closing
	careful   int
	condemned int // items that wait to be set aside

	// These count while accepts is empty.
	retryAt   time.Time // of one refused message
	retries   int
	evicted   int   // bytes
	overtaker *item // may pass the refused messages of its topic, until retryAt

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
	return it.refused && it.strikes == 0 && len(m.accepts) == 0
}

// closes reports whether the remote broker is known to refuse by closing.
func (m *machine) closes() bool { return m.now.Before(m.closedAt.Add(closesFor)) }

// goesAlone reports whether a message may cost the connection.
func (m *machine) goesAlone(it *item) bool {
	return it.losses >= 2 || m.closes() && !m.accepts[it.kind()]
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
	if it.strikes++; it.strikes >= strikesNeeded || it.strikes >= 2 && m.closes() {
		m.closedAt = m.now
		m.refuse(it, why)
	}
	if m.blamed = true; m.closes() || m.failures == 1 {
		m.connectAt = m.now
	}
}

// linkFailed forgets what a failing link may have caused, and what a restart of the remote broker may have changed.
func (m *machine) linkFailed() {
	m.accepts, m.overtaker, m.closedAt, m.blamed = nil, nil, time.Time{}, false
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
	case isLasting(p.Code), m.rejects[it.kind()]:
		m.refuse(it, why)
	case it.busy >= strikesNeeded-1 && (p.Code != mqtt.Quota || passed >= maxFlight && m.blocksAlone(it)):
		if passed == 0 {
			m.accepts = nil
		}
		m.refuse(it, why)
	default:
		it.reason, it.retryAt = why, m.now.Add(250*time.Millisecond<<min(it.busy, 5))
		it.busy++
		m.careful, m.overtaker = carefulAfterBusy, nil
	}
}

// blocksAlone reports whether the queue is full, and a message's topic is the only one that the remote broker limits.
func (m *machine) blocksAlone(it *item) bool {
	return !m.hasRoom() && !slices.ContainsFunc(m.queue, func(o *item) bool { return o.busy > 0 && o.remote != it.remote })
}

// refuse sets a message aside, or lets it wait.
func (m *machine) refuse(it *item, why string) {
	if m.overtaker = nil; m.accepts[it.kind()] { // the rights have changed
		m.accepts = nil
	}
	if len(m.accepts) > 0 {
		m.rejects.add(it)
		m.condemn(it, why)
		return
	}
	if it.refused { // the cause may be the payload, so the next message of the topic gets its turn
		m.retries++
		if i := slices.IndexFunc(m.queue, func(o *item) bool { return o.remote == it.remote && o.open() && !o.refused }); i >= 0 {
			m.overtaker = m.queue[i]
		}
	}
	if it.refused || m.retryAt.IsZero() {
		longest := 8 * time.Second
		if m.closes() { // each try costs a connection
			longest = 30 * time.Second
		}
		m.retryAt = m.now.Add(min(time.Second<<min(m.retries, 5), longest))
	}
	it.refused, it.reason, it.strikes = true, why, 0
}

// evict sets the first message aside if it is refused and the queue is full: allowed messages may be next in the log.
func (m *machine) evict() {
	full := m.seeding == nil && !m.hasRoom() || m.seeding != nil && !m.wantsSeed()
	if !full || m.evicted >= maxEvictedBytes {
		return
	}
	if it := m.queue[0]; it.refused && it.open() {
		m.evicted += max(it.cost, 1<<10)
		m.condemn(it, it.reason)
	}
}

// accepted takes the acknowledgement of a message. Earlier ones of its topic that were refused cannot follow it.
func (m *machine) accepted(it *item) {
	for _, earlier := range m.queue[:slices.Index(m.queue, it)] {
		if earlier.refused && !earlier.flying && earlier.remote == it.remote {
			m.condemn(earlier, earlier.reason)
		}
	}
	m.accepts.add(it)
	delete(m.rejects, it.kind())
	m.link.refusedAt, m.retryAt, m.retries, m.evicted, m.overtaker = time.Time{}, time.Time{}, 0, 0, nil
	m.careful = max(m.careful-1, 0)
}

func (m *machine) condemn(it *item, why string) {
	if it.open() {
		it.aside, it.reason = true, why
		m.condemned++
	}
}

// isLasting reports whether a reason code names a cause in the message.
func isLasting(code mqtt.Code) bool {
	return slices.Contains([]mqtt.Code{mqtt.NotAuthorized, mqtt.BadTopic, mqtt.TooLarge, mqtt.BadPayload, mqtt.NoRetain}, code)
}

// isAboutMessage reports whether a DISCONNECT may be the answer to a PUBLISH.
func isAboutMessage(code mqtt.Code) bool {
	return isLasting(code) || slices.Contains([]mqtt.Code{mqtt.Unspecified, mqtt.Malformed, mqtt.ProtocolError, mqtt.Refused}, code)
}

// noQoS is a reason code that the node's own listener never sends.
const noQoS mqtt.Code = 0x9B

var codeNames = map[mqtt.Code]string{
	mqtt.Success: "normal disconnection", mqtt.Unspecified: "unspecified error", mqtt.Malformed: "malformed packet",
	mqtt.ProtocolError: "protocol error", mqtt.Refused: "implementation specific error", mqtt.BadVersion: "unsupported protocol version",
	mqtt.BadClientID: "client identifier not valid", mqtt.BadCredentials: "bad user name or password", mqtt.NotAuthorized: "not authorized",
	mqtt.Unavailable: "server unavailable", mqtt.Busy: "server busy", mqtt.ShuttingDown: "server shutting down",
	mqtt.KeepAliveTimeout: "keep alive timeout", mqtt.BadFilter: "topic filter invalid", mqtt.BadTopic: "topic name invalid",
	mqtt.ReceiveMaximum: "receive maximum exceeded", mqtt.TooLarge: "packet too large", mqtt.Quota: "quota exceeded",
	mqtt.BadPayload: "payload format invalid", mqtt.NoRetain: "retain not supported", mqtt.NoShared: "shared subscriptions not supported",
	noQoS: "QoS not supported",
}

func codeName(code mqtt.Code) string {
	if name := codeNames[code]; name != "" {
		return fmt.Sprintf("%q", name)
	}
	return fmt.Sprintf("reason code 0x%02X", byte(code))
}

// reason words the reason code of a packet, and its reason string.
func reason(p *mqtt.Packet) string {
	if v, ok := p.Properties.Find(mqtt.ReasonString); ok {
		return fmt.Sprintf("%s (%.200q)", codeName(p.Code), v.Text)
	}
	return codeName(p.Code)
}
