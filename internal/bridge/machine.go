package bridge

import (
	"errors"
	"fmt"
	"syscall"
	"time"

	"edged/transport/mqtt"
)

const (
	// stableAfter is how long a connection must last to end a problem of the link, if no message crosses it.
	stableAfter = 10 * time.Second
	// linger is how long a bridge with Every stays connected without work. It also bounds the wait for the last
	// acknowledgements when its hours end.
	linger = 2 * time.Second
	// unsavedFor is how much of its past a remote broker may lose in a crash. mosquitto saves every 30 minutes.
	unsavedFor = time.Hour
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
	seed    int64 // if not 0, read the retained values that are older: seed for each, then seeded
	events  []event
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
	refusedAt   time.Time               // of a PUBACK with an error; zero after any other answer
}

// machine decides everything that a bridge does. It has no clock and no I/O. The runner sets now, reports one event by its
// method, and calls advance.
type machine struct {
	spec  Spec
	now   time.Time
	wake  time.Time // when advance has something to do without an event; zero if never
	fx    effects
	stats Stats

	link       *link // nil without a connection
	connecting *attempt
	connectAt  time.Time
	triedAt    time.Time // the last attempt
	endedAt    time.Time // of the last connection, or when the machine was made
	wasDown    bool      // the remote broker may have restarted since then
	failures   int       // of connections, since one worked
	idleCloses int       // connections in a row that the remote broker closed soon and for no reason
	unanswered int       // attempts in a row with the bit for bridges that got no CONNACK
	plainWill  bool      // the last attempt was refused for the retain flag of its will
	linkErr    error     // why the last connection failed, until one works
	blamed     bool      // the last close counts against a message, and no attempt has failed since
	reported   string

	own state
	outbox
	inbox
	checkpoints
}

func newMachine(spec Spec, holder string, own state, stats Stats, now time.Time) *machine {
	m := &machine{spec: spec, own: own, stats: stats, now: now, endedAt: now}
	m.holder, m.seedAt, m.latest, m.retainAt = holder, now.Add(time.Second), map[string]*item{}, map[string]time.Time{}
	if own.Seed != 0 {
		m.seedFirst(own.Seed)
	}
	return m
}

