package bridge

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"edged/record"
	"edged/transport/mqtt"
)

const (
	// maxQueueBytes is the memory of the messages that are read ahead. One piece may exceed it.
	maxQueueBytes = 256 << 10
	// maxAhead is their number.
	maxAhead = 1000
	// maxFlight and maxFlightBytes bound the unacknowledged messages, and so the repetitions after a lost connection. One
	// message may exceed the bytes.
	maxFlight      = 100
	maxFlightBytes = 64 << 10
)

// item is a message in the queue, or a marker: the place at which the retained values are sent.
type item struct {
	Message
	source  *source       // nil for a retained value
	skipped record.Offset // records right before it that are not for this bridge
	remote  string        // the topic there
	cost    int

	marker int64 // the retained values before this time, in ms since 1970, are sent here
	twice  bool  // the remote broker may have lost the first of them meanwhile
	// postponed has the topics of its evicted values. The next pass reads only those.
	postponed, only map[uint64]bool

	flying, done bool
	aside        bool // it waits to be set aside
	evicted      bool // it leaves the queue, and is read again
	early        bool // it was accepted before a refused message of its topic, and goes again if that one arrives
	doubt        bool // it may have arrived already
	superseded   bool // a later retained message of its topic is read
	alone        bool // no other is sent while it is in flight
	tries        int
	sentAt       time.Time

	refused    turn // of its last refusal; 0 without one
	refusedAt  time.Time
	passed     bool // it was refused before and after an accepted message
	reason     string
	losses     int       // connections that ended while it was in flight
	strikes    int       // those in a row that count against it
	struck     int       // strikes at its last refusal
	busy       int       // reason codes that name no lasting cause
	sentBefore int64     // Stats.Sent at the first of them
	retryAt    time.Time // after the last of them
}

func (it *item) name() string {
	if it.source == nil {
		return fmt.Sprintf("the retained message of %.200q", it.Topic)
	}
	return fmt.Sprintf("the message at offset %d of %s/%d (%.200q)", it.Offset, it.source.Topic, it.source.Partition, it.Topic)
}

// open reports whether the item has yet to reach the remote broker.
func (it *item) open() bool { return !it.done && !it.aside && !it.early && !it.evicted }

// outbox is the state of the outgoing direction.
type outbox struct {
	queue              []*item // in the order of sending; those of a source ascend
	queueBytes         int
	seeding            *item   // the marker whose retained values are being read
	setting            []*item // are being set aside
	sendAt             time.Time
	evictAt, evictedAt time.Time            // the earliest next eviction, and the last
	seedAt             time.Time            // a new holder reads its backlog before it repeats retained values
	latest             map[string]*item     // the last retained message in the queue, by remote topic
	retainAt           map[string]time.Time // when the remote broker's quota allows the next one
	refusals
}

// hasRoom reports whether the machine takes another piece.
func (m *machine) hasRoom() bool { return m.queueBytes < maxQueueBytes && len(m.queue) < maxAhead }

// wantsSeed reports whether the machine takes another retained value.
func (m *machine) wantsSeed() bool {
	if m.seeding == nil {
		return false
	}
	bytes := 0
	for _, it := range m.queue[:slices.Index(m.queue, m.seeding)] {
		bytes += it.cost
	}
	return bytes < maxQueueBytes
}

func (m *machine) insert(at int, it *item) {
	it.cost = it.size()
	m.queue, m.queueBytes = slices.Insert(m.queue, at, it), m.queueBytes+it.cost
}

// enqueue inserts an item of a source before those with a higher offset.
func (m *machine) enqueue(it *item) {
	at := len(m.queue)
	for i := at - 1; i >= 0; i-- {
		if o := m.queue[i]; o.source == it.source && o.Offset <= it.Offset {
			break
		} else if o.source == it.source || o.source == nil && o.marker == 0 && at == i+1 { // a marker keeps its values
			at = i
		}
	}
	m.insert(at, it)
}

