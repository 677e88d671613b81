package bridge

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"edged/transport/mqtt"
)

const (
	// stableAfter is how long a connection must last to end a problem of the link, if no message crosses it.
	stableAfter = 10 * time.Second
	// linger is how long a bridge with Every stays connected without work. It also bounds the wait for the last
	// acknowledgements when its hours end.
	linger = 2 * time.Second
	// The pause after a connection that has carried nothing doubles from firstPause to longestPause.
	firstPause   = 250 * time.Millisecond
	longestPause = 10 * time.Second
	// unreachedAfter is how long a bridge may try before it says that it has never connected.
	unreachedAfter = 5 * time.Second
	// eventsPerMinute bounds the events about single messages.
	eventsPerMinute = 20
	// slowestLink is the rate, in bytes a second, that timeouts allow for.
	slowestLink = 1000
)

// effects is what the machine asks of its runner, which reports each result by the method that is named here.
type effects struct {
	packets []*mqtt.Packet // for the connection, before hangUp
	hangUp  bool
	connect *attempt // connected or failed
	save    *save    // saved
	aside   *Refusal // setAside
	store   []*incoming
	// readValues asks for the retained values of the out rules: value for each, then valuesRead.
	readValues bool
	events     []event
}

type event struct {
	text string
	ok   bool
}

// attempt describes a connection to make.
type attempt struct {
	private   bool // with mosquitto's bit for bridges
	plainWill bool // without the retain flag
}

// terms is what a connection allows.
type terms struct {
	session   bool // the remote broker had one
	private   bool
	window    int // unacknowledged messages
	maxPacket int // bytes; 0 is no limit
	noRetain  bool
	keepalive time.Duration
}

// link is the state of one connection.
type link struct {
	terms
	since       time.Time
	sent, heard time.Time
	pings       []time.Time // when the unanswered ones were sent
	confirmed   time.Time   // the remote broker has read all that was sent up to then
	acked       time.Time   // the last PUBACK
	lastID      uint16
	flight      map[uint16]*item
	flightBytes int
	requests    map[uint16]*mqtt.Packet // unanswered SUBSCRIBE and UNSUBSCRIBE
	busy        time.Time               // when it last had a backlog in either direction
	closing     time.Time               // when its hours ended
	answers     int                     // PUBACKs, up to maxFlight
	pongs       int                     // PINGRESPs
	declined    *item                   // the message that the last answer has refused, or nil

	phase       phase
	phaseSince  time.Time
	fence       fence
	replay      replay
	refused     []mqtt.Filter // subscriptions that the remote broker has refused
	hasValue    topicSet      // topics of which the remote broker has shown or accepted a retained value
	valuesFirst bool          // the retained values go before the backlog
	twoWayOwed  bool          // the values of two-way topics have yet to be offered
	caughtUp    bool          // the connection has once been live with nothing to send
}

// machine decides everything that a bridge does. It has no clock and no I/O. The runner sets now, reports one event by its
// method, and calls advance.
type machine struct {
	spec  Spec
	now   time.Time
	wake  time.Time // when advance has something to do without an event; zero if never
	again bool      // advance has changed something that may allow another step
	fx    effects
	stats Stats

	link         *link // nil without a connection
	connecting   *attempt
	connectAt    time.Time
	triedAt      time.Time // the last attempt
	endedAt      time.Time // of the last connection, or when the machine was made
	firstTry     time.Time // the first attempt
	wasConnected bool
	// fellBehind is true if the last connection ended before it had caught up. The next connection then subscribes and
	// sends the backlog before it offers values, or a link that keeps breaking would carry nothing else.
	fellBehind  bool
	closes      int   // connections that have ended, since one worked
	failures    int   // of attempts, since a connection worked
	idleCloses  int   // connections in a row that the remote broker closed soon and for no reason
	unanswered  int   // attempts in a row with the bit for bridges that got no CONNACK
	plainWorks  bool  // the remote broker was seen to take a connection without that bit, or to refuse the bit
	plainWill   bool  // the last attempt was refused for the retain flag of its will
	linkErr     error // why the last connection failed, until one works
	reported    string
	eventsSince time.Time
	events      int // about single messages, since eventsSince

	own state
	outbox
	parkedTopics
	values
	inbox
	checkpoints
}

func newMachine(spec Spec, holder string, own state, stats Stats, now time.Time) *machine {
	m := &machine{spec: spec, own: own, stats: stats, now: now, endedAt: now}
	m.holder = holder
	m.latest = map[string]*item{}
	m.retainAt = map[string]time.Time{}
	m.parked = map[string]*parking{}
	m.probation = map[string]int{}
	return m
}

