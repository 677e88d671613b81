package devices

import (
	"math"
	"slices"

	"edged/node/metadata/choices"
)

const never = math.MaxInt64

// verdict is what the evidence and the guesses say about a device; see evidence.go.
type verdict struct {
	outages outages // in which the device could not be heard

	// expectedSeen is when what the owner expects last came.
	expectedSeen int64

	deadline int64 // from when the device is dead
	whyDead  string
	// namedAt is the time of the health that names the device, if only its site's word makes it dead. Otherwise it is 0.
	namedAt int64
	// silentAt is from when the silence of its readings alone shows the death.
	silentAt  int64
	whySilent string
	// offlineDead means that its availability topic alone shows the death now.
	offlineDead bool
	lateAt      int64
	whyLate     string
	// saysOffline means that the availability topic is evidence of a death now.
	saysOffline bool
	// mayBeAsleep means that the device is in a first absence that has begun on its first day.
	mayBeAsleep bool
	// offlineAt is from when the device is shown as offline; see Device.Offline.
	offlineAt  int64
	whyOffline string
	// hasLateValue means that the device is late only because of Device.SuggestedValue.
	hasLateValue bool

	evidence []string // each way in which the device is watched
	doubt    string   // why the device is not watched
}

// judge returns the devices with their state at t.completeAt.
func (t *table) judge(m marks) map[string]*group {
	all := t.groups(m)
	for _, g := range all {
		t.weigh(g)
	}
	return t.concludeAll(all, m)
}

// concludeAll sets the states of weighed devices, and adds the devices and alarms that have no streams.
func (t *table) concludeAll(all map[string]*group, m marks) map[string]*group {
	for id, g := range all {
		t.conclude(g, m[id])
	}
	t.judgeSilences(all, m)
	for id, was := range m {
		if was.Device.Dead && all[id] == nil && t.outlivesItsStreams(was.Device) {
			all[id] = &group{Device: was.Device.with(t.choicesOf)}
		}
	}
	t.judgeUnheard(all, m)
	return all
}

// conclude sets the state of a device. was is the device's mark.
func (t *table) conclude(g *group, was mark) {
	now := t.completeAt
	gateway := g.offlineGateway()
	g.Dead = false
	g.Late = false
	g.Offline = now >= g.offlineAt
	g.Why = ""
	switch {
	case now >= g.deadline && !t.awaitsSibling(g):
		g.Dead = true
		g.Why = g.whyDead
	case t.staysDead(g, was):
		g.Dead = true
		g.Why = was.Device.Why
		if g.isWatchedAsSite() && now >= g.lateAt { // The trouble of a site may change.
			g.Why = g.whyLate
		}
	case gateway != nil:
		g.Why = "its gateway went offline"
	case now >= g.lateAt:
		g.Late = true
		g.Why = g.whyLate
	case g.Offline:
		g.Why = g.whyOffline
	}
	isMissed := g.Dead || gateway != nil || (g.Late && !g.hasLateValue)
	if g.Site {
		isMissed = g.isUnheardSite(now)
	}
	g.Old = isMissed || t.awaitsBacklog(g) || (!g.Watched && now-g.LastSeen > oldAfter)
}

// staysDead reports whether a reported death holds although its deadline has moved. A message or the owner ends a
// death, and so does the site that has reported it. An outage or a step of the clock does not.
func (t *table) staysDead(g *group, was mark) bool {
	if !was.Device.Dead || !hasSameAlarm(g.Choices, was.Device.Choices) || t.isRevokedBySite(g, was) {
		return false
	}
	if g.isWatchedAsSite() {
		return t.completeAt == 0 || !g.isWellSince(was)
	}
	if g.Choices.ExpectValue.Key != "" {
		return t.completeAt == 0 || g.expectedSeen <= was.Device.LastSeen
	}
	return t.completeAt == 0 || !g.reportedSince(was.Reported, was.Device.LastSeen)
}

// outlivesItsStreams reports whether a dead device is listed from its mark alone. The node may have joined after
// retention deleted the messages.
func (t *table) outlivesItsStreams(d Device) bool {
	hasStream := slices.ContainsFunc(d.Keys, func(key string) bool { return t.find(key) != nil })
	keepsItsAlarm := hasSameAlarm(d.Choices, d.mergedChoices(t.choicesOf))
	return !isSilence(d.ID) && !d.NotHeard && !hasStream && keepsItsAlarm
}

// choicesOf returns what the owner has decided about a device.
func (t *table) choicesOf(id string) choices.Device {
	if t.choices == nil {
		return choices.Device{}
	}
	return t.choices(id)
}

// isSilenced reports whether the owner wants no alarm for a device.
func isSilenced(c choices.Device) bool { return c.ExpectMs == 0 && (c.NeverAlarm || c.Hidden) }

func hasSameAlarm(a, b choices.Device) bool {
	return a.ExpectMs == b.ExpectMs && a.ExpectValue == b.ExpectValue && isSilenced(a) == isSilenced(b)
}
