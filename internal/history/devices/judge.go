package devices

import (
	"cmp"
	"maps"
	"math"
	"slices"
	"strings"
)

const (
	never = math.MaxInt64
	// A device that has returned from minSleeps times offline is expected to return again.
	minSleeps = 3
)

// group is a device with its streams.
type group struct {
	Device
	streams  []*stream
	presence *stream // the newest availability, or nil
	guessed  bool    // see owner
	deadline int64   // from when it is dead
}

// groups returns the devices by id, without what is forgotten.
func (t *table) groups(m marks) map[string]*group {
	hasPresence, names, sensors := map[string]bool{}, map[string]string{}, map[string]int{}
	for _, s := range t.Streams {
		if s.Role == online || s.Role == offline {
			id, _ := owner(s, nil)
			hasPresence[id] = true
		} else if e := s.Entity; e != nil {
			names[e.Key] = max(names[e.Key], e.Device)
		} else if s.Sensor != "" {
			sensors[s.Key]++
		}
	}
	all := map[string]*group{}
	for _, key := range slices.Sorted(maps.Keys(t.Streams)) {
		s := t.Streams[key]
		if s.Role == discovery || t.passedBy(s) {
			continue
		}
		id, guessed := owner(s, hasPresence)
		name := names[s.Key]
		if s.Sensor != "" && (sensors[s.Key] > 1 || isRadio(s.Key)) {
			id, name, guessed = s.Key+"/"+s.Sensor, s.Sensor, false
		}
		if s.precedes(m[id].Forgotten) {
			continue
		}
		g := all[id]
		if g == nil {
			g = &group{Device: Device{ID: id, Topic: t.Topic, Values: []Value{}}, deadline: never}
			all[id] = g
		}
		if s.Role != reading && (g.presence == nil || s.Seen > g.presence.Seen) {
			g.presence = s
		}
		g.streams, g.Keys, g.LastSeen = append(g.streams, s), append(g.Keys, s.Key), max(g.LastSeen, s.alive())
		g.Name, g.guessed = cmp.Or(g.Name, name), g.guessed || guessed
	}
	return all
}

// passedBy reports whether a receiver heard a sender only briefly, and no longer does.
func (t *table) passedBy(s *stream) bool {
	return isRadio(s.Key) && s.Role == reading && s.Rhythm.Sum < hour && t.Timeline.Newest-s.Seen > 10*minute && t.timeout(s) == 0
}

// alive returns when a stream last showed that its device works. A gateway repeats "online" without asking the device.
func (s *stream) alive() int64 {
	switch s.Role {
	case online:
		return min(s.Began, s.Seen)
	case offline:
		return min(s.Before, s.Seen)
	default:
		return s.Seen
	}
}

// judge returns the devices with their state at t.completeAt.
func (t *table) judge(m marks) map[string]*group {
	all := t.groups(m)
	for id, g := range all {
		t.judgeRhythm(g)
		t.judgePresence(g)
		g.Name = cmp.Or(g.Name, strings.TrimPrefix(strings.TrimPrefix(id, "zigbee2mqtt/"), "shellies/"))
		if id == gatewayOf(id) {
			g.Name = id
		}
	}
	for id, g := range all {
		if g.Dead = t.completeAt >= g.deadline; !g.Dead {
			g.Why = ""
		} else if gateway := all[gatewayOf(id)]; gateway != nil && gateway != g && gateway.excuses(g, t.completeAt) {
			g.Dead, g.Why = false, "its gateway "+gateway.Name+" went offline"
		}
		// Only a message ends a reported death. An outage or a step of the clock does not.
		if was := m[id]; was.Device.Dead && !g.Dead && (t.completeAt == 0 || !g.reportedSince(was.Reported)) {
			g.Dead, g.Why = true, was.Device.Why
		}
	}
	t.judgeSilence(all, m)
	for id, was := range m { // the node may have joined after retention deleted the messages
		if d := was.Device; d.Dead && all[id] == nil && id != networkID && !slices.ContainsFunc(d.Keys, func(key string) bool { return t.Streams[key] != nil }) {
			all[id] = &group{Device: d}
		}
	}
	return all
}

func (t *table) judgeRhythm(g *group) {
	for _, s := range g.streams {
		timeout, since := t.timeout(s), g.LastSeen
		if g.guessed {
			since = s.Seen
		}
		if timeout == 0 || since > t.Timeline.deadline(s.Seen, timeout) { // the device went on without this stream
			continue
		}
		if end := t.Timeline.deadline(since, timeout); end < g.deadline {
			g.deadline, g.Why = end, "its regular messages on "+s.Key+" have stopped"
		}
	}
}

func (t *table) judgePresence(g *group) {
	s := g.presence
	if s == nil {
		return
	}
	since := min(s.Began, s.Seen)
	end := t.Timeline.willDeadline(g.LastSeen, since)
	if g.LastSeen = cmp.Or(g.LastSeen, since); s.Role != offline || g.LastSeen > s.Seen+outageSlack || t.Timeline.resumed(s.Seen, g.LastSeen) {
		return
	}
	if s.Rhythm.Count >= minSleeps {
		end = max(end, t.Timeline.deadline(since, 2*s.Rhythm.pause()))
	} else if sleepsAtNight(s.Key) && t.Timeline.Newest-t.Timeline.First < 4*day {
		end += night
	}
	if end <= max(t.completeAt, g.deadline) {
		g.deadline, g.Why = min(end, g.deadline), s.Key+" says that it is offline"
	}
}

// excuses reports whether a gateway was offline when a device was due. After its return the device has its timeout again.
func (g *group) excuses(d *group, now int64) bool {
	s := g.presence
	if s == nil {
		return false
	}
	if s.Role == offline {
		return d.deadline >= s.Began-outageSlack
	}
	return s.Before > 0 && d.deadline >= s.Before && d.LastSeen < s.Began && now < s.Began+d.deadline-d.LastSeen &&
		(d.presence == nil || d.presence.Role == online)
}