// read reports the piece of a source at an offset.
func (m *machine) read(s *source, from record.Offset, p Piece) {
	if s.moveStable(p.Next - p.Unstable); from != s.next() { // earlier messages go first
		return
	}
	if from != s.pieceEnd {
		s.messageEnd = from
	}
	if p.From > from {
		m.stats.Missing += int64(p.From - from)
		m.warn("offsets %d to %d of %s/%d were deleted before they were sent; give the topic more space with retention.bytes",
			from, p.From-1, s.Topic, s.Partition)
		before := m.now.UnixMilli()
		if len(p.Messages) > 0 {
			before = max(p.Messages[0].Time, 1)
		}
		if m.spec.Retain {
			m.enqueue(&item{Message: Message{Offset: from}, source: s, marker: before, doubt: true})
		}
	}
	for _, msg := range p.Messages {
		remote, ok := m.spec.remoteTopic(&msg)
		if !ok {
			continue
		}
		if s.count >= maxAhead { // no earlier holder can have come so far
			s.doubtEnd = min(s.doubtEnd, msg.Offset)
		}
		it := &item{Message: msg, source: s, remote: remote, doubt: msg.Offset < s.doubtEnd}
		if !s.admits(it) {
			continue
		}
		m.enqueue(it)
		s.count++
		if msg.Retain {
			if old := m.latest[remote]; old != nil {
				old.superseded = true
			}
			m.latest[remote], m.own.Seed = it, min(m.own.Seed, max(msg.Time, 1))
		}
	}
	if m.stats.Missing += p.Dropped; p.Dropped > 0 && m.spec.Retain { // a retained value may be among them
		m.enqueue(&item{Message: Message{Offset: p.Next}, source: s, marker: m.now.UnixMilli(), doubt: true})
	}
	if p.Unreadable > 0 {
		m.stats.Missing += p.Unreadable
		m.warn("%d records before offset %d of %s/%d cannot be read, and are not sent", p.Unreadable, p.Next, s.Topic, s.Partition)
	}
	s.unread.cut(p.Next)
	s.pieceEnd = p.Next
	if m.link != nil && !m.hasRoom() {
		m.link.busy = m.now
	}
}

// seedFirst puts the retained values that are older than a time before all that waits.
func (m *machine) seedFirst(before int64) {
	if m.spec.Retain && len(m.spec.Out) > 0 {
		m.insert(0, &item{marker: before, doubt: m.own.Connected})
	}
}

// seedAgain sends the retained values from a time on to a remote broker that may have lost them.
func (m *machine) seedAgain(from int64) {
	if !m.spec.Retain || len(m.spec.Out) == 0 {
		return
	}
	if i := slices.IndexFunc(m.queue, func(it *item) bool { return it.marker != 0 && it.source == nil }); i >= 0 {
		wider := from < m.own.SeedFrom
		if wider {
			m.own.SeedFrom = from
			m.ownChanged(0)
		}
		if it := m.queue[i]; wider || it.tries == 1 || it.postponed != nil || it.only != nil {
			it.twice, it.doubt, it.done = true, true, false // not more often, or a bad link would carry nothing else
		}
		return
	}
	m.own.Seed, m.own.SeedFrom = m.now.UnixMilli(), from
	for _, it := range m.queue {
		if it.source != nil && (it.Retain || from != 0 && it.marker == 0) && it.open() {
			m.own.Seed = max(min(m.own.Seed, it.Time), 1)
		}
	}
	m.seedFirst(m.own.Seed)
	m.ownChanged(0)
}

// seed reports a retained value.
func (m *machine) seed(msg Message) {
	before := m.seeding.marker
	remote, ok := m.spec.remoteTopic(&msg)
	if m.seeding.source == nil {
		before = m.own.Seed                     // the log brings the later ones
		_, comesIn := m.spec.In.ToLocal(remote) // then the session may hold a newer value
		ok = ok && (m.own.SeedFrom == 0 || msg.Time >= m.own.SeedFrom && !comesIn)
	}
	if only := m.seeding.only; ok && msg.Time < before && (only == nil || only[digestOf(remote, nil)]) {
		msg.Retain = true
		m.insert(slices.Index(m.queue, m.seeding), &item{Message: msg, remote: remote, doubt: m.seeding.doubt})
	}
}

