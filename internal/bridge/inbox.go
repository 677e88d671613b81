package bridge

import (
	"bytes"
	"fmt"
	"slices"
	"strings"
	"time"

	"edged/internal/base/filter"
	"edged/transport/mqtt"
)

const (
	// maxArrivedBytes is the memory of the messages that wait to be stored. One message may exceed it.
	maxArrivedBytes = 512 << 10
	// storeTimeout is how long the connection is not read while those wait.
	storeTimeout = 5 * time.Second
	// replayQuiet ends the time after a SUBACK in which a retained message may be an old one.
	replayQuiet = 3 * time.Second
	// maxRemembered bounds state.Retained. maxReplayed bounds the topics that are tracked after a SUBACK.
	maxRemembered = 128
	maxReplayed   = 16 << 10
)

// incoming is a message that came in.
type incoming struct {
	Message
	link   *link // on which it came
	id     uint16
	qos    byte
	digest uint64
	value  uint64 // the valueDigest of a retained message that is new
	skip   bool   // it is only acknowledged
	// reserved is set if its local topic begins with a $ that the rule does not name. It is set aside.
	reserved bool
	// replay is set for a retained message that the remote broker may have sent only because the bridge subscribed.
	replay bool
	// waiting is the time of the oldest message that waited to go out, in ms since 1970; 0 if none did.
	waiting int64
}

// isStale reports whether a replay must not replace the local retained value: it is the same, or the local one is on its way.
func (in *incoming) isStale(local Message) bool {
	return bytes.Equal(local.Payload, in.Payload) || !local.Bridged && in.waiting != 0 && local.Time >= in.waiting
}

// inbox is the state of the incoming direction.
type inbox struct {
	arrived      []*incoming // in order
	arrivedBytes int
	storing      int // the first of them
	storingSince time.Time
	// overflowed is set when a message was dropped without acknowledgement. Later ones of the connection are dropped too.
	overflowed bool
	// unacked has the digests of the messages whose connection ended before their acknowledgement, by packet id.
	unacked map[uint16]uint64

	replayUntil   time.Time
	replayed      map[uint64]bool // topics that had a retained message since the SUBSCRIBE
	replaced      map[uint64]bool // topics whose remote retained value an old local one must not replace
	waiting       int64           // see incoming
	refusedFilter error
	subscribedAt  time.Time
	tookAt        time.Time
	echoes        echoes
}

// filters returns the remote filters of the in rules, except those that another one includes: a broker may send a message
// once for each subscription.
func (rs Rules) filters() (out []string) {
	for _, r := range rs {
		if f := r.RemoteFilter(); !slices.ContainsFunc(out, func(wide string) bool { return filter.Covers(wide, f) }) {
			out = append(slices.DeleteFunc(out, func(narrow string) bool { return filter.Covers(f, narrow) }), f)
		}
	}
	return out
}

// subscribe makes the session have the filters of the rules. It repeats none, because that would bring the retained
// messages again.
func (m *machine) subscribe() {
	l := m.link
	m.subscribedAt = m.now
	wanted := m.spec.In.filters()
	var add, remove []mqtt.Filter
	for _, f := range wanted {
		if !slices.Contains(m.own.Filters, f) {
			add = append(add, mqtt.Filter{Filter: f, QoS: 1, NoLocal: !strings.HasPrefix(f, "$share/"), RetainAsPublished: true})
		}
	}
	for _, f := range m.own.Filters {
		if !slices.Contains(wanted, f) {
			remove = append(remove, mqtt.Filter{Filter: f})
		}
	}
	request := func(kind mqtt.Kind, all []mqtt.Filter) {
		for filters := range slices.Chunk(all, filtersPerPacket) {
			p := &mqtt.Packet{Kind: kind, ID: l.newID(), Filters: filters}
			l.requests[p.ID] = p
			m.send(p)
		}
	}
	request(mqtt.SUBSCRIBE, add)
	request(mqtt.UNSUBSCRIBE, remove)
	switch {
	case len(add) > 0 && (m.refusedFilter == nil || m.now.Equal(l.since)):
		m.replayed, m.replaced, m.waiting = map[uint64]bool{}, map[uint64]bool{}, 0
		if i := slices.IndexFunc(m.queue, func(it *item) bool { return it.source != nil && it.marker == 0 }); i >= 0 {
			m.waiting = m.queue[i].Time
		}
		fallthrough
	case m.replayed != nil: // the last connection may have ended in the middle of them
		m.replayUntil = m.now.Add(replayQuiet)
	}
}

