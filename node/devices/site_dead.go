package devices

import (
	"cmp"
	"slices"
	"strings"

	"edged/node/health/sitehealth"
)

// A site knows its devices better than its hub does, so the hub takes the site's word that one is dead. The health
// names one topic of each dead device, and the hub's device with that topic raises the alarm. For a death that the hub
// cannot give to one device, the site raises the alarm.

// DeadForHub returns the names of the dead devices whose topics a bridge sends, and a topic of each. The alarm for a
// silence counts as its devices, which have only their topics as names. It does not wait.
func (w *Watcher) DeadForHub(isSent func(topic string) bool) (names, topics []string) {
	return namesAndTopics(w.DeadAmong(isSent))
}

func namesAndTopics(dead []Device) (names, topics []string) {
	topics = []string{}
	for _, d := range dead {
		if !isSilence(d.ID) && len(d.Keys) > 0 {
			names = append(names, d.Name)
			topics = append(topics, d.ownTopic())
		}
	}
	for _, d := range dead {
		for _, key := range d.Keys {
			if isSilence(d.ID) && !slices.Contains(topics, key) {
				names = append(names, nameOfID(key))
				topics = append(topics, key)
			}
		}
	}
	return names, topics
}

// ownTopic returns the topic of a device that other devices are least likely to share.
func (d Device) ownTopic() string {
	if i := slices.IndexFunc(d.Keys, func(key string) bool { return strings.HasPrefix(key, d.ID) }); i >= 0 {
		return d.Keys[i]
	}
	for _, key := range d.Keys {
		if sensor, isSensor := strings.CutPrefix(d.ID, key+"/"); isSensor {
			return key + sitehealth.SensorMark + sensor
		}
	}
	return d.Keys[0]
}

// streamNamed returns the stream that one of a health's dead topics means. It returns nil if the hub has no such
// stream, or if several devices send on it.
func (t *table) streamNamed(health *stream, named string) *stream {
	topic, sensor, hasSensor := strings.Cut(named, sitehealth.SensorMark)
	key := siteTopicOf(health) + "/" + topic
	if hasSensor {
		return cmp.Or(t.find(streamID(key, sensor)), t.wholeZigbeeKey(key))
	}
	x := t.catalog.index()
	if x.users[key] == nil && len(devicesOf(x.entitiesOf(key))) > 1 {
		return nil
	}
	if s := t.find(key); s != nil {
		return s
	}
	return t.onlySensorOf(key)
}

// onlySensorOf returns the stream of a key whose messages name one sensor, or nil.
func (t *table) onlySensorOf(key string) (only *stream) {
	for _, log := range t.tables() {
		for _, s := range log.Streams {
			if s.Key == key && only != nil {
				return nil
			}
			if s.Key == key {
				only = s
			}
		}
	}
	return only
}

// isDeadAtSite reports whether the newest health of a device's site names the device. A later message does not end
// that: it may come from a backlog, or lack the value that the site expects.
func (t *table) isDeadAtSite(g *group) bool {
	health := t.siteAbove(g)
	return health != nil && t.placeAmongDead(g, health) >= 0
}

// nameAtSite returns the name that a site's health gives one of its dead devices, or "". The names and the topics of a
// health are in the same order, unless a topic is left out.
func (t *table) nameAtSite(g *group, health *stream) string {
	h := health.Site.newest
	at := t.placeAmongDead(g, health)
	isNamed := at >= 0 && at < len(h.Dead) && len(h.DeadTopics) == h.DeadDevices
	if !isNamed || checkText("name", h.Dead[at]) != nil {
		return ""
	}
	return h.Dead[at]
}

// placeAmongDead returns the index of a device among the dead topics of its site's health, or -1.
func (t *table) placeAmongDead(g *group, health *stream) int {
	prefix := siteTopicOf(health) + "/"
	return slices.IndexFunc(health.Site.newest.DeadTopics, func(named string) bool {
		topic, _, _ := strings.Cut(named, sitehealth.SensorMark)
		return slices.Contains(g.Keys, prefix+topic) && slices.Contains(g.streams, t.streamNamed(health, named))
	})
}

// weighSitesVerdict takes the word of a site that one of its devices is dead, unless the owner wants no alarm.
func (t *table) weighSitesVerdict(g *group) {
	const why = "its site reports that it is dead"
	switch {
	case !t.isDeadAtSite(g):
	case isSilenced(g.Choices):
		g.offlineFrom(t.siteAbove(g).Seen, why)
	default:
		g.evidence = append(g.evidence, "its site watches it")
		namedAt := t.siteAbove(g).Seen
		if !t.hasReached(g, g.deadline) {
			g.namedAt = namedAt
		}
		g.deadFrom(namedAt, why)
	}
}

// isRevokedBySite reports whether a site has reported a death, and a later health does not name the device. No further
// message of the device need follow: it may have overtaken the health that has named the device.
func (t *table) isRevokedBySite(g *group, was mark) bool {
	if was.NamedAt == 0 {
		return false
	}
	health := t.siteAbove(g)
	if health == nil || t.isDeadAtSite(g) {
		return false
	}
	// A site that has gone back to release 0.12 counts its dead devices, and names no topics.
	if h := health.Site.newest; h.DeadTopics == nil && h.DeadDevices > 0 {
		return false
	}
	// The mark may come from a node that has read further, and then this health is the older one.
	if t.Streams[health.Key] == health {
		return !health.precedes(was.Reported)
	}
	return health.Seen > was.NamedAt
}

// hasDeadWithoutRow reports whether a site has a dead device for which no device of the hub can raise the alarm.
func (t *table) hasDeadWithoutRow(health *stream) bool {
	h := health.Site.newest
	switch {
	case h.DeadTopics == nil: // Release 0.12 names no topics, so the owner could not mute one of its devices here.
		return false
	case h.DeadDevices > len(h.DeadTopics):
		return true
	case health.Site.isBehind(): // The first messages of a device may still come.
		return false
	}
	return slices.ContainsFunc(h.DeadTopics, func(named string) bool { return t.streamNamed(health, named) == nil })
}
