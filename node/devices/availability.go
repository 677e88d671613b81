package devices

import (
	"bytes"
	"cmp"
	"slices"
	"strings"

	"edged/node/history/fields"
	"edged/node/mqtt/discovery"
)

// This file applies what discovery messages say about availability topics.

// roleOf returns what a message means. known is the stream of its key, or nil.
func (t *table) roleOf(known *stream, key string, value []byte) role {
	if _, isHealth := healthIn(key, value); isHealth { // The name of a site may be any word of the conventions.
		return reading
	}
	if rule := t.catalog.rules[key]; rule != nil && !isBirth(key) {
		if is := roleByRule(&t.split, rule.Availability, value); is != reading {
			return is
		}
		is := roleOfValue(&t.split, key, value)
		if is == reading && len(value) > 0 && known != nil && known.isPresence() {
			return ignored // An unknown payload changes nothing.
		}
		return is
	}
	if known == nil {
		if is := roleOfKey(t.catalog.keyAtSite(key)); is == announcing || (is == ignored && !t.isAnnouncedValue(key)) {
			return is
		}
	}
	is := roleOfValue(&t.split, key, value)
	if (is == online || is == offline) && t.onlySoundsLikePresence(key) {
		return reading
	}
	if is == reading && known != nil && known.staysPresence(value) {
		return ignored
	}
	return is
}

// staysPresence reports whether a stream remains an availability topic after a payload that is neither "online" nor
// "offline", such as Tasmota's DeepSleep. As a reading, that payload would split the device and change its id.
func (s *stream) staysPresence(value []byte) bool {
	if !s.isPresence() || len(value) == 0 {
		return false
	}
	_, leaf := cutLeaf(s.Key)
	return isWill(leaf) || saysAsleep(string(bytes.TrimSpace(value)))
}

// isAnnouncedValue reports whether discovery says that a key has a value worth showing, whatever the key looks like.
// A receiver also announces the tyres of passing cars.
func (t *table) isAnnouncedValue(key string) bool {
	isShown := func(e entity) bool { return !e.Minor }
	return !isRadio(key) && slices.ContainsFunc(t.catalog.index().entitiesOf(key), isShown)
}

// onlySoundsLikePresence reports whether "offline" on a key is an announced value, such as the state of a printer that
// the device watches.
func (t *table) onlySoundsLikePresence(key string) bool {
	if _, leaf := cutLeaf(key); isPresence(leaf) || leaf == "status" || t.catalog.rules[key] != nil {
		return false
	}
	entities := t.catalog.index().entitiesOf(key)
	isConnectivity := func(e entity) bool { return e.Class == "connectivity" }
	return len(entities) > 0 && !slices.ContainsFunc(entities, isConnectivity)
}

// roleByRule returns reading for a payload that is neither of the announced payloads.
func roleByRule(split *fields.Splitter, rule discovery.Availability, value []byte) role {
	if rule.Converted || len(value) > maxValueBytes {
		return reading
	}
	is := reading
	compare := func(text []byte) {
		if strings.EqualFold(string(text), rule.Online) {
			is = online
		} else if strings.EqualFold(string(text), rule.Offline) {
			is = offline
		}
	}
	compare(bytes.TrimSpace(value))
	split.Split(value, func(f fields.Field) {
		if string(f.Short) == rule.Field {
			compare(f.Text)
		}
	})
	return is
}

// followCatalog reads the availability topics again whose messages came before their discovery messages.
func (t *table) followCatalog() {
	if t.followed == t.catalog.revision {
		return
	}
	t.followed = t.catalog.revision
	t.presences = nil
	t.reshape()
	for _, s := range t.Streams {
		if s.isPresence() && t.onlySoundsLikePresence(s.Key) {
			s.Role = reading
			s.Absences = nil
		}
	}
	for key, rule := range t.catalog.rules {
		s := t.Streams[key]
		if s == nil {
			continue
		}
		if is := roleByRule(&t.split, rule.Availability, s.Value); is != reading && is != s.Role {
			s.Role = is
			s.Rhythm = rhythm{}
			s.Absences = nil
		}
	}
}

// presenceOf returns the stream of an availability topic in any log topic, or nil.
func (t *table) presenceOf(key string) *stream {
	if s := t.Streams[key]; s != nil && s.isPresence() {
		return s
	}
	for _, other := range t.siblings {
		if s := other.Streams[key]; s != nil && s.isPresence() {
			return s
		}
	}
	return nil
}

// announcedPresences returns the availability topics of some entities that have had a message.
func (t *table) announcedPresences(entities ...entity) (found []*stream) {
	for _, e := range entities {
		for _, a := range e.Availability {
			if s := t.presenceOf(a.Topic); s != nil {
				found = appendNew(found, s)
			}
		}
	}
	return found
}

// connect sets the availability topic and the gateways of a device. Where discovery names no topic, the topics beside
// and above the device count. A device is offline only if all its entities are.
func (t *table) connect(g *group) {
	isOwn := func(s *stream) bool {
		isElsewhere := g.announced != nil && t.catalog.index().senders[s.Key] == g.announced
		return isElsewhere || slices.Contains(g.streams, s)
	}
	var deciding []*stream
	isAnnounced := false
	for _, e := range g.entities {
		all := t.announcedPresences(e)
		isAnnounced = isAnnounced || len(all) > 0
		if e.Mode == discovery.Any && slices.ContainsFunc(all, isOnline) {
			all = slices.DeleteFunc(all, func(s *stream) bool { return !isOnline(s) })
		}
		var own []*stream
		for _, s := range all {
			if isOwn(s) {
				own = append(own, s)
			} else {
				g.gateways = appendNew(g.gateways, s)
			}
		}
		if s := decide(own, e.Mode); s != nil {
			deciding = append(deciding, s)
		}
	}
	if !isAnnounced && !g.Site { // Whoever writes the topics above a site must not excuse the site.
		g.gateways = slices.DeleteFunc(t.presencesAbove(g.Keys[0]), isOwn)
	}
	if state := t.stateOf(t.siteAbove(g)); state != nil { // A site's discovery messages know nothing of its link.
		g.gateways = appendNew(g.gateways, state)
	}
	present := slices.DeleteFunc(slices.Clone(g.streams), func(s *stream) bool { return !s.isPresence() })
	g.presence = cmp.Or(decide(deciding, discovery.Any), decide(present, ""))
	if len(deciding) > 0 && g.presence.Role == offline { // The mode has overruled the topics that say "online".
		g.LastSeen = 0
		for _, s := range g.streams {
			if !isOnline(s) {
				g.LastSeen = max(g.LastSeen, s.alive())
			}
		}
	}
	if g.presence != nil && !slices.Contains(g.Keys, g.presence.Key) { // The topic is forgotten, or of another part.
		g.addKey(t.logOf(g.presence), g.presence.Key)
		g.LastSeen = max(g.LastSeen, g.presence.alive())
	}
}

func isOnline(s *stream) bool { return s.Role == online }

// decide returns the availability topic that counts in a mode, or nil if there are none.
func decide(all []*stream, mode discovery.Mode) (newest *stream) {
	prevails := func(s *stream) bool {
		return (mode == discovery.Any && s.Role == online) || (mode == discovery.All && s.Role == offline)
	}
	onePrevails := slices.ContainsFunc(all, prevails)
	for _, s := range all {
		if prevails(s) == onePrevails && (newest == nil || s.Seen > newest.Seen) {
			newest = s
		}
	}
	return newest
}