// subscribed takes a SUBACK or an UNSUBACK.
func (m *machine) subscribed(p *mqtt.Packet) {
	request := m.link.requests[p.ID]
	if request == nil {
		return
	}
	delete(m.link.requests, p.ID)
	var refusal error
	had := len(m.own.Filters)
	for i, f := range request.Filters {
		switch {
		case request.Kind == mqtt.UNSUBSCRIBE:
			m.own.Filters = slices.DeleteFunc(m.own.Filters, func(old string) bool { return old == f.Filter })
		case i < len(p.Codes) && p.Codes[i] < mqtt.Unspecified:
			m.own.Filters = append(m.own.Filters, f.Filter)
			if p.Codes[i] == 0 && !m.spec.CleanSession {
				m.warnOften("the remote broker grants only QoS 0 for %q, so it queues nothing while the link is down", f.Filter)
			}
		case i < len(p.Codes) && refusal == nil:
			refusal = fmt.Errorf("the remote broker refuses the subscription to %q with %s; allow it there", f.Filter, codeName(p.Codes[i]))
		}
	}
	if refusal != nil && (m.refusedFilter == nil || m.refusedFilter.Error() != refusal.Error()) {
		m.refusedFilter = refusal
		m.warn("%v", refusal)
	}
	if !slices.ContainsFunc(m.spec.In.filters(), func(f string) bool { return !slices.Contains(m.own.Filters, f) }) {
		m.refusedFilter = nil
	}
	changed := len(m.own.Filters) != had
	if request.Kind == mqtt.SUBSCRIBE && changed {
		if m.replayUntil = m.now.Add(replayQuiet); m.replayed == nil {
			m.replayed = map[uint64]bool{}
		}
	}
	m.link.busy = m.now
	if !m.spec.CleanSession && changed {
		m.ownChanged(0)
	}
}

// holdsBack reports whether the connection is not read, because too much waits to be stored. If storing takes long, the
// connection is read again for the sake of the other direction: only that may free a full disk.
func (m *machine) holdsBack() bool {
	return m.arrivedBytes >= maxArrivedBytes && !m.overflowed && !m.due(m.storingSince.Add(storeTimeout))
}

// take takes a PUBLISH.
func (m *machine) take(p *mqtt.Packet, oversize int) {
	if m.overflowed = m.overflowed || m.arrivedBytes >= maxArrivedBytes; m.overflowed {
		if p.QoS == 0 || m.spec.CleanSession {
			m.stats.Missing++
		}
		return
	}
	local, ok := m.spec.In.ToLocal(p.Topic)
	in := &incoming{link: m.link, id: p.ID, qos: p.QoS, digest: digestOf(p.Topic, p.Payload), skip: true}
	had, wasStored := m.unacked[p.ID]
	delete(m.unacked, p.ID)
	switch {
	case !ok, p.Dup && wasStored && had == in.digest:
	case oversize > 0:
		m.stats.Missing++
		m.warnOften("a message of %d bytes on the remote topic %.200q is dropped; raise mqtt-max-packet", oversize, p.Topic)
	case m.echoes.take(in.digest, m.now):
	default:
		in.Message = Message{Offset: -1, Time: m.now.UnixMilli(), Topic: local, Payload: p.Payload, Retain: p.Retain, Bridged: true,
			Properties: p.Properties}
		in.skip, in.reserved = p.Retain && m.isOld(p, in), !m.spec.In.namesLocal(p.Topic)
		in.Retain = p.Retain && !m.willReplace(local, p.Topic)
		if p.Dup && !in.skip {
			m.stats.Repeated++
		}
	}
	if m.now.Sub(m.tookAt) < linger/4 { // a queue arrives in a burst
		m.link.busy = m.now
	}
	m.tookAt = m.now
	m.arrived, m.arrivedBytes = append(m.arrived, in), m.arrivedBytes+in.size()
}

