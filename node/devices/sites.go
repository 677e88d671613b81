package devices

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"edged/internal/finding"
	"edged/internal/text/span"
	"edged/node/health/sitehealth"
	"edged/node/metadata/choices"
)

// Another edged whose bridge has the option site-topic is a site. Its state makes the site the gateway of the topics
// below site-topic, and its health comes every few minutes; see package sitehealth. The two topics form one device.
//
// A site never sleeps, and says itself how it is. So it needs no first day, has no habits, and joins no alarm for a
// silence.
//
// For example, shop7 loses its link at 12:00, and is unwell from 12:10. At 18:00 it is back, and its health says that
// its oldest message has waited for 6 hours. Its freezer's readings arrive with their old times until 19:00, when the
// health says that the backlog is gone. The site is unwell until it is less than 10 minutes behind. For the freezer,
// the outage has lasted from 12:00 to 19:00; see site_devices.go.

const (
	// maxSites bounds the sites in the alarm of a log topic, and in a list. Other devices have their own room.
	maxSites = 500
	// maxCodeBytes bounds a code that this release does not know.
	maxCodeBytes = 40
)

// siteReports is what the health messages of a stream have said.
type siteReports struct {
	// FailingSince is since when the site has had trouble without a pause, or 0 if its last health shows none.
	FailingSince int64 `json:",omitempty"`
	// Backlogs are the newest times whose messages have arrived late. The last one goes on while the site is behind.
	Backlogs outages `json:",omitempty"`
	// Outages are the newest times in which the site may have missed messages: it was unwell for its silence, or it
	// stored nothing.
	Outages outages `json:",omitempty"`

	// newest is the stream's value.
	newest sitehealth.Health
}

func (r *siteReports) isBehind() bool { return r.newest.BacklogSeconds > 0 }

// troubleIn says what keeps a site from being well, or returns "". The words stay the same while a backlog changes,
// because each change of an alarm is stored.
func troubleIn(h sitehealth.Health) string {
	behind := ""
	if h.IsFarBehind() {
		behind = "its messages are over " + span.Interval(sitehealth.LateFrom.Milliseconds()) + " behind"
	}
	return joinClauses(inWords(h.Failures), behind)
}

// joinClauses joins the clauses that are not empty.
func joinClauses(clauses ...string) string {
	return strings.Join(slices.DeleteFunc(clauses, func(clause string) bool { return clause == "" }), ", and ")
}

// healthIn returns the health in a message, and whether the message has one.
func healthIn(key string, value []byte) (h sitehealth.Health, isHealth bool) {
	if !strings.HasSuffix(key, sitehealth.HealthSuffix) {
		return h, false
	}
	return sitehealth.Parse(value)
}

// noteHealth takes a message, before the stream does.
func (t *table) noteHealth(s *stream, value []byte, seen int64) {
	h, isHealth := healthIn(s.Key, value)
	if isHealth != (s.Site != nil) {
		t.reshape()
	}
	if !isHealth {
		s.Site = nil
		return
	}
	s.Site = cmp.Or(s.Site, &siteReports{})
	t.catalog.noteSite(s)
	s.Site.noteOutage(outage{From: s.Seen, To: seen})
	s.Site.noteBacklog(h, seen)
	if h.BacklogSeconds > 0 && !s.Site.isBehind() {
		t.takeBackLags(s)
	}
	switch {
	case troubleIn(h) == "":
		s.Site.FailingSince = 0
	case s.Site.FailingSince == 0 && s.Seen == 0:
		s.Site.FailingSince = seen
	case s.Site.FailingSince == 0: // A failure that follows an absence continues that trouble.
		s.Site.FailingSince = min(seen, s.Seen+sitehealth.Every.Milliseconds())
	}
	if was := s.Site.newest; !slices.Equal(h.Dead, was.Dead) || !slices.Equal(h.DeadTopics, was.DeadTopics) {
		t.reshape() // The site's names for its dead devices are their names here.
	}
	s.Site.newest = h
}