// advance does all that is due, and returns the effects since its last call.
func (m *machine) advance() effects {
	m.wake = time.Time{}
	if m.link != nil {
		m.watch()
	}
	m.storeNext()
	for m.again = true; m.again; {
		m.sweep()
		m.again = false
		if m.link != nil {
			m.advancePass()
			m.nextPhase()
			m.pump()
		}
		m.sweep()
	}
	m.storeAside()
	m.rewindIfDue()
	if m.link != nil {
		m.leaveIfDue()
	}
	if m.link == nil && m.connecting == nil {
		m.connectIfDue()
	}
	m.saveIfDue()
	fx := m.fx
	m.fx = effects{}
	return fx
}

// due reports whether a time has come. If not, the machine wakes then.
func (m *machine) due(at time.Time) bool {
	if !at.After(m.now) {
		return true
	}
	if m.wake.IsZero() || at.Before(m.wake) {
		m.wake = at
	}
	return false
}

func (m *machine) warn(format string, args ...any) {
	m.fx.events = append(m.fx.events, event{text: "bridge " + m.spec.Name + ": " + fmt.Sprintf(format, args...)})
}

// warnOnce reports a fault of the link, unless it is the one that was reported last.
func (m *machine) warnOnce(err error) {
	if text := err.Error(); text != m.reported {
		m.reported = text
		m.warn("%s", text)
	}
}

// warnOften reports a single message, unless there are too many.
func (m *machine) warnOften(text string) {
	if m.now.Sub(m.eventsSince) >= time.Minute {
		m.eventsSince = m.now
		m.events = 0
	}
	m.events++
	if m.events <= eventsPerMinute {
		m.warn("%s", text)
	} else if m.events == eventsPerMinute+1 {
		m.warn("more messages are dropped; for the rest of this minute they are only counted")
	}
}

// works notes that the link does its job.
func (m *machine) works() {
	m.failures = 0
	m.closes = 0
	m.linkErr = nil
	if m.reported != "" && m.now.Sub(m.link.since) >= stableAfter {
		m.reported = ""
		m.fx.events = append(m.fx.events, event{"bridge " + m.spec.Name + " is connected again", true})
	}
}

// outsideHours reports whether the bridge may not be connected now. The wall clock may jump, so it looks every minute.
func (m *machine) outsideHours() bool {
	if len(m.spec.Hours) == 0 {
		return false
	}
	m.due(m.now.Add(time.Minute - time.Duration(m.now.UnixNano())%time.Minute))
	return m.spec.Hours.Until(m.now) > 0
}

func (m *machine) connectIfDue() {
	hasNoWork := m.spec.Every > 0 && len(m.spec.In) == 0 && len(m.queue) == 0 && m.own.Seed == 0
	if m.outsideHours() || hasNoWork {
		m.linkErr = nil
		return
	}
	if m.due(m.connectAt) && (m.spec.Limits != LimitsAWS || m.due(m.triedAt.Add(awsConnectInterval))) {
		m.triedAt = m.now
		if m.firstTry.IsZero() {
			m.firstTry = m.now
		}
		m.connecting = &attempt{private: m.spec.Protocol != mqtt.V5 && m.spec.TryPrivate && m.spec.Limits != LimitsAWS && m.unanswered < 2}
		m.connecting.plainWill, m.plainWill = m.plainWill, false
		m.fx.connect = m.connecting
	}
}

// failed reports that an attempt gave no connection.
func (m *machine) failed(err error) {
	var refused *signInError
	isRefusal := errors.As(err, &refused)
	private, plainWill := m.connecting.private, m.connecting.plainWill
	m.connecting, m.linkErr = nil, err
	switch {
	case private && isRefusal && refused.code == mqtt.BadVersion:
		m.unanswered = 2
		m.plainWorks = true
		return
	case !plainWill && isRefusal && refused.code == mqtt.NoRetain:
		m.plainWill = true
		return
	case private && errors.Is(err, errNoConnack):
		m.unanswered++
	case errors.Is(err, errNoConnack): // so the bit was not the cause
		m.unanswered = 0
	}
	if isRefusal || errors.As(err, new(setupError)) {
		m.warnOnce(err)
	}
	m.pause(!errors.As(err, new(dialError)))
}

// pause delays the next connection. An attempt that reaches the remote broker costs traffic, so those become rare.
func (m *machine) pause(reached bool) {
	m.failures++
	pause := 5 * time.Second
	switch {
	case m.failures <= 8:
		pause = 250 * time.Millisecond
	case m.failures <= 60:
		pause = time.Second
	case reached:
		pause = 30 * time.Second
	}
	m.connectAt = m.now.Add(pause)
}

