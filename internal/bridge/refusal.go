package bridge

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"edged/transport/mqtt"
)

// A remote broker refuses a message by a reason code, or by closing the connection. But a bad link closes connections too,
// and a missing right refuses every message. So a message is set aside only after a trial:
//
//  1. It fails alone, several times in a row. Each time the connection has just answered a ping. Any other failure of the
//     link starts the count again.
//  2. The remote broker then accepts another message, the canary.
//  3. It fails once more.
//
// The canary follows a failure at once, and the pauses come before the suspect. So when a fault of the whole bridge ends,
// the suspect is almost always next, and the order is kept.
const (
	// strikesNeeded is for step 1. A reason code that names a lasting cause needs one.
	strikesNeeded = 5
	// canaryEvery bounds the growing distance of canaries, in multiples of step 1. While messages can be repeated, only one
	// of so many canaries overtakes the suspect.
	canaryEvery = 8
	// After trialsOfATopic in a row, the topic itself counts as refused. Its next withoutCanary messages skip steps 2 and 3.
	trialsOfATopic = 4
	withoutCanary  = 100
	// maxRefusedTopics bounds the topics whose messages get a short trial.
	maxRefusedTopics = 256
	// carefulAfterBusy is how many messages go one by one after the remote broker was busy. A refusal in a pipeline breaks
	// the order.
	carefulAfterBusy = 1000
	// closeWithin is how soon the end of a connection must follow a message to count as the answer.
	closeWithin = 5 * time.Second
	// eventsPerMinute bounds the events about single messages.
	eventsPerMinute = 20
)

// trial is the evidence against a message.
type trial struct {
	alone       bool // its last try was one of step 1
	strikes     int
	byCode      bool // the last strike left the connection open
	retryAt     time.Time
	canaryAt    int    // the strike after which the next canary goes
	canaries    int    // that were tried
	canaryTopic string // the topic of an accepted canary
	reason      string
}

// refusal is a PUBACK with an error.
type refusal struct {
	of  *item
	at  time.Time
	why string
}

type refusedTopic struct {
	size   int // of the last payload
	trials int // with a canary of another topic
	since  int // messages that were set aside without one, since the last
}

