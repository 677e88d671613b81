package devices

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"edged/internal/text/span"
	"edged/node/metadata/choices"
)

// This file decides from when a device is dead or late.
//
// Only evidence sets group.deadline: the owner's choice, an availability topic, expire_after, or a proven rhythm.
// A guess sets only group.lateAt, which raises no alarm.

const (
	// maxExpectSlack bounds the time beyond the owner's interval in which a message may still come.
	maxExpectSlack = hour
	// maxFlap is how long a device may be offline without an alarm. It outlasts a restart of the router.
	maxFlap = 10 * minute
	// oldAfter is the silence after which the values of a device that is not watched are old.
	oldAfter = day
)

// weigh sets the deadlines of a device, and the text that says how it is watched.
func (t *table) weigh(g *group) {
	g.due = never
	if g.presence != nil {
		g.LastSeen = cmp.Or(g.LastSeen, g.presence.changedAt())
	}
	g.outages = t.outagesOf(g).merged()
	switch {
	case g.Choices.ExpectMs > 0:
		t.weighExpectation(g)
	case g.Choices.NeverAlarm:
		t.weighMuted(g, "not watched: its alarm is turned off")
	case g.Choices.Hidden:
		t.weighMuted(g, "not watched: it is hidden")
	default:
		t.weighEvidence(g)
	}
	t.weighSitesVerdict(g)
	g.Watched = len(g.evidence) > 0
	if g.mayBeAsleep && !g.Watched {
		g.whyLate += "; " + firstAbsenceRule
	}
	g.Watch = cmp.Or(strings.Join(g.evidence, "; "), g.doubt, "not watched: it sends only on change")
	g.SuggestedMs = g.suggestion()
}

// weighMuted finds out whether a device is offline whose alarm the owner has turned off. It is never dead or late.
func (t *table) weighMuted(g *group, doubt string) {
	t.weighEvidence(g)
	if !g.Site { // The deadline of a site may be that of a failure which the site itself reports.
		g.offlineFrom(g.deadline, g.whyDead)
	}
	g.SuggestedValue = choices.Value{}
	g.verdict = verdict{
		outages: g.outages, deadline: never, lateAt: never, silentAt: never,
		offlineAt: g.offlineAt, whyOffline: g.whyOffline, doubt: doubt,
	}
}

func (t *table) weighEvidence(g *group) {
	if g.Site {
		t.weighSite(g)
		if g.saysOffline {
			g.offlineFrom(g.presence.changedAt(), "the site is offline")
		}
		return
	}
	t.weighRhythms(g)
	g.weighExpiry()
	g.silentAt = g.deadline
	g.whySilent = g.whyDead
	t.weighPresence(g)
	t.weighMainValues(g)
}

// outagesOf returns the times in which a device could not be heard.
func (t *table) outagesOf(g *group) outages {
	all := slices.Concat(t.Timeline.Outages, t.outagesOfNode(g), t.backlogsOf(g))
	if family := t.Families[g.family()]; family != nil {
		all = append(all, family.Outages...)
	}
	for _, gateway := range g.gateways {
		all = append(all, gateway.Absences...)
	}
	if gateway := g.offlineGateway(); gateway != nil {
		all = append(all, outage{From: gateway.changedAt() - outageSlack, To: max(t.completeAt, gateway.Seen)})
		g.due = 0 // The outage grows.
	}
	return all
}

// offlineGateway returns the availability topic of a gateway that has cut the device off, or nil.
func (g *group) offlineGateway() *stream {
	for _, gateway := range g.gateways {
		if gateway.Role == offline && g.LastSeen <= gateway.Seen+outageSlack {
			return gateway
		}
	}
	return nil
}

// deadFrom takes evidence that the device is dead from a time on.
func (g *group) deadFrom(deadline int64, why string) {
	if deadline < g.deadline {
		g.deadline = deadline
		g.whyDead = why
	}
}

// lateFrom takes a guess that something is wrong from a time on.
func (g *group) lateFrom(at int64, why string) {
	if at < g.lateAt {
		g.lateAt = at
		g.whyLate = why
	}
}

// offlineFrom takes a sign that the device is offline from a time on, whatever its alarm does.
func (g *group) offlineFrom(at int64, why string) {
	if at < g.offlineAt {
		g.offlineAt = at
		g.whyOffline = why
	}
}