// connected reports that the remote broker has accepted the connection.
func (m *machine) connected(t terms) {
	m.connecting = nil
	if t.private {
		m.unanswered = 0
		m.plainWorks = false
	}
	m.link = &link{
		terms: t, since: m.now, sent: m.now, heard: m.now, busy: m.now, flight: map[uint16]*item{}, requests: map[uint16]*mqtt.Packet{},
	}
	m.echoes.renew(m.endedAt, m.now)
	m.wasConnected = true
	m.announce("1")
	m.link.hasValue = topicSet{}
	m.link.valuesFirst = !m.fellBehind
	m.link.twoWayOwed = m.sendsValues() && len(m.spec.In) > 0
	m.passOwed = m.sendsValues()
	if !t.session {
		m.unacked = nil
	}
	expectsSession := m.own.Connected && len(m.spec.In) > 0 && !m.spec.CleanSession
	if expectsSession && !t.session {
		m.warn("the remote broker has lost the session of %q, so messages that it had queued for this site are "+
			"missing; let it keep sessions for longer than the link is down", m.spec.ClientID)
	}
	if !m.own.Connected {
		m.own.Connected = true
		m.ownChanged(0)
	}
	if m.unanswered > 0 && !m.plainWorks { // An outage may have ended just now, so the bit gets another try.
		m.plainWorks = true
		m.unanswered = 0
		m.leave()
	}
}

// announce publishes the state of the bridge.
func (m *machine) announce(state string) {
	if m.spec.StateTopic != "" {
		m.expectEcho(m.spec.StateTopic, []byte(state))
		m.send(&mqtt.Packet{Kind: mqtt.PUBLISH, Topic: m.spec.StateTopic, Payload: []byte(state), Retain: m.mayRetain(m.spec.StateTopic)})
	}
}

func (m *machine) send(p *mqtt.Packet) {
	m.link.sent = m.now
	m.fx.packets = append(m.fx.packets, p)
}

func (l *link) newID() uint16 {
	for {
		if l.lastID++; l.lastID != 0 && l.flight[l.lastID] == nil && l.requests[l.lastID] == nil {
			return l.lastID
		}
	}
}

func (m *machine) ping() {
	m.link.pings = append(m.link.pings, m.now)
	m.send(&mqtt.Packet{Kind: mqtt.PINGREQ})
}

// received reports a packet of the remote broker. oversize is the size of a PUBLISH whose payload was too large to read.
func (m *machine) received(p *mqtt.Packet, oversize int) {
	l := m.link
	l.heard = m.now
	switch p.Kind {
	case mqtt.PUBACK:
		m.answered(p)
	case mqtt.PUBLISH:
		m.take(p, oversize)
	case mqtt.PUBREL: // a session that another program began may have subscriptions with QoS 2
		m.send(&mqtt.Packet{Kind: mqtt.PUBCOMP, ID: p.ID})
	case mqtt.SUBACK, mqtt.UNSUBACK:
		m.subscribed(p)
	case mqtt.PINGRESP:
		l.declined = nil
		if len(l.pings) > 0 {
			l.pongs++
			l.confirmed, l.pings = l.pings[0], l.pings[1:]
		}
	case mqtt.DISCONNECT:
		err := fmt.Errorf("the remote broker closed the connection: %s", reason(p))
		if p.Code == mqtt.TakenOver {
			err = fmt.Errorf("another client has connected to the remote broker as %q; give each bridge its own client-id", m.spec.ClientID)
			m.warnOnce(err)
		}
		m.drop(err, isAboutMessage(p.Code))
	}
}

// lost reports that the connection has ended. byPeer is set if the other side closed or reset it.
func (m *machine) lost(err error, byPeer bool) {
	switch l := m.link; {
	case !byPeer:
		err = fmt.Errorf("the connection to the remote broker failed: %w", err)
	case len(l.requests) > 0:
		err = errors.New("the remote broker closed the connection after SUBSCRIBE; allow the filters of the in rules there")
	case len(l.flight) > 0, l.declined != nil:
		err = errors.New("the remote broker closed the connection")
	default:
		err = fmt.Errorf("the remote broker closes the connection without a reason; check that no other client connects as %q", m.spec.ClientID)
		if m.idleCloses++; m.now.Sub(l.since) > time.Minute {
			m.idleCloses = 0
		} else if m.idleCloses >= 3 {
			m.warnOnce(err)
		}
	}
	m.drop(err, byPeer)
}

// drop ends the connection after a fault. byPeer is true if the remote broker may have ended it because of a message.
func (m *machine) drop(err error, byPeer bool) {
	m.linkErr = err
	if byPeer && m.closedAt(err.Error()) { // The parked topic has its own pauses, and the others need not wait.
		m.linkErr = nil
		m.closes = 0
	}
	m.connectAt = m.now.Add(doubled(firstPause, m.closes, longestPause))
	m.closes++
	m.hangUp()
}