// trials is the state that trials share.
type trials struct {
	canary *item // goes next
	last   *item // that was accepted last
	// refusedTopics has the remote topics of which a message was set aside, and none was accepted since.
	refusedTopics map[string]refusedTopic
	early         []*item // see item.early
	careful       int
	condemned     int // items that wait to be set aside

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

// suspect returns the first open message if it is on trial.
func (m *machine) suspect() *item {
	for _, it := range m.queue {
		if it.open() && it.strikes > 0 {
			return it
		} else if it.open() {
			break
		}
	}
	return nil
}

// isKnown reports whether a similar message was set aside.
func (m *machine) isKnown(it *item) bool {
	t, ok := m.refusedTopics[it.remote]
	return ok && len(it.Payload) >= t.size/2
}

func (m *machine) goesAlone(it *item) bool {
	if it.flying {
		return it.alone
	}
	return it.tries >= 2 || it.strikes > 0 || m.isKnown(it)
}

// mayTry reports whether the connection has proved itself for a try of step 1. The connection is older each time, so a link
// that breaks after a fixed time does not break right after each try.
func (m *machine) mayTry(it *item) bool {
	l := m.link
	if it.byCode || it.strikes == 0 && !l.acked.IsZero() {
		return m.due(it.retryAt)
	}
	ready := l.since.Add(time.Duration(min(it.strikes, strikesNeeded)) * 200 * time.Millisecond)
	if !m.due(ready) {
		return false
	}
	if l.confirmed.Before(ready) && len(l.pings) == 0 {
		m.ping()
	}
	return !l.confirmed.Before(ready)
}

// closedPromptly reports whether the end of the connection can be the answer to the message in flight.
func (m *machine) closedPromptly() bool {
	it := m.oldestInFlight()
	return it != nil && m.now.Sub(it.sentAt) <= closeWithin+m.transfer()
}

// justRefused reports whether the end of the connection can be part of a refusal. Some brokers send a reason code and then
// close, such as mosquitto 2.0.11 with max_queued_messages 0.
func (m *machine) justRefused() bool {
	r := m.link.refusal
	return r != nil && m.now.Sub(r.at) <= closeWithin
}

// closedWithRefusal ends such a connection. The trial goes on, and the end does not count against a message that was sent since.
func (m *machine) closedWithRefusal() {
	if r := m.link.refusal; r.of.aside || m.canary != nil {
		m.connectAt = m.now
	} else {
		m.linkErr = errors.New(r.why)
		m.pause(true)
	}
	m.hangUp()
}

// judgeLoss draws the conclusions from a connection that ends.
func (m *machine) judgeLoss(err error, blame bool) {
	it := m.oldestInFlight()
	switch {
	case blame && it != nil && it == m.canary:
		m.canary = nil
	case blame && it != nil && it.alone:
		needed := strikesNeeded
		if m.isKnown(it) {
			needed = 2
		}
		it.byCode = false
		if m.strike(it, err.Error(), needed); m.canary != nil || it.aside {
			m.connectAt = m.now
		}
	default:
		m.acquit()
	}
}

// acquit forgets the evidence that a failing link may have caused.
func (m *machine) acquit() {
	m.canary = nil
	for _, it := range m.queue {
		if it.open() {
			it.trial = trial{}
		}
	}
}

// refused takes a PUBACK with an error.
func (m *machine) refused(it *item, p *mqtt.Packet) {
	it.doubt = it.tries > 1 && !it.byCode // this copy has not arrived
	why := "the remote broker answers " + reason(p)
	m.link.refusal = &refusal{of: it, at: m.now, why: why}
	if it == m.canary {
		m.canary = nil
		return
	}
	it.byCode = true
	switch p.Code {
	case mqtt.BadPayload, mqtt.TooLarge:
		m.condemn(it, why)
	case mqtt.NotAuthorized, mqtt.BadTopic:
		m.strike(it, why, 1)
	default:
		m.careful = carefulAfterBusy
		if len(m.link.flight) > 0 || p.Code == mqtt.Quota { // those in flight go again, behind it
			m.drop(errors.New(why), false)
		} else {
			m.strike(it, why, strikesNeeded)
		}
	}
}

// strike counts a failure of a message.
func (m *machine) strike(it *item, why string, needed int) {
	it.strikes++
	it.reason = why
	topic := m.refusedTopics[it.remote]
	it.retryAt = m.now.Add(min(time.Duration(it.strikes)*250*time.Millisecond, 5*time.Second))
	switch {
	case it.strikes < needed:
	case it.canaryTopic != "":
		if it.canaryTopic != it.remote {
			if m.refusedTopics == nil || len(m.refusedTopics) >= maxRefusedTopics {
				m.refusedTopics = map[string]refusedTopic{}
			}
			m.refusedTopics[it.remote] = refusedTopic{size: len(it.Payload), trials: topic.trials + 1}
		}
		m.condemn(it, why)
	case m.isKnown(it) && topic.trials >= trialsOfATopic && topic.since < withoutCanary:
		topic.since++
		m.refusedTopics[it.remote] = topic
		m.condemn(it, why)
	case it.strikes >= it.canaryAt && it == m.suspect() && (it.alone || len(m.link.flight) == 0) && it.strikes > 1:
		if m.canary = m.chooseCanary(it); m.canary != nil {
			m.canary.called++
			it.canaryAt = it.strikes + min(it.canaries+1, canaryEvery)*needed
			it.canaries++
		}
	}
}

// chooseCanary prefers the first message of another topic, which keeps the order of each topic. Next is a repetition of the
// last accepted message. A later message of the same topic serves only if none was ever accepted.
func (m *machine) chooseCanary(suspect *item) *item {
	var other, same *item
	seen := map[string]bool{suspect.remote: true}
	for _, it := range m.queue {
		if it.marker != 0 && !it.done && suspect.source != nil {
			break
		}
		if !it.open() || it.early || it == suspect || it.marker != 0 || it.source != nil && !it.source.reaches(it) || !m.fits(it) {
			continue
		}
		if it.remote == suspect.remote && (same == nil || it.called < same.called || it.called == same.called && it.cost < same.cost/2) {
			same = it
		}
		if !seen[it.remote] && !m.isKnown(it) && (other == nil || it.called < other.called) {
			other = it
		}
		seen[it.remote] = true
	}
	switch {
	case other != nil && (suspect.canaries%canaryEvery == 0 || m.last == nil && (same == nil || suspect.canaries%4 != 3)):
		return other
	case m.last != nil:
		return m.last
	}
	return same
}

// accepted counts an accepted message as evidence against the suspect.
func (m *machine) accepted(it *item) {
	m.link.refusal = nil
	switch suspect := m.suspect(); {
	case it == m.canary && suspect != nil:
		suspect.canaryTopic, suspect.retryAt = it.remote, m.now
	case it.strikes > 0: // so the fault was not that of single messages
		m.acquit()
	case suspect != nil && suspect.byCode && suspect.canaryTopic == "" && slices.Index(m.queue, suspect) < slices.Index(m.queue, it):
		suspect.canaryTopic, suspect.retryAt = it.remote, m.now
	}
	if suspect := m.suspect(); it == m.canary && it != m.last && suspect != nil && suspect.remote == it.remote {
		it.done, it.early = false, true
		m.early = append(m.early, it)
	}
	m.early = slices.DeleteFunc(m.early, func(e *item) bool {
		e.early = e.early && (e == it || e.remote != it.remote)
		return !e.early || e.done
	})
	if it == m.canary {
		m.canary = nil
	}
	m.last, m.careful = it, max(m.careful-1, 0)
	delete(m.refusedTopics, it.remote)
}

func (m *machine) condemn(it *item, why string) {
	if it.open() {
		it.aside, it.reason = true, why
		m.condemned++
	}
}

// isAboutMessage reports whether a DISCONNECT may be the answer to a PUBLISH.
func isAboutMessage(code mqtt.Code) bool {
	switch code {
	case mqtt.Unspecified, mqtt.Malformed, mqtt.ProtocolError, mqtt.Refused, mqtt.NotAuthorized, mqtt.BadTopic, mqtt.TooLarge,
		mqtt.BadPayload, mqtt.NoRetain:
		return true
	}
	return false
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
