package bridge

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"edged/transport/mqtt"
)

// A phase is a step in the start of a connection. The package comment has the diagram.
type phase int

const (
	// offering sends the site's retained values, and waits for their acknowledgements.
	offering phase = iota
	// draining takes what the session has queued. Otherwise a replayed value could overtake older messages.
	draining
	// replaying has subscribed, and compares the remote retained values with the local values.
	replaying
	// live has nothing left to start.
	live
)

const (
	// offerTimeout and drainTimeout bound their phases, so that the bridge always subscribes.
	offerTimeout = 10 * time.Second
	drainTimeout = 30 * time.Second
	// resubscribeAfter is the pause before a refused subscription is tried again.
	resubscribeAfter = time.Minute
	// shortestQueue is how many messages with QoS 1 mosquitto queues by default. It drops the rest of a longer replay.
	shortestQueue = 1000
)

// A fence finds the end of a burst of incoming messages, which no packet marks. The burst is over when all its
// messages are acknowledged, and a PINGREQ is then answered with no further message before the answer.
type fence struct {
	unstored int  // messages of the burst that wait to be stored
	ping     int  // the number of the PINGREQ, counted from 1; 0 before the first
	crossed  bool // a message of the burst has come since that PINGREQ
}

// burstIsOver reports whether the fence has held. If not, it sets the next fence when that is possible.
func (m *machine) burstIsOver() bool {
	l := m.link
	if l.pongs < l.fence.ping {
		return false
	}
	if l.fence.ping != 0 && !l.fence.crossed {
		return true
	}
	if l.fence.unstored == 0 {
		m.ping()
		l.fence = fence{ping: l.pongs + len(l.pings)}
	}
	return false
}

func (m *machine) enter(next phase) {
	l := m.link
	l.phase = next
	l.phaseSince = m.now
	l.fence = fence{unstored: l.fence.unstored}
}

// nextPhase moves the connection on as far as it can go.
func (m *machine) nextPhase() {
	l := m.link
	if l.phase == offering && (m.hasOffered() || m.due(l.since.Add(offerTimeout))) {
		m.enter(draining)
		if len(m.spec.In) == 0 && len(m.own.Filters) == 0 {
			m.enter(live)
		}
	}
	if l.phase == draining && (m.burstIsOver() || m.due(l.phaseSince.Add(drainTimeout))) {
		m.subscribe(m.spec.subscriptions())
	}
	if l.phase == replaying && len(l.requests) == 0 && m.burstIsOver() {
		mayBeCut := m.spec.Protocol != mqtt.V5 && l.replay.queued >= shortestQueue && !l.replay.refetched
		if mayBeCut {
			m.refetch()
		} else {
			m.enter(live)
			m.replayWasCut = false
		}
	}
	if l.phase == live && len(l.refused) > 0 && m.due(l.phaseSince.Add(resubscribeAfter)) {
		m.subscribe(l.refused)
	}
}

// subscriptions returns what the in rules need of the remote broker.
func (s *Spec) subscriptions() (all []mqtt.Filter) {
	for _, f := range s.In.filters() {
		isShared := strings.HasPrefix(f, "$share/")
		qos := s.SubscriptionQoS(f)
		all = append(all, mqtt.Filter{Filter: f, QoS: qos, NoLocal: !isShared, RetainAsPublished: true})
	}
	return all
}

// subscribe asks for filters, and takes those out of the session that the rules no longer have.
func (m *machine) subscribe(filters []mqtt.Filter) {
	m.beginReplay(filters)
	m.link.refused = nil
	m.request(mqtt.SUBSCRIBE, filters)
	var obsolete []mqtt.Filter
	for _, f := range m.own.Filters {
		if !m.wantsFilter(f) {
			obsolete = append(obsolete, mqtt.Filter{Filter: f})
		}
	}
	m.request(mqtt.UNSUBSCRIBE, obsolete)
}

func (m *machine) beginReplay(filters []mqtt.Filter) {
	m.enter(replaying)
	m.link.replay = replay{filters: filters, topics: topicSet{}}
	m.replayWasCut = true
}

// refetch has the retained values replayed with QoS 0, which no queue limits. MQTT 5 does not need that, because the
// bridge allows the largest window there. The filters are spelled differently and cancelled at once, so the
// subscriptions with QoS 1 are never weakened.
func (m *machine) refetch() {
	var twins []mqtt.Filter
	for _, f := range m.spec.subscriptions() {
		twin := f.Filter + "/#"
		if prefix, ok := strings.CutSuffix(f.Filter, "#"); ok {
			twin = prefix + "+/#"
		}
		hasMany := strings.ContainsAny(f.Filter, "+#") && !strings.HasPrefix(f.Filter, "$share/")
		if hasMany && f.QoS > 0 && !m.wantsFilter(twin) {
			twins = append(twins, mqtt.Filter{Filter: twin})
		}
	}
	m.beginReplay(twins)
	m.link.replay.refetched = true
	m.request(mqtt.SUBSCRIBE, twins)
	m.request(mqtt.UNSUBSCRIBE, twins)
	m.nextPhase()
}

func (m *machine) wantsFilter(name string) bool {
	return slices.ContainsFunc(m.spec.subscriptions(), func(f mqtt.Filter) bool { return f.Filter == name })
}

func (m *machine) request(kind mqtt.Kind, all []mqtt.Filter) {
	for filters := range slices.Chunk(all, filtersPerPacket) {
		p := &mqtt.Packet{Kind: kind, ID: m.link.newID(), Filters: filters}
		m.link.requests[p.ID] = p
		m.send(p)
	}
}

// subscribed takes a SUBACK or an UNSUBACK.
func (m *machine) subscribed(p *mqtt.Packet) {
	l := m.link
	request := l.requests[p.ID]
	if request == nil {
		return
	}
	delete(l.requests, p.ID)
	l.busy = m.now
	l.replay.until = m.now.Add(replayQuiet)
	if l.replay.refetched {
		return
	}
	for i, f := range request.Filters {
		switch {
		case request.Kind == mqtt.UNSUBSCRIBE:
			m.own.Filters = slices.DeleteFunc(m.own.Filters, func(old string) bool { return old == f.Filter })
			m.ownChanged(0)
		case i >= len(p.Codes):
		case p.Codes[i] >= mqtt.Unspecified:
			m.filterRefused(f, p.Codes[i])
		default:
			m.filterGranted(f, p.Codes[i])
		}
	}
	if len(l.requests) == 0 && len(l.refused) == 0 {
		m.filterErr = nil
	}
}

func (m *machine) filterRefused(f mqtt.Filter, code mqtt.Code) {
	m.link.refused = append(m.link.refused, f)
	if len(m.link.refused) > 1 {
		return
	}
	err := fmt.Errorf("the remote broker refuses the subscription to %q with %s; allow it there",
		f.Filter, codeName(code))
	if m.filterErr == nil || m.filterErr.Error() != err.Error() {
		m.warn("%v", err)
	}
	m.filterErr = err
}

// filterGranted notes a filter of the session, so that it can be cancelled when its rule is gone.
func (m *machine) filterGranted(f mqtt.Filter, qos mqtt.Code) {
	if m.spec.CleanSession || slices.Contains(m.own.Filters, f.Filter) {
		return
	}
	m.own.Filters = append(m.own.Filters, f.Filter)
	m.ownChanged(0)
	if qos == 0 && f.QoS > 0 {
		m.warn("the remote broker grants only QoS 0 for %q, so it queues nothing while the link is down", f.Filter)
	}
}