// seeded reports that all retained values are read.
func (m *machine) seeded() {
	it := m.seeding
	it.done, m.seeding = !it.twice && it.postponed == nil, nil
}

// window returns how many messages may be in flight.
func (m *machine) window() int {
	if m.link.acked.IsZero() { // a broker that closes at every message gets no pipeline
		return 1
	}
	return min(m.link.window, maxFlight)
}

// pump sends what may be sent.
func (m *machine) pump() {
	l := m.link
	if len(l.requests) > 0 || !l.closing.IsZero() || m.overflowed && len(m.arrived) == 0 || len(l.flight) == 1 && m.oldestInFlight().alone {
		return
	}
	for len(l.flight) < m.window() {
		next := m.pipeline()
		if len(l.flight) > 0 {
			return
		}
		if next == nil {
			m.evict()
			next = m.nextRetry()
		}
		if next == nil || m.goesAlone(next) && !m.proven(next) || !m.maySend(next) || m.transmit(next) {
			return
		}
	}
}

// pipeline sends messages in order. One that has to wait holds back only its topic. It returns the first that has to go alone.
func (m *machine) pipeline() (lone *item) {
	l, held := m.link, map[string]bool{}
	pipelined := m.careful == 0 && len(m.accepts) > 0 // else a topic has one message in flight
	refused := false
	for _, it := range m.queue {
		refused = refused || it.open() && it.refused > m.lastAccept
		switch {
		case it.early: // it may have to go again
			held[it.remote] = true
		case !it.open(), it.flying && pipelined, held[it.remote] && (it != m.overtaker || m.now.After(m.retryAt)):
			continue
		case it.postponed != nil && it != m.seeding && refused:
			continue
		case it.marker != 0:
			if m.seeding == nil && (!it.doubt || m.due(m.seedAt)) {
				m.seeding, m.fx.seed = it, it.marker
				if it.only, it.postponed = it.postponed, nil; it.twice {
					it.only, it.twice = nil, false
				}
				it.tries++
			}
			return lone
		case it.flying, m.awaitsRetry(it), !m.due(it.retryAt), it.Retain && !it.superseded && !m.due(m.retainAt[it.remote]):
		case lone != nil && (!m.closes() || it.Time > l.since.UnixMilli()): // each connection first carries the backlog that is safe
			return lone
		case !m.maySend(it):
			return lone
		case m.goesAlone(it):
			lone = cmp.Or(lone, it)
		default:
			m.transmit(it)
		}
		if it.open() && (!it.flying || !pipelined) {
			held[it.remote] = true
		}
	}
	return lone
}

// maySend applies the window, the bound of repetitions, and the limit of messages a second.
func (m *machine) maySend(it *item) bool {
	if l := m.link; len(l.flight) >= m.window() || len(l.flight) > 0 && l.flightBytes+it.cost > maxFlightBytes {
		return false
	}
	if it.source != nil && !m.covers(it) {
		return false
	}
	if _, comesIn := m.spec.In.ToLocal(it.remote); it.source == nil && comesIn && !m.due(m.replayUntil) {
		return false // the remote broker may be about to send a newer value
	}
	return m.due(m.sendAt)
}

// transmit sends a message, unless it has expired or does not fit the limits of the remote broker.
func (m *machine) transmit(it *item) bool {
	l := m.link
	p, expired := m.packetOf(it)
	if expired || it.source == nil && m.own.Seed != 0 && m.replaced[digestOf(it.remote, nil)] {
		if expired {
			m.stats.Expired++
		}
		it.done = true
		return false
	}
	it.sentAt = m.now
	if why, bySize := m.breach(p); bySize {
		m.condemn(it, why)
		return false
	} else if why != "" { // the prefix may be wrong for all
		m.refuse(it, why)
		return false
	}
	if it.superseded && (it.busy > 0 || m.careful > 0 || m.retainAt[it.remote].After(m.now)) { // so it needs no quota of retained messages
		it.Retain, p.Retain = false, false
	}
	m.paceRetained(it)
	if it.doubt {
		m.stats.Repeated++
	}
	if it.tries == 0 {
		m.expectEcho(p.Topic, p.Payload)
	}
	if s := it.source; s != nil {
		s.sentEnd = max(s.sentEnd, it.Offset+1)
	}
	if m.spec.Limits == LimitsAWS {
		m.sendAt = m.now.Add(max(awsInterval, time.Duration(it.cost)*time.Second/awsBytesPerSecond))
	}
	p.ID = l.newID()
	it.flying, it.alone = true, m.goesAlone(it)
	it.tries++
	l.flight[p.ID], l.flightBytes = it, l.flightBytes+it.cost
	m.send(p)
	return true
}

