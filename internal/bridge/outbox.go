package bridge

import (
	"fmt"
	"slices"
	"time"

	"edged/record"
	"edged/transport/mqtt"
)

const (
	// maxQueueBytes is the memory of the messages that are read ahead. One piece may exceed it.
	maxQueueBytes = 256 << 10
	// maxFlight and maxFlightBytes bound the unacknowledged messages, and so the repetitions after a lost connection. One
	// message may exceed the bytes.
	maxFlight      = 100
	maxFlightBytes = 64 << 10
)

// item is a message in the queue, or a marker: the place at which the retained values are sent.
type item struct {
	Message
	source *source // nil for a retained value
	seq    int64   // counts the messages of the source
	remote string  // the topic there
	cost   int

	marker int64 // the retained values before this time, in ms since 1970, are sent here

	flying, done bool
	counted      bool // in Stats.Sent
	aside        bool // it waits to be set aside
	doubt        bool // it may have arrived already
	early        bool // it has arrived as a canary, and goes again only if an earlier message of its topic arrives after it
	called       int  // how often it was a canary
	tries        int
	sentAt       time.Time
	trial
}

func (it *item) name() string {
	if it.source == nil {
		return fmt.Sprintf("the retained message of %.200q", it.Topic)
	}
	return fmt.Sprintf("the message at offset %d of %s/%d (%.200q)", it.Offset, it.source.Topic, it.source.Partition, it.Topic)
}

// open reports whether the item has yet to reach the remote broker.
func (it *item) open() bool { return !it.done && !it.aside }

// outbox is the state of the outgoing direction.
type outbox struct {
	queue      []*item // in the order of sending; the first is not done
	queueBytes int
	seeding    *item // the marker whose retained values are being read
	setting    *item // is being set aside
	sendAt     time.Time
	unfit      error // why the first message cannot be sent
	trials
}

// hasRoom reports whether the machine takes another piece.
func (m *machine) hasRoom() bool { return m.queueBytes < maxQueueBytes }

// wantsSeed reports whether the machine takes another retained value.
func (m *machine) wantsSeed() bool {
	if m.seeding == nil {
		return false
	}
	bytes := 0
	for _, it := range m.queue[:slices.Index(m.queue, m.seeding)] {
		bytes += it.cost
	}
	return bytes < maxFlightBytes
}

func (m *machine) insert(at int, it *item) {
	it.cost = it.size()
	m.queue, m.queueBytes = slices.Insert(m.queue, at, it), m.queueBytes+it.cost
}

