package devices

import (
	"cmp"
	"slices"
	"strings"

	"edged/node/metadata/choices"
	"edged/record"
)

// group is a device with its streams.
type group struct {
	Device
	streams   []*stream
	members   []*placement // the same streams, with what the conventions say about them
	announced *announced   // nil if the conventions have formed the device
	entities  []entity
	presence  *stream    // the availability topic that counts, or nil
	health    *placement // nil unless the device is a site
	gateways  []*stream  // the availability topics of other devices that this device depends on
	expiry    int64      // the longest expire_after of its discovery messages, or 0
	namesakes []string   // see disclosure
	verdict
	inputs
}

// family returns the first level of the device's topics; see familyOf.
func (g *group) family() string {
	if len(g.Keys) == 0 {
		return ""
	}
	return familyOf(g.Keys[0])
}

// groups returns the devices by id, without what is forgotten.
func (t *table) groups(m marks) map[string]*group {
	t.followCatalog()
	return t.groupsOf(t.atHome(t.bundlesByID(m), m), m)
}

func (t *table) groupsOf(byID map[string]*bundle, m marks) map[string]*group {
	all := map[string]*group{}
	for id, b := range byID {
		g := t.newGroup(id, b.device)
		for _, mb := range b.members {
			if !mb.isHidden(t.endsFor(mb, m[id])) {
				g.add(mb)
			}
			for _, former := range mb.ids() {
				if b.device != nil && byID[former] == nil {
					g.FormerIDs = appendNew(g.FormerIDs, former)
				}
			}
		}
		if len(g.streams) == 0 {
			continue
		}
		if b.isSplit {
			told := labelOf(b.device, g.members...)
			g.Name = told.Name
			g.Room = told.Room
		}
		g.PartIDs = t.chosenParts(g, byID)
		g.Choices = g.mergedChoices(t.choicesOf)
		if health := t.siteAbove(g); health != nil {
			g.AtSite = siteName(health)
			g.Name = cmp.Or(t.nameAtSite(g, health), g.Name)
		}
		g.Name = cmp.Or(g.Choices.Name, g.Name, g.sentName(), nameOfID(id))
		g.Room = cmp.Or(g.Choices.Room, g.Room)
		t.connect(g)
		all[id] = g
	}
	tellApart(all)
	return all
}

// newGroup returns a device without streams.
func (t *table) newGroup(id string, told *announced) *group {
	return &group{
		Device: Device{ID: id, Topic: t.Topic, Values: []Value{}}, announced: told,
		verdict: verdict{deadline: never, lateAt: never, silentAt: never, offlineAt: never},
	}
}

// keepForgotten notes in the streams which of them the marks hide. The marks are bounded, and a device must not return
// because its mark has made room for another mark.
func (t *table) keepForgotten(m marks) {
	for id, b := range t.bundlesByID(m) {
		for _, mb := range b.members {
			ends := t.endsFor(mb, m[id])
			mb.Forgotten = mb.isHidden(ends)
			t.forgetFields(mb.stream, ends)
		}
	}
	t.reshape()
}

// endsFor returns up to where a mark of this log hides a stream. The offsets say nothing about another log.
func (t *table) endsFor(m *placement, k mark) []record.Offset {
	if m.log != t {
		return nil
	}
	return k.Forgotten
}

// isHidden reports whether a stream is forgotten. ends is mark.Forgotten of its device.
func (s *stream) isHidden(ends []record.Offset) bool { return s.Forgotten || s.precedes(ends) }