// willReplace reports whether a local retained message is on its way to a remote topic. It will be the last value there, so it
// must stay the value here. Otherwise the two brokers would swap their values.
func (m *machine) willReplace(local, remote string) bool {
	if to, _ := m.spec.Out.ToRemote(local); to != remote || !m.spec.Retain || !m.mayRetain(remote) {
		return false
	}
	return slices.ContainsFunc(m.queue, func(it *item) bool {
		if it.source == nil || !it.Retain || !it.open() || it.Topic != local {
			return false
		}
		_, expired := m.packetOf(it)
		return !expired
	})
}

// valueDigest identifies a retained message. Its upper half identifies the topic.
func valueDigest(topic string, payload []byte) uint64 {
	return digestOf(topic, nil)<<32 | digestOf(topic, payload)>>32
}

// isOld reports whether a retained message is known to have come before, and has come again only because the bridge
// subscribed. No packet says so: it is the first of its topic after a SUBSCRIBE.
func (m *machine) isOld(p *mqtt.Packet, in *incoming) bool {
	topic, value := digestOf(p.Topic, nil), valueDigest(p.Topic, p.Payload)
	if m.replayed != nil && !m.replayed[topic] && (m.now.Before(m.replayUntil) || len(m.link.requests) > 0) {
		in.replay, m.replayUntil = true, m.now.Add(replayQuiet)
		if _, goesOut := m.spec.Out.ToRemote(in.Topic); goesOut && m.spec.Retain {
			in.waiting = m.waiting
		}
		if len(m.replayed) < maxReplayed {
			m.replayed[topic] = true
		}
	}
	if m.own.Seed != 0 && m.replaced != nil && len(m.replaced) < maxReplayed {
		m.replaced[topic] = true
	}
	if slices.Contains(m.own.Retained, value) {
		return in.replay
	}
	in.value = value
	return false
}

// storeNext acknowledges what needs no storing, and has the rest stored.
func (m *machine) storeNext() {
	if m.link != nil && m.holdsBack() && m.replayed != nil {
		m.replayUntil = m.now.Add(replayQuiet)
	}
	if m.link != nil && m.replayed != nil && len(m.link.requests) == 0 && m.due(m.replayUntil) {
		m.replayed = nil
	}
	if m.storing > 0 || len(m.arrived) == 0 {
		return
	}
	m.storing, m.storingSince = len(m.arrived), m.now
	m.fx.store = slices.DeleteFunc(slices.Clone(m.arrived), func(in *incoming) bool { return in.skip })
	if len(m.fx.store) == 0 {
		m.stored(0)
	}
}

// stored reports that the messages of effects.store are done. published of them are in the log, the others were stale or are
// set aside.
func (m *machine) stored(published int) {
	m.stats.Received += int64(published)
	for _, in := range m.arrived[:m.storing] {
		m.arrivedBytes -= in.size()
		if in.value != 0 {
			known := slices.DeleteFunc(m.own.Retained, func(v uint64) bool { return v>>32 == in.value>>32 })
			m.own.Retained = append(known[max(len(known)+1-maxRemembered, 0):], in.value)
			m.ownChanged(time.Minute)
		}
		switch {
		case in.link != m.link:
		case in.qos == 1:
			m.send(&mqtt.Packet{Kind: mqtt.PUBACK, ID: in.id})
		case in.qos == 2:
			m.send(&mqtt.Packet{Kind: mqtt.PUBREC, ID: in.id})
		}
	}
	m.arrived, m.storing = slices.Delete(m.arrived, 0, m.storing), 0
	if m.link != nil && published > 0 && m.refusal() == nil {
		m.works()
	}
}

// forgetLink notes the messages that the remote broker will send again. They are still stored, in case it loses the session.
func (m *machine) forgetLink() {
	m.overflowed = false
	for _, in := range m.arrived {
		if in.qos > 0 {
			if m.unacked == nil {
				m.unacked = map[uint16]uint64{}
			}
			m.unacked[in.id] = in.digest
		}
	}
}
