package bridge

import (
	"fmt"
	"slices"

	"edged/record"
)

// An out rule that ends with qos 0 keeps nothing for later: a message goes out on the connection during which it was
// published, or never. Offsets decide that, because a timestamp may come from any clock. Each connection asks where the
// logs end, and drops the rule's messages before that.
//
// The exception is the retained message that has given its topic the present value, or has deleted the value. Its
// successor may lie far ahead in the log, so each connection compares such a message with the site's value.
//
// For example, somebody switches relay/1 during an outage, at offset 70. The next connection finds the end at 90, so it
// drops that command, even if it reaches the command only behind a backlog of other rules.

// The first try of a node that has just started counts from that start, so that a restart with the link up drops nothing.

// endUnknown is link.newFrom while the runner looks for the end of a source.
const endUnknown = anywhere

// A presence says whether the connection knows that a retained message from before its start is still true.
type presence int

const (
	unchecked presence = iota
	beingChecked
	present
)

// sendsOnlyNew reports whether the first out rule that matches a local topic ends with qos 0.
func (s *Spec) sendsOnlyNew(topic string) bool {
	if len(s.OnlyNew) == 0 {
		return false
	}
	matches := func(r Rule) bool {
		_, ok := rename(topic, r.Filter, r.Local, r.Remote)
		return ok
	}
	return slices.Contains(s.OnlyNew, slices.IndexFunc(s.Out, matches))
}

// askForEnds has the end of each source looked up, once for a connection.
func (m *machine) askForEnds() {
	if len(m.spec.OnlyNew) == 0 {
		return
	}
	for _, s := range m.sources {
		if _, hasAsked := m.link.newFrom[s]; !hasAsked {
			m.link.newFrom[s] = endUnknown
			m.fx.findNew = append(m.fx.findNew, s)
		}
	}
}

// foundNew reports where a source ended when the connection began.
func (m *machine) foundNew(s *source, from record.Offset) {
	m.link.newFrom[s] = from
	m.dropOld()
}

// failedToConnect reports an attempt that has failed.
func (m *machine) failedToConnect(err error) {
	m.failed(err)
	m.isOnFirstTry = false
	m.dropOld()
}

// knowsEnd reports whether the connection can tell the new messages of a source.
func (l *link) knowsEnd(s *source) bool {
	from, hasAsked := l.newFrom[s]
	return hasAsked && from != endUnknown
}

// isOld reports whether a message has missed its connection.
func (m *machine) isOld(it *item) bool {
	switch {
	case !it.onlyNew:
		return false
	case m.link == nil:
		return !m.isOnFirstTry || m.outsideHours()
	case it.isValue():
		return false
	}
	return m.link.knowsEnd(it.source) && it.Offset < m.link.newFrom[it.source]
}

// isObsolete reports whether a message has missed its connection, and cannot be the present state of its topic.
func (m *machine) isObsolete(it *item) bool {
	keepsFlag := it.Retain && m.spec.Retain && (m.link == nil || m.link.mayRetain(it.remote))
	mayBePresent := keepsFlag && !it.superseded && !it.isValue() // The next pass reads a value again.
	return m.isOld(it) && !mayBePresent
}

// mayBeObsolete reports whether a message has to wait for foundNew or checkedPresence.
func (m *machine) mayBeObsolete(it *item) bool {
	if !it.onlyNew || it.isValue() {
		return false
	}
	return !m.link.knowsEnd(it.source) || (m.isOld(it) && it.presence != present)
}

// askForPresence has the old messages of the queue compared with the site's values.
func (m *machine) askForPresence() {
	if len(m.spec.OnlyNew) == 0 {
		return
	}
	for _, it := range m.queue {
		if it.state == queued && it.presence == unchecked && m.isOld(it) {
			it.presence = beingChecked
			m.fx.check = append(m.fx.check, it)
		}
	}
}

// checkedPresence reports whether the site's value of a topic equals a message. No value equals a deletion.
func (m *machine) checkedPresence(it *item, isEqual bool) {
	if isEqual {
		it.presence = present
		return
	}
	it.superseded = true
	m.dropIfObsolete(it)
}

// dropOld gives up the obsolete messages of the queue.
func (m *machine) dropOld() {
	for _, it := range m.queue {
		if m.link == nil { // The value may change before the next connection.
			it.presence = unchecked
		}
		m.dropIfObsolete(it)
	}
}

func (m *machine) dropIfObsolete(it *item) {
	if it.state != queued || !m.isObsolete(it) {
		return
	}
	if !it.isValue() && it.sentAt.IsZero() {
		m.stats.Expired++
	}
	m.dismiss(it, done)
	m.unpark(it.remote)
}

// dropRefused gives up a message that the remote broker has refused. A retry could succeed hours later.
func (m *machine) dropRefused(it *item, why string) {
	m.stats.Missing++
	m.warnOften(fmt.Sprintf("a message on %.200q is dropped, because its rule ends with qos 0 and %s", it.Topic, why))
	m.dismiss(it, done)
}