// noteBacklog takes a health, before newest does.
func (r *siteReports) noteBacklog(h sitehealth.Health, seen int64) {
	waitsSince := seen - min(max(h.BacklogSeconds, 0), seen/second)*second
	switch last := len(r.Backlogs) - 1; {
	case r.isBehind() && last >= 0:
		r.Backlogs[last].From = min(r.Backlogs[last].From, waitsSince)
		r.Backlogs[last].To = seen
	case h.BacklogSeconds > 0:
		r.Backlogs = append(r.Backlogs, outage{From: waitsSince, To: seen})
		r.Backlogs = slices.Delete(r.Backlogs, 0, max(0, len(r.Backlogs)-maxAbsences))
	}
}

// loadHealth completes a stream from a checkpoint. Release 0.11 has stored a health like any other reading.
func (s *stream) loadHealth() {
	h, isHealth := healthIn(s.Key, s.Value)
	if !isHealth {
		s.Site = nil
		return
	}
	s.Site = cmp.Or(s.Site, &siteReports{})
	s.Site.newest = h
	if troubleIn(h) != "" {
		s.Site.FailingSince = cmp.Or(s.Site.FailingSince, s.Seen)
	}
}

// siteOf returns the health of the site whose health or state a key is, or nil. A site may write all topics below its
// own, so a health below another site makes no site.
func (t *table) siteOf(key string) *stream {
	topic, isOfSite := strings.CutSuffix(key, sitehealth.HealthSuffix)
	if !isOfSite {
		topic, isOfSite = strings.CutSuffix(key, sitehealth.StateSuffix)
	}
	if !isOfSite {
		return nil
	}
	for above, _ := cutLeaf(topic); above != ""; above, _ = cutLeaf(above) {
		if t.healthAt(above) != nil {
			return nil
		}
	}
	return t.healthAt(topic)
}

// healthAt returns the stream with the health for a site-topic, or nil.
func (t *table) healthAt(topic string) *stream {
	if s := t.find(topic + sitehealth.HealthSuffix); s != nil && s.Site != nil {
		return s
	}
	return nil
}

// siteTopicOf returns the topic below which a site's messages arrive.
func siteTopicOf(health *stream) string {
	return strings.TrimSuffix(health.Key, sitehealth.HealthSuffix)
}

// stateOf returns the stream that says whether a site is online, or nil. health may be nil.
func (t *table) stateOf(health *stream) *stream {
	if health == nil {
		return nil
	}
	return t.presenceOf(siteTopicOf(health) + sitehealth.StateSuffix)
}

// siteName returns the last level of the site-topic. Rights protect that level, and would not protect a payload.
func siteName(health *stream) string {
	_, name := cutLeaf(siteTopicOf(health))
	return name
}

// weighSite is weighEvidence for a site. Only an outage of this node excuses the site.
func (t *table) weighSite(g *group) {
	health := g.health
	excused := t.outagesOfNode(g)
	g.evidence = []string{"a site is unwell after " + span.Interval(maxFlap) + " offline, silent, failing or behind"}
	since := health.Seen
	why := "the site is silent"
	if s := g.presence; s != nil && s.Role == offline && health.Seen <= s.Seen+willSlack {
		g.saysOffline = true
		since = min(s.Seen, health.Seen+maxFlap)
		why = "the site is offline"
		g.lateFrom(s.Seen, why)
	}
	if failures := troubleIn(health.Site.newest); failures != "" {
		isUnheard := g.saysOffline || t.hasReached(g, excused.deadline(health.Seen, maxFlap))
		if isUnheard {
			why += "; it has last reported that " + failures
		} else {
			why = "the site reports that " + failures
		}
		since = min(since, health.Site.FailingSince)
		g.lateAt = since
		g.whyLate = why
	}
	g.deadFrom(excused.deadline(since, maxFlap), why)
	if t.hasDeadWithoutRow(health.stream) {
		why = "the site reports dead devices that have no row of their own"
		g.lateAt = min(g.lateAt, health.Seen)
		g.whyLate = joinClauses(g.whyLate, why)
		why = g.whyLate
		g.deadline = min(g.deadline, health.Seen)
		g.whyDead = why
	}
	g.silentAt = g.deadline
	g.whySilent = why
	g.offlineDead = g.saysOffline && t.hasReached(g, g.deadline)
}

