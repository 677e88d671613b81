package devices

import (
	"fmt"
	"slices"

	"edged/internal/finding/subject"
	"edged/record"
)

const (
	// maxMarks bounds the marks of a log topic, and maxEvents the events of one round. Sites have as much room again.
	// Dead and forgotten devices share the marks. So a node that joins learns only of the newest forgotten devices.
	maxMarks  = 500
	maxEvents = 10
)

// mark is what was last reported or ordered for a device. The highest version wins on all nodes.
type mark struct {
	Version int64
	Device  Device // zero unless it is dead
	// The ends of the partitions when the death was reported, and when the device was forgotten.
	Reported, Forgotten []record.Offset
	// Disclosure is empty in a mark of release 0.6.
	Disclosure disclosure `json:",omitzero"`
	// Site is true for the mark of a site, also while the site is well.
	Site bool `json:",omitempty"`
	// NamedAt is the time of the health by which a site has reported the death. It is 0 if the hub has found the death.
	NamedAt int64 `json:",omitempty"`
}

// isOutdated reports whether the owner has changed a dead device since its mark was set, or a site its trouble or its
// name for the device, or whether further devices have died within a silence.
func (k mark) isOutdated(d Device) bool {
	if d.Site && d.Why != k.Device.Why {
		return true
	}
	if d.AtSite != k.Device.AtSite || (d.AtSite != "" && d.Name != k.Device.Name) {
		return true
	}
	if isSilence(d.ID) && len(d.Keys) > len(k.Device.Keys) {
		return true
	}
	was := k.Device.Choices
	return was.Name != d.Choices.Name || was.Room != d.Choices.Room || !hasSameAlarm(was, d.Choices)
}

// marks holds the marks of one log topic, by device id.
type marks map[string]mark

func (s *stream) precedes(ends []record.Offset) bool {
	return s.Partition < len(ends) && s.Offset < ends[s.Partition]
}

// reportedSince reports whether a device has sent behind the ends of its home's log, or to another log after a time.
func (g *group) reportedSince(ends []record.Offset, at int64) bool {
	return slices.ContainsFunc(g.members, func(m *placement) bool { return m.hasReportedSince(g.Topic, ends, at) })
}

// hasReportedSince is reportedSince for one stream of a device. home is the device's log topic.
func (m *placement) hasReportedSince(home string, ends []record.Offset, at int64) bool {
	if m.log.Topic != home {
		return m.Role != offline && m.alive() > at
	}
	return m.Role != offline && !m.precedes(ends)
}

// isFull reports whether no further death can be marked, of a site or of another device.
func (m marks) isFull() bool {
	deaths := map[bool]int{} // by mark.Site
	for _, k := range m {
		if k.Device.Dead {
			deaths[k.Site]++
		}
	}
	return deaths[false] >= maxMarks || deaths[true] >= maxSites
}

// merge takes a mark, and reports whether the mark is new.
func (m marks) merge(id string, k mark) bool {
	was, known := m[id]
	if k.Version <= was.Version || (!known && !m.makeRoomFor(k)) {
		return false
	}
	m[id] = k
	return true
}

// makeRoomFor reports whether a further mark fits. At the bound it removes the oldest mark of a device that is not
// dead. The marks of sites and of other devices never displace each other.
func (m marks) makeRoomFor(k mark) bool {
	most := maxMarks
	if k.Site {
		most = maxSites
	}
	if len(m) < most {
		return true
	}
	alike := 0
	oldest := ""
	version := k.Version
	for id, other := range m {
		if other.Site != k.Site {
			continue
		}
		alike++
		if !other.Device.Dead && other.Version < version {
			oldest = id
			version = other.Version
		}
	}
	if alike < most && len(m) < maxMarks+maxSites { // A device may have become a site since it got its mark.
		return true
	}
	delete(m, oldest)
	return oldest != ""
}

func (m marks) set(id string, k mark, now int64) bool {
	k.Version = max(m[id].Version+1, now)
	return m.merge(id, k)
}

// event is a death or a return, with the keys of its device.
type event struct {
	text  string
	about *subject.Set
}