// advance does all that is due, and returns the effects since its last call.
func (m *machine) advance() effects {
	m.wake = time.Time{}
	if m.link != nil {
		m.watch()
	}
	if m.settle(); m.link != nil {
		m.pump()
	}
	m.settle()
	m.rewindIfDue()
	m.storeNext()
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

// works notes that the link does its job.
func (m *machine) works() {
	m.failures, m.linkErr = 0, nil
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
	if m.outsideHours() || m.spec.Every > 0 && len(m.spec.In) == 0 && len(m.queue) == 0 {
		m.linkErr = nil
		return
	}
	if m.due(m.connectAt) && (m.spec.Limits != LimitsAWS || m.due(m.triedAt.Add(awsConnectInterval))) {
		m.triedAt = m.now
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
	m.wasDown = m.wasDown || errors.Is(err, syscall.ECONNREFUSED) || errors.Is(err, errNoConnack)
	m.linkFailed()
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
	}
	m.link = &link{
		terms: t, since: m.now, sent: m.now, heard: m.now, busy: m.now, flight: map[uint16]*item{}, requests: map[uint16]*mqtt.Packet{},
	}
	m.echoes.renew(m.endedAt, m.now)
	m.announce("1")
	if !t.session && m.own.Connected && (!m.spec.CleanSession || !m.blamed) { // a clean session hides whether it has lost data
		if len(m.spec.In) > 0 && !m.spec.CleanSession {
			m.warn("the remote broker has lost the session of %q, so messages that it had queued for this site are missing; "+
				"let it keep sessions for longer than the link is down", m.spec.ClientID)
		}
		m.seedAgain(0)
	} else if m.wasDown && m.own.Connected {
		m.seedAgain(max(m.endedAt.Add(-unsavedFor).UnixMilli(), m.own.Since, 1))
	}
	if m.blamed, m.wasDown = false, false; !t.session {
		m.own.Filters, m.unacked = nil, nil
	}
	m.subscribe()
	if !m.own.Connected {
		m.own.Connected = true
		m.ownChanged(0)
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
		m.answered(p.ID, p)
	case mqtt.PUBLISH:
		m.take(p, oversize)
	case mqtt.PUBREL: // a session that another program began may have subscriptions with QoS 2
		m.send(&mqtt.Packet{Kind: mqtt.PUBCOMP, ID: p.ID})
	case mqtt.SUBACK, mqtt.UNSUBACK:
		m.subscribed(p)
	case mqtt.PINGRESP:
		l.refusedAt = time.Time{}
		if len(l.pings) > 0 {
			l.confirmed, l.pings = l.pings[0], l.pings[1:]
		}
	case mqtt.DISCONNECT:
		err := fmt.Errorf("the remote broker closed the connection: %s", reason(p))
		if p.Code == mqtt.TakenOver {
			err = fmt.Errorf("another client has connected to the remote broker as %q; give each bridge its own client-id", m.spec.ClientID)
			m.warnOnce(err)
		}
		if isLasting(p.Code) && !m.justRefused() && len(l.flight) == 1 {
			for id := range l.flight {
				m.answered(id, p)
			}
		}
		if isAboutMessage(p.Code) && m.justRefused() {
			m.closedWithRefusal()
		} else {
			m.drop(err, isAboutMessage(p.Code))
		}
	}
}

// lost reports that the connection has ended. byPeer is set if the other side closed or reset it.
func (m *machine) lost(err error, byPeer bool) {
	switch l := m.link; {
	case !byPeer:
		err = fmt.Errorf("the connection to the remote broker failed: %w", err)
	case m.justRefused():
		m.closedWithRefusal()
		return
	case len(l.requests) > 0:
		err = errors.New("the remote broker closed the connection after SUBSCRIBE; allow the filters of the in rules there")
	case len(l.flight) > 0:
		err = errors.New("the remote broker closed the connection")
	default:
		m.wasDown = true // it may be back before the next attempt
		err = fmt.Errorf("the remote broker closes the connection without a reason; check that no other client connects as %q", m.spec.ClientID)
		if m.idleCloses++; m.now.Sub(l.since) > time.Minute {
			m.idleCloses = 0
		} else if m.idleCloses >= 3 {
			m.warnOnce(err)
		}
	}
	m.drop(err, byPeer && m.closedPromptly())
}

// drop ends the connection after a fault. blame is set if the message in flight may be its cause.
func (m *machine) drop(err error, blame bool) {
	m.linkErr = err
	m.pause(true)
	if blame {
		m.strike(err.Error())
	} else {
		m.linkFailed()
	}
	m.hangUp()
}

func (m *machine) hangUp() {
	for _, it := range m.link.flight {
		it.flying, it.doubt = false, true
		it.losses++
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
	case m.spec.Every > 0 && len(m.queue) == 0 && len(m.arrived) == 0 && len(l.requests) == 0 && m.due(l.busy.Add(linger)):
		if !l.confirmed.Before(l.busy) && len(l.pings) == 0 { // no message is on its way here
			m.works()
			m.leave()
			m.connectAt = m.now.Add(m.spec.Every)
		} else if len(l.pings) == 0 {
			m.ping()
		}
	}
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
	if (m.linkErr != nil || m.reported != "") && m.refusal() == nil && len(l.requests) == 0 && m.due(l.since.Add(stableAfter)) {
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
	if m.refusedFilter != nil && len(l.requests) == 0 && m.due(later(m.subscribedAt, l.since).Add(time.Minute)) {
		m.subscribe()
	}
	if len(l.requests) > 0 && l.confirmed.After(m.subscribedAt) && m.due(m.subscribedAt.Add(timeout)) {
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
	if err := m.refusal(); err != nil && (m.link != nil || m.blamed) {
		return err
	}
	if m.storing > 0 && m.due(m.storingSince.Add(stableAfter)) {
		return errors.New("incoming messages cannot be stored, and wait at the remote broker; see edgectl status")
	}
	if m.linkErr != nil || m.link == nil {
		return m.linkErr
	}
	if it := m.oldestInFlight(); it != nil && m.due(later(it.sentAt, m.link.acked).Add(stableAfter)) {
		return fmt.Errorf("the remote broker has not acknowledged %s yet", it.name())
	}
	return m.refusedFilter
}