func (g *group) add(m *placement) {
	g.members = append(g.members, m)
	g.streams = append(g.streams, m.stream)
	g.addKey(m.log.Topic, m.Key)
	g.LastSeen = max(g.LastSeen, m.alive())
	if m.Key == uplinkOf(m.Key) { // The sensor's other events have keys that come before this key.
		g.LastSeen = g.lastSignOfLife()
	}
	if d := g.announced; d != nil {
		g.Name = cmp.Or(d.name, g.Name)
		g.Room = cmp.Or(d.area, g.Room)
	}
	for _, e := range m.entities {
		if e.device == g.announced || !e.device.ownsTopics() {
			g.entities = append(g.entities, e)
			g.Name = cmp.Or(g.Name, e.device.name)
			g.Room = cmp.Or(g.Room, e.device.area)
			if !m.usuallyOutlasts(e.ExpiryMs) {
				g.expiry = max(g.expiry, e.ExpiryMs)
			}
		}
	}
	if m.isSensor {
		g.Name = cmp.Or(g.Name, m.sentName, m.Sensor)
	}
	if m.isOfSite && m.Site != nil {
		g.health = m
		g.Site = true
		g.Name = siteName(m.stream)
	}
}

// usuallyOutlasts reports whether a stream's usual gaps are longer than an expiry. Such an expiry only clears an event,
// such as the key of a remote control, and says nothing about the device's health.
func (s *stream) usuallyOutlasts(expiry int64) bool {
	r := &s.Rhythm
	return r.pause() > expiry && r.Sum > r.Count*expiry
}

// mergedChoices returns the choices for a device's id, completed by those for its former ids and for its parts.
func (d Device) mergedChoices(choicesOf func(id string) choices.Device) choices.Device {
	merged := choicesOf(d.ID)
	for _, id := range d.FormerIDs {
		merged = completed(merged, choicesOf(id))
	}
	return d.PartIDs.merge(merged, choicesOf)
}

// completed fills what some choices leave open from other choices.
func completed(c, other choices.Device) choices.Device {
	if c.ExpectMs == 0 && !c.NeverAlarm {
		c = c.With(choices.Alarm, other)
	}
	if len(c.Main) == 0 {
		c.Main = other.Main
	}
	c.Name = cmp.Or(c.Name, other.Name)
	c.Room = cmp.Or(c.Room, other.Room)
	c.Hidden = c.Hidden || other.Hidden
	c.Pinned = c.Pinned || other.Pinned
	return c
}

// tellApart adds the id to each name that several devices have.
func tellApart(all map[string]*group) {
	var devices []*Device
	keysByName := map[string][]string{}
	for _, g := range all {
		devices = append(devices, &g.Device)
		keysByName[g.Name] = append(keysByName[g.Name], g.Keys[0])
	}
	for _, keys := range keysByName {
		slices.Sort(keys)
	}
	for _, g := range all {
		keys := keysByName[g.Name]
		if len(keys) == 1 || g.Choices.Name != "" {
			continue
		}
		g.namesakes = slices.Clone(keys[:min(len(keys), maxDisclosed)])
		if own := slices.Index(g.namesakes, g.Keys[0]); own >= 0 {
			g.namesakes = slices.Delete(g.namesakes, own, own+1)
		}
	}
	addIDsToEqualNames(devices)
}

// addIDsToEqualNames leaves a name alone that the owner has chosen.
func addIDsToEqualNames(devices []*Device) {
	count := map[heardIn]int{}
	for _, d := range devices {
		count[heardIn{d.Topic, d.Name}]++
	}
	for _, d := range devices {
		if count[heardIn{d.Topic, d.Name}] > 1 && d.Choices.Name == "" && d.Name != nameOfID(d.ID) {
			d.Name += idSuffix(d.ID)
		}
	}
}

// idSuffix returns what tells a device from its namesakes.
func idSuffix(id string) string { return " (" + nameOfID(id) + ")" }

// heardIn is a name among the devices of one log topic.
type heardIn struct{ log, name string }

// nameOfID returns the name of a device that neither its owner nor a discovery message has named.
func nameOfID(id string) string {
	if id == gatewayOf(id) {
		return id
	}
	return strings.TrimPrefix(strings.TrimPrefix(id, "zigbee2mqtt/"), "shellies/")
}