// read reports the next piece of a source.
func (m *machine) read(s *source, p Piece) {
	if p.From > s.next {
		m.stats.Missing += int64(p.From - s.next)
		m.warn("offsets %d to %d of %s/%d were deleted before they were sent; give the topic more space with retention.bytes",
			s.next, p.From-1, s.Topic, s.Partition)
		before := m.now.UnixMilli()
		if len(p.Messages) > 0 {
			before = max(p.Messages[0].Time, 1)
		}
		if m.spec.Retain {
			m.insert(len(m.queue), &item{Message: Message{Offset: s.next}, source: s, seq: s.count, marker: before, doubt: true})
		}
	}
	for _, msg := range p.Messages {
		remote, ok := m.spec.Out.ToRemote(msg.Topic)
		if !ok || msg.Bridged {
			continue
		}
		if s.count >= maxUnsaved { // no earlier holder can have come so far
			s.doubtEnd = min(s.doubtEnd, msg.Offset)
		}
		m.insert(len(m.queue), &item{Message: msg, source: s, seq: s.count, remote: remote, doubt: msg.Offset < s.doubtEnd})
		s.count++
	}
	if m.stats.Missing += p.Dropped; p.Dropped > 0 && m.spec.Retain { // a retained value may be among them
		m.insert(len(m.queue), &item{Message: Message{Offset: p.Next}, source: s, seq: s.count, marker: m.now.UnixMilli(), doubt: true})
	}
	if p.Unreadable > 0 {
		m.stats.Missing += p.Unreadable
		m.warn("%d records before offset %d of %s/%d cannot be read, and are not sent", p.Unreadable, p.Next, s.Topic, s.Partition)
	}
	s.next = max(s.next, p.Next)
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

// seedAgain sends the retained values to a remote broker that may have lost them together with the session.
func (m *machine) seedAgain() {
	if m.own.Seed != 0 || m.seeding != nil || !m.spec.Retain || len(m.spec.Out) == 0 {
		return
	}
	m.own.Seed = m.now.UnixMilli()
	for _, it := range m.queue {
		if it.marker == 0 && it.open() {
			m.own.Seed = max(min(m.own.Seed, it.Time), 1)
		}
	}
	m.seedFirst(m.own.Seed)
	m.ownChanged(saveAfter)
}

// seed reports a retained value.
func (m *machine) seed(msg Message) {
	if remote, ok := m.spec.Out.ToRemote(msg.Topic); ok && !msg.Bridged && msg.Time < m.seeding.marker {
		msg.Retain = true
		m.insert(slices.Index(m.queue, m.seeding), &item{Message: msg, remote: remote, doubt: m.seeding.doubt})
	}
}

// seeded reports that all retained values are read.
func (m *machine) seeded() {
	m.seeding.done = true
	m.seeding = nil
}

// window returns how many messages may be in flight.
func (m *machine) window() int {
	if m.link.acked.IsZero() || m.careful > 0 { // a broker that refuses everything gets no pipeline
		return 1
	}
	return min(m.link.window, maxFlight)
}

// pump sends what may be sent, in order.
func (m *machine) pump() {
	l := m.link
	m.unfit = nil
	if len(l.requests) > 0 || !l.closing.IsZero() || m.overflowed && len(m.arrived) == 0 {
		return
	}
	if w := m.canary; w != nil {
		if len(l.flight) == 0 && m.maySend(w) && !m.transmit(w) {
			m.canary = nil
			m.pump()
		}
		return
	}
	first := true
	for _, it := range m.queue {
		switch {
		case !it.open():
			continue
		case it.early:
			if !first {
				return
			}
			it.done = true
			continue
		case it.marker != 0:
			if first && m.seeding == nil {
				m.seeding, m.fx.seed = it, it.marker
			}
			return
		case it.flying:
			if m.goesAlone(it) {
				return
			}
		case len(l.flight) >= m.window() || len(l.flight) > 0 && l.flightBytes+it.cost > maxFlightBytes:
			return
		case m.goesAlone(it) && (!first || len(l.flight) > 0 || !m.mayTry(it)), !m.maySend(it):
			return
		case !m.transmit(it):
			if it.open() {
				return
			}
			continue
		case m.goesAlone(it):
			return
		}
		first = false
	}
}

// maySend applies the bound of repetitions, and the limit of messages a second.
func (m *machine) maySend(it *item) bool {
	if it.source != nil && !it.done && !it.source.covers(it) {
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
		if expired && !it.done {
			m.stats.Expired++
		}
		it.done = true
		return false
	}
	if why, bySize := m.breach(p); why != "" {
		if bySize || m.last != nil || slices.ContainsFunc(m.queue, m.fits) {
			m.condemn(it, why)
		} else { // the prefix may be wrong for all
			m.unfit = fmt.Errorf("%s cannot be sent: %s; check the prefixes of the bridge", it.name(), why)
		}
		return false
	}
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
	it.flying, it.doubt, it.sentAt, it.alone = true, true, m.now, m.goesAlone(it)
	it.tries++
	l.flight[p.ID], l.flightBytes = it, l.flightBytes+it.cost
	m.send(p)
	return true
}

func (m *machine) fits(it *item) bool {
	why, _ := m.breach(&mqtt.Packet{Topic: it.remote})
	return it.marker == 0 && why == ""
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

func (m *machine) oldestInFlight() (oldest *item) {
	if w := m.canary; w != nil && w.flying {
		return w
	}
	if i := slices.IndexFunc(m.queue, func(it *item) bool { return it.flying }); i >= 0 {
		return m.queue[i]
	}
	return nil
}

// answered takes a PUBACK.
func (m *machine) answered(p *mqtt.Packet) {
	l := m.link
	it := l.flight[p.ID]
	if it == nil {
		return
	}
	delete(l.flight, p.ID)
	it.flying, l.flightBytes = false, l.flightBytes-it.cost
	if p.Code >= mqtt.Unspecified {
		m.refused(it, p)
		return
	}
	if !it.counted {
		it.counted = true
		m.stats.Sent++
	}
	it.done, l.acked, m.idleCloses = true, m.now, 0
	m.accepted(it)
	m.works()
}

// settle sets the next refused message aside, and removes from the queue what is done.
func (m *machine) settle() {
	for len(m.queue) > 0 && m.queue[0].done {
		it := m.queue[0]
		if it.marker != 0 && it.source == nil {
			m.own.Seed, m.replaced = 0, nil
			m.ownChanged(0)
		}
		m.queue[0] = nil
		m.queue, m.queueBytes = m.queue[1:], m.queueBytes-it.cost
	}
	if m.setting != nil || m.condemned == 0 {
		return
	}
	m.setting = m.queue[slices.IndexFunc(m.queue, func(it *item) bool { return it.aside && !it.done })]
	m.fx.aside = &Refusal{Message: m.setting.Message, Reason: fmt.Sprintf("%s (topic %.200q)", m.setting.reason, m.setting.Topic)}
	if s := m.setting.source; s != nil {
		m.fx.aside.Source = s.Source
	}
}

// setAside reports that the refused message is stored.
func (m *machine) setAside() {
	it := m.setting
	it.done, m.setting = true, nil
	m.condemned--
	m.stats.SetAside++
}

// position returns the first record of a source that is not done, and the number of its first message that is not.
func (m *machine) position(s *source) (record.Offset, int64) {
	for _, it := range m.queue {
		if it.source == s && !it.done {
			return it.Offset, it.seq
		}
	}
	return s.next, s.count
}