func (m *machine) hangUp() {
	for _, it := range m.link.flight {
		it.state = queued
		it.doubt = true
	}
	m.fellBehind = !m.link.caughtUp
	if m.pass != nil && !m.pass.cut && m.valueBytes > 0 {
		m.pass.cut = true
		m.charge(cutPassBytes)
	}
	m.link, m.fx.hangUp, m.endedAt = nil, true, m.now
	m.forgetLink()
}

// leave ends the connection in order.
func (m *machine) leave() {
	m.announce("0")
	m.send(&mqtt.Packet{Kind: mqtt.DISCONNECT})
	m.hangUp()
}

func (m *machine) leaveIfDue() {
	l := m.link
	switch {
	case !l.closing.IsZero():
		if len(l.flight) == 0 && len(m.arrived) == 0 || m.due(l.closing.Add(linger)) {
			m.leave()
		}
	case m.overflowed && len(m.arrived) == 0 && len(l.flight) == 0: // only a new connection brings the dropped messages again
		m.leave()
	case m.spec.Every > 0 && m.isIdle() && m.due(l.busy.Add(linger)):
		if !l.confirmed.Before(l.busy) && len(l.pings) == 0 { // no message is on its way here
			m.works()
			m.leave()
			m.connectAt = m.now.Add(m.spec.Every)
		} else if len(l.pings) == 0 {
			m.ping()
		}
	}
}

// isIdle reports whether only parked topics have anything left to send, and nothing waits to be stored.
func (m *machine) isIdle() bool {
	l := m.link
	flows := func(it *item) bool { return m.parked[it.remote] == nil || it.state == flying }
	offers := m.pass != nil || (l.twoWayOwed && !m.replayIsOver())
	return l.phase == live && !offers && len(m.arrived) == 0 && !slices.ContainsFunc(m.queue, flows)
}

// transfer returns how long the bytes in flight may take.
func (m *machine) transfer() time.Duration {
	rate := int64(slowestLink)
	if m.spec.Rate > 0 {
		rate = min(rate, m.spec.Rate)
	}
	return time.Duration(int64(m.link.flightBytes)/rate) * time.Second
}

// watch keeps the connection alive, and ends one that is dead.
func (m *machine) watch() {
	l := m.link
	if m.outsideHours() && l.closing.IsZero() {
		l.closing = m.now
	}
	if (m.linkErr != nil || m.reported != "") && len(l.requests) == 0 && m.due(l.since.Add(stableAfter)) {
		m.works()
	}
	if m.holdsBack() { // nothing is read meanwhile
		l.heard = m.now
	}
	timeout := max(l.keepalive/2, 10*time.Second) + m.transfer()
	if len(l.pings) > 0 && m.due(later(l.pings[0], l.heard).Add(timeout)) {
		m.drop(fmt.Errorf("the remote broker has not answered for %v", timeout), false)
		return
	}
	requestWasRead := len(l.requests) > 0 && l.confirmed.After(l.phaseSince)
	if requestWasRead && m.due(later(l.phaseSince, l.replay.until).Add(timeout)) {
		m.drop(errors.New("the remote broker does not answer SUBSCRIBE"), false)
		return
	}
	if it := m.oldestInFlight(); it != nil && l.confirmed.After(it.sentAt) && m.due(later(it.sentAt, l.acked).Add(timeout)) {
		m.drop(errors.New("the remote broker does not acknowledge the message"), true)
		return
	}
	quiet := l.sent
	if len(l.pings) == 0 && l.heard.Before(quiet) {
		quiet = l.heard
	}
	if interval := l.keepalive * 3 / 4; m.due(quiet.Add(interval)) {
		m.ping()
		m.due(m.now.Add(min(interval, timeout)))
	}
}

func later(a, b time.Time) time.Time {
	if b.After(a) {
		return b
	}
	return a
}

// blocked returns why messages do not cross the link, nil if they do or none wait.
func (m *machine) blocked() error {
	if m.storing > 0 && m.due(m.storingSince.Add(stableAfter)) {
		return errors.New("incoming messages cannot be stored, and wait at the remote broker; see edgectl status")
	}
	if m.linkErr != nil {
		return m.linkErr
	}
	if m.connecting != nil && m.isUnreached() {
		return errors.New("the remote broker has not answered yet; check address, the name server and the route")
	}
	if err := m.parkedErr(); err != nil || m.link == nil {
		return err
	}
	if it := m.oldestInFlight(); it != nil && m.due(later(it.sentAt, m.link.acked).Add(stableAfter)) {
		return fmt.Errorf("the remote broker has not acknowledged %s (%.200q) yet", it.name(), it.Topic)
	}
	return m.filterErr
}

// isUnreached reports whether the bridge has tried for a while, and has never been connected on this node.
func (m *machine) isUnreached() bool {
	return !m.wasConnected && !m.firstTry.IsZero() && m.due(m.firstTry.Add(unreachedAfter))
}