// weighExpectation allows for one lost message, or for maxExpectSlack if that is less. Other signs make the device
// late, unless the owner expects less of it than edged would suggest.
func (t *table) weighExpectation(g *group) {
	every, what := g.Choices.ExpectMs, g.Choices.Expected()
	t.weighEvidence(g)
	g.lateFrom(g.deadline, g.whyDead)
	if every > g.suggestion() && !g.hasLateValue {
		g.lateAt = never
	}
	timeout := every + min(every*3/2, maxExpectSlack)
	g.evidence = []string{fmt.Sprintf("expected every %s, dead after %s", span.Interval(every), span.Interval(timeout))}
	g.expectedSeen = g.LastSeen
	if v := g.Choices.ExpectValue; v.Key != "" && !g.NotHeard {
		g.expectedSeen = t.lastHad(g, v)
		g.due = 0 // lastHad keeps notes in the stream, which another device may replace.
		g.evidence[0] = what + " is " + g.evidence[0]
	}
	g.deadline = t.expectedBy(g, g.expectedSeen, timeout)
	g.whyDead = what + " is expected every " + span.Interval(every)
	g.silentAt = g.deadline
	g.whySilent = g.whyDead
}

func isGuessed(o outage) bool { return o.Guessed }

// outagesOfNode returns the times in which the node is known to have missed a device's messages, merged.
func (t *table) outagesOfNode(g *group) outages {
	all := slices.DeleteFunc(slices.Clone(t.Timeline.Outages), isGuessed)
	for _, s := range g.streams {
		if unclear, exists := s.unclearTime(); exists {
			all = append(all, unclear)
		}
	}
	return all.merged()
}

func (g *group) weighExpiry() {
	if g.expiry == 0 {
		return
	}
	within := span.Interval(g.expiry)
	g.evidence = append(g.evidence, "due within "+within+", as its discovery message says")
	g.deadFrom(g.outages.deadline(g.LastSeen, g.expiry), "its values expire after "+within)
}

// weighRhythms counts a silence from the device's newest message on any topic: a device that is sending is not dead.
func (t *table) weighRhythms(g *group) {
	var proven, learning *rhythm
	for _, s := range g.streams {
		if !t.isRegular(s) || g.isSideEvent(s) {
			continue
		}
		r := &s.Rhythm
		why := whyStopped(s.Key)
		if g.LastSeen > t.rhythmDeadline(g, s.Seen, r.lateAfter()) { // Only this topic has stopped.
			continue
		}
		g.lateFrom(t.rhythmDeadline(g, g.LastSeen, r.lateAfter()), why)
		if !r.isProven() {
			learning = r
			continue
		}
		g.deadFrom(t.rhythmDeadline(g, g.LastSeen, r.deadAfter()), why)
		if proven == nil || r.deadAfter() < proven.deadAfter() {
			proven = r
		}
	}
	switch {
	case proven != nil:
		text := fmt.Sprintf("due within %s, learned from %d days", span.Interval(proven.deadAfter()), proven.Span/day)
		g.evidence = append(g.evidence, text)
	case learning != nil:
		needed := max(learning.provenAfter(), learning.Span+day) / day
		held := learning.Span
		if held > 3*day { // Interval would round up, to "7 days of the 7 days".
			held -= held % day
		}
		g.doubt = fmt.Sprintf("not watched yet: its rhythm has held for %s of the %d days that an alarm needs",
			span.Interval(held), needed)
	case g.isNew():
		g.doubt = "not watched yet: it has sent too few messages"
	case slices.ContainsFunc(g.streams, func(s *stream) bool { return s.Role == reading && s.Rhythm.isSteady() }):
		g.doubt = "not watched yet: its rhythm is too new"
	}
}

func whyStopped(key string) string { return "its regular messages on " + key + " have stopped" }

// isNew reports whether a device has sent too little to tell a rhythm from chance.
func (g *group) isNew() bool {
	return !slices.ContainsFunc(g.streams, func(s *stream) bool { return s.Rhythm.Count > minRepeats })
}

// isRegular reports whether a stream's silence means anything.
func (t *table) isRegular(s *stream) bool {
	// A visitor has a rhythm too, but only for a small part of the site's history.
	stay := min(max((s.Seen-t.Timeline.First)/20, 10*second), 6*hour)
	isResident := s.Rhythm.Sum >= stay || (s.Rhythm.Count >= residentReports && !isRadio(s.Key))
	return s.Role == reading && isResident && s.Rhythm.isSteady()
}

// rhythmDeadline returns when a learned timeout ends. A rhythm does not know the pauses that the device shares with
// all its neighbours, so the timelines add those pauses.
func (t *table) rhythmDeadline(g *group, since, timeout int64) int64 {
	deadline := g.outages.deadline(since, timeout)
	if family := t.Families[g.family()]; family != nil {
		return max(g.patient(family, deadline), g.patient(&t.Timeline, deadline))
	}
	return g.patient(&t.Timeline, deadline)
}