// report marks the devices that have died or returned, and returns the events. A death counts once two rounds have seen
// it with the same deadline, which a reconnect or a running import prevents.
func (t *table) report(m marks) []event {
	var ofSites, ofDevices []event
	all := t.rejudge(m)
	if t.adoptMarksOfParts(all, m) {
		all = t.rejudge(m)
	}
	suspects := map[string]int64{}
	t.holdSilences(all, m)
	for id, was := range m {
		if was.Device.Dead && all[id] == nil { // its keys belong to another device now
			m.set(id, mark{Forgotten: was.Forgotten, Site: was.Site}, t.completeAt)
		}
	}
	for _, id := range deadOrMarked(all, m) {
		g := all[id]
		next := mark{Forgotten: m[id].Forgotten, Site: g.Site}
		if g.Dead && m[id].Device.Dead {
			t.refresh(m, g)
		}
		if g.Dead == m[id].Device.Dead {
			continue
		}
		text := t.returnText(g, m[id])
		if g.Dead {
			suspects[id] = g.deadline
			if t.suspects[id] != g.deadline {
				continue
			}
			next.Device = g.Device
			next.Disclosure = t.disclose(g, disclosure{})
			next.Reported = slices.Clone(t.Next)
			next.NamedAt = g.namedAt
			text = fmt.Sprintf("%s %q%s is %s: %s", g.Kind(), g.Name, g.siteAfterName(), g.Alarm(), g.Why)
		}
		switch isMarked := m.set(id, next, t.completeAt); {
		case isMarked && g.Site:
			ofSites = append(ofSites, event{text, t.subjectsOf(g.Device)})
		case isMarked:
			ofDevices = append(ofDevices, event{text, t.subjectsOf(g.Device)})
		}
	}
	t.suspects = suspects
	return append(t.firstEvents(ofSites, "sites are unwell"), t.firstEvents(ofDevices, "devices have died")...)
}

// returnText returns the event for a device whose alarm ends. was is the device's mark.
func (t *table) returnText(g *group, was mark) string {
	name := g.Name
	if g.AtSite != "" { // A site names a device only while the device is dead.
		name = was.Device.Name
	}
	switch {
	case isSilence(g.ID), g.reportedSince(was.Reported, was.Device.LastSeen):
		return fmt.Sprintf("%s %q is back", g.Kind(), name)
	case t.isRevokedBySite(g, was):
		return fmt.Sprintf("%s %q is no longer reported as dead by its site", g.Kind(), name)
	}
	return fmt.Sprintf("%s %q no longer counts as %s, by its owner's choice", g.Kind(), name, g.Alarm())
}

// firstEvents returns at most maxEvents events, of which the last counts the others.
func (t *table) firstEvents(events []event, what string) []event {
	if len(events) <= maxEvents {
		return events
	}
	text := fmt.Sprintf("%d more %s or are back; see: edgectl devices", len(events)-maxEvents+1, what)
	return append(events[:maxEvents-1], event{text, subject.Topic(t.Topic)})
}

// deadOrMarked returns the sorted ids of the devices that are dead, or are reported as dead.
func deadOrMarked(all map[string]*group, m marks) (ids []string) {
	for id, g := range all {
		if g.Dead || m[id].Device.Dead {
			ids = append(ids, id)
		}
	}
	slices.Sort(ids)
	return ids
}

// refresh brings the mark of a device up to date that stays dead.
func (t *table) refresh(m marks, g *group) {
	k := m[g.ID]
	disclosed := t.disclose(g, k.Disclosure)
	isOutdated := k.isOutdated(g.Device) || !slices.Equal(k.Device.PartIDs.all(), g.PartIDs.all())
	if !isOutdated && disclosed.showsTheSame(k.Disclosure) {
		return
	}
	if isOutdated {
		k.Device = g.Device
		k.Site = g.Site
	}
	k.Disclosure = disclosed
	m.set(g.ID, k, t.completeAt)
}

// subjectsOf returns what an event about a device names. The alarm for the network names no device.
func (t *table) subjectsOf(d Device) *subject.Set {
	if d.NotHeard { // The device's keys are not known.
		return nil
	}
	if d.ID == networkID {
		return subject.Topic(t.Topic)
	}
	if len(d.KeyTopics) > 0 { // A set has the keys of only one log topic.
		return nil
	}
	return subject.Keys(t.Topic, slices.Clone(d.Keys)...)
}