// isWatchedAsSite reports whether weighSite decides about a device. The owner's own interval would overrule it.
func (g *group) isWatchedAsSite() bool { return g.Site && g.Choices.ExpectMs == 0 }

// isWellSince reports whether a site has said that it has no trouble, after its mark was set. A site goes on sending
// while it fails, so not every message ends its alarm.
func (g *group) isWellSince(was mark) bool {
	isNews := g.health.hasReportedSince(g.Topic, was.Reported, was.Device.LastSeen)
	return isNews && troubleIn(g.health.Site.newest) == ""
}

// isUnheardSite reports whether the values of a site are old. A site that fails still tells the truth.
func (g *group) isUnheardSite(now int64) bool { return g.saysOffline || now-g.health.Seen >= maxFlap }

// inWords says what some codes mean. Any client may have written them, so of an unknown code only a few letters stay.
func inWords(codes []finding.Code) string {
	var all []string
	for _, code := range codes {
		all = appendNew(all, cmp.Or(code.Words(), "it has the problem "+plainCode(code)))
	}
	return strings.Join(all, ", and ")
}

func plainCode(code finding.Code) string {
	return strings.Map(func(r rune) rune {
		if r >= 'a' && r <= 'z' {
			return r
		}
		return '_'
	}, string(code[:min(len(code), maxCodeBytes)]))
}

// problemsIn says all that a health reports as wrong, or returns "".
func problemsIn(h sitehealth.Health) string {
	var behind, dead string
	if h.BacklogSeconds > 0 {
		behind = "it is " + span.AtLeast(min(h.BacklogSeconds, maxAhead/second)*second) + " behind"
	}
	switch {
	case len(h.Dead) == 0:
	case h.DeadDevices > 1:
		dead = fmt.Sprintf("%s and %d more are dead", h.Dead[0], h.DeadDevices-1)
	default:
		dead = h.Dead[0] + " is dead"
	}
	return joinClauses(behind, inWords(slices.Concat(h.Failures, h.Warnings)), dead)
}

// siteCandidates returns the values of a site's health. The first three are its main values.
func (g *group) siteCandidates() (all []candidate) {
	h := g.health.Site.newest
	add := func(field, name, text, unit string, rank tier) {
		v := Value{Key: g.health.Key, Field: field, Name: name, Text: text, Shown: text, Unit: unit}
		chosen := slices.Index(g.Choices.Main, choices.Value{Key: v.Key, Field: v.Field})
		all = append(all, candidate{Value: v, tier: rank, kind: len(kinds), chosen: chosen})
	}
	problems := problemsIn(h)
	// "none" and "0" would speak well of a site that is not heard.
	if !g.Old || problems != "" {
		add("problems", "problems", cmp.Or(problems, "none"), "", tierAnnounced)
	}
	if !g.Old || h.DeadDevices > 0 {
		add("dead_devices", "dead devices", strconv.Itoa(h.DeadDevices), "", tierAnnounced)
	}
	if h.DiskFreePercent >= 0 {
		add("disk_free_percent", "free disk", strconv.FormatInt(h.DiskFreePercent, 10), "%", tierAnnounced)
	}
	if len(h.Dead) > 0 {
		add("dead", "names of dead devices", strings.Join(h.Dead, ", "), "", tierMinor)
	}
	add("backlog_seconds", "backlog", strconv.FormatInt(h.BacklogSeconds, 10), "s", tierMinor)
	add("edged", "release", h.Release, "", tierMinor)
	return all
}