// patient postpones a deadline that lies in the present silence of a timeline, if such silences recur.
func (g *group) patient(l *timeline, deadline int64) int64 {
	if deadline <= l.Newest {
		return deadline
	}
	silence := l.recurringSilence()
	if silence > 0 {
		g.awaited = appendNew(g.awaited, l)
	}
	return max(deadline, l.Newest+2*silence)
}

// firstAbsenceRule tells the owner why a new device that says "offline" is only late.
const firstAbsenceRule = "a first absence on its first day may be a sleep, and raises no alarm"

func whyOffline(key string) string { return key + " says that it is offline" }

func (t *table) weighPresence(g *group) {
	s := g.presence
	if s == nil {
		return
	}
	sendsAgain := g.LastSeen > s.Seen+willSlack || t.Timeline.resumed(s.Seen, g.LastSeen)
	isOffline := s.Role == offline && !sendsAgain
	why := whyOffline(s.Key)
	absences := s.recentAbsences()
	// A gateway repeats "offline" for a dead device, which looks like several absences.
	if s.comesAndGoes() && g.LastSeen > absences[0].From {
		g.doubt = "not watched: it is often offline"
		if isOffline {
			longest := slices.MaxFunc(absences, func(a, b outage) int { return cmp.Compare(a.length(), b.length()) })
			overdue := g.outages.deadline(s.Seen, 2*longest.length())
			g.lateFrom(overdue, why)
			g.offlineFrom(overdue, why)
		}
		return
	}
	if isOffline {
		g.saysOffline = true
		t.weighWill(g, why)
	}
	isFirstDay := s.changedAt()-s.First < day
	if !isOffline {
		isFirstDay = !t.hasReached(g, s.First+day)
	}
	if len(s.Absences) == 0 && isFirstDay {
		g.doubt = "not watched yet: " + firstAbsenceRule
		g.mayBeAsleep = isOffline
		return
	}
	g.evidence = slices.Insert(g.evidence, 0, "says when it is offline")
	if !isOffline {
		return
	}
	// If the network seems to have been down, its devices get time to return before they raise an alarm.
	excusing := slices.DeleteFunc(t.outagesOf(g), func(o outage) bool { return o.Guessed && !o.Shared }).merged()
	deadline := max(excusing.willDeadline(g.LastSeen, s.changedAt()), s.changedAt()+maxFlap)
	if t.mayBeUnused(g) {
		deadline = max(deadline, g.outages.deadline(g.LastSeen, longWeekend))
	}
	g.deadFrom(deadline, why)
	if t.hasReached(g, deadline) { // The device's own word explains more than a silence.
		g.whyDead = why
		g.offlineDead = true
	}
}

// weighWill makes a device late that has said that it is offline. The node has seen that message, so an outage that is
// only guessed does not excuse it, and a guess from the device's rhythm does not explain it.
func (t *table) weighWill(g *group, why string) {
	will := g.presence.changedAt()
	g.offlineFrom(will, why)
	known := slices.DeleteFunc(t.outagesOf(g), isGuessed).merged()
	counts := known.willDeadline(g.LastSeen, will)
	g.lateFrom(counts, why)
	if t.hasReached(g, counts) {
		g.whyLate = why
	}
}

// mayBeUnused reports whether a gateway may call a device offline only because nobody has used the device for a day.
// A gateway cannot ask a button or a motion sensor that sleeps.
func (t *table) mayBeUnused(g *group) bool {
	hasRhythm := slices.ContainsFunc(g.streams, t.isRegular)
	return !hasRhythm && len(g.gateways) > 0 && g.presence.changedAt()-g.LastSeen >= day
}

// usualIntervals are the intervals that edged suggests to an owner who wants a device watched.
var usualIntervals = []int64{
	minute, 5 * minute, 10 * minute, 30 * minute, hour, 2 * hour, 4 * hour, 6 * hour, 12 * hour, day, 2 * day, 4 * day,
}

// suggestion returns an interval within which the device has always sent, but for a single gap.
func (g *group) suggestion() int64 {
	needed := int64(never)
	for _, s := range g.streams {
		counts := s.Role == reading && s.Rhythm.Count > 1 && !g.isSideEvent(s)
		if counts && (!g.hasLateValue || s.Key == g.SuggestedValue.Key) {
			needed = min(needed, s.Rhythm.pause())
		}
	}
	if needed == never {
		return day
	}
	needed -= needed / 20 // The slack of an expectation covers jitter.
	i, _ := slices.BinarySearch(usualIntervals, needed)
	if i == len(usualIntervals) {
		return week
	}
	return usualIntervals[i]
}