// packetOf returns the PUBLISH of a message, with what is left of its expiry. An interval of 0 is no limit.
func (m *machine) packetOf(it *item) (p *mqtt.Packet, expired bool) {
	p = &mqtt.Packet{Kind: mqtt.PUBLISH, QoS: 1, Topic: it.remote, Payload: it.Payload}
	p.Retain = it.Retain && m.spec.Retain && m.mayRetain(it.remote)
	limit := int64(it.Properties.Number(mqtt.MessageExpiry, 0))
	left := limit - max(0, m.now.UnixMilli()-it.Time)/1000
	if m.spec.Protocol == mqtt.V5 {
		p.Properties = slices.Clone(it.Properties).Without(mqtt.MessageExpiry)
		if limit > 0 {
			p.Properties = append(p.Properties, mqtt.Value{ID: mqtt.MessageExpiry, Number: uint32(max(left, 1))})
		}
	}
	return p, limit > 0 && left <= 0
}

func (m *machine) oldestInFlight() *item {
	if i := slices.IndexFunc(m.queue, func(it *item) bool { return it.flying }); i >= 0 {
		return m.queue[i]
	}
	return nil
}

// answered takes the answer to the message with a packet id.
func (m *machine) answered(id uint16, p *mqtt.Packet) {
	l := m.link
	it := l.flight[id]
	if it == nil {
		return
	}
	delete(l.flight, id)
	it.flying, l.flightBytes, l.acked = false, l.flightBytes-it.cost, m.now
	if p.Code >= mqtt.Unspecified {
		m.declined(it, p)
		return
	}
	m.stats.Sent++
	m.idleCloses = 0
	m.paceRetained(it)
	m.accepted(it)
	m.works()
}

// sweep removes from the queue what is done or evicted. A marker stays as long as its retained values.
func (m *machine) sweep() {
	values := false
	m.queue = slices.DeleteFunc(m.queue, func(it *item) bool {
		if !it.done && !it.evicted || it.marker != 0 && values {
			values = it.source == nil && it.marker == 0
			return false
		}
		if it.source != nil && it.done {
			it.source.finished++
		} else if it.marker != 0 {
			m.own.Seed, m.own.SeedFrom, m.replaced = 0, 0, nil
			m.ownChanged(0)
		}
		if m.latest[it.remote] == it {
			delete(m.latest, it.remote)
		}
		m.queueBytes -= it.cost
		return true
	})
}

// settle tidies the queue, and sets refused messages aside. Those of one source and reason share a write.
func (m *machine) settle() {
	m.finishEarly()
	m.sweep()
	if m.setting != nil || m.condemned == 0 {
		return
	}
	first := m.queue[slices.IndexFunc(m.queue, func(it *item) bool { return it.aside })]
	m.fx.aside = &Refusal{}
	topics := "topic"
	for _, it := range m.queue {
		if it.aside && it.source == first.source && it.reason == first.reason {
			m.setting, m.fx.aside.Messages = append(m.setting, it), append(m.fx.aside.Messages, it.Message)
			if it.Topic != first.Topic {
				topics = "topics such as"
			}
		}
	}
	if m.fx.aside.Reason = fmt.Sprintf("%s (%s %.200q)", first.reason, topics, first.Topic); first.source != nil {
		m.fx.aside.Source = first.source.Source
	}
}

// setAside reports that the refused messages are stored.
func (m *machine) setAside() {
	for _, it := range m.setting {
		it.done = true
	}
	m.condemned -= len(m.setting)
	m.stats.SetAside += int64(len(m.setting))
	m.setting = nil
}
