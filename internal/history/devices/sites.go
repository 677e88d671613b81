package devices

import (
	"cmp"
	"slices"
	"strconv"
	"strings"

	"edged/internal/base/finding"
	"edged/internal/base/sitehealth"
	"edged/internal/base/span"
	"edged/internal/history/choices"
)

// Another edged whose bridge has the option site-topic is a site. Its state makes the site the gateway of the topics
// below site-topic, and its health comes every few minutes; see package sitehealth. The two topics form one device.
//
// A site never sleeps, and says itself how it is. So it needs no first day, has no habits, and joins no alarm for a
// silence.
//
// For example, shop7 loses its link at 12:00, and is unwell from 12:10. At 18:00 it is back, and its health says that
// its oldest message has waited for 6 hours. Its freezer's readings arrive with their old times until 19:00, when the
// health says that the backlog is gone. For the freezer, the outage has lasted from 12:00 to 19:00.

const (
	// maxSites bounds the sites in the alarm of a log topic, and in a list. Other devices have their own room.
	maxSites = 500
	// maxCodeBytes bounds a code that this release does not know.
	maxCodeBytes = 40
)

// siteReports is what the health messages of a stream have said.
type siteReports struct {
	// FailingSince is since when the site has had trouble without a pause, or 0 if its last health has no failure.
	FailingSince int64 `json:",omitempty"`
	// Backlogs are the newest times whose messages have arrived late. The last one goes on while the site is behind.
	Backlogs outages `json:",omitempty"`

	// newest is the stream's value.
	newest sitehealth.Health
}

func (r *siteReports) isBehind() bool { return r.newest.BacklogSeconds > 0 }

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
	s.Site.noteBacklog(h, seen)
	switch {
	case len(h.Failures) == 0:
		s.Site.FailingSince = 0
	case s.Site.FailingSince == 0 && s.Seen == 0:
		s.Site.FailingSince = seen
	case s.Site.FailingSince == 0: // A failure that follows an absence continues that trouble.
		s.Site.FailingSince = min(seen, s.Seen+sitehealth.Every.Milliseconds())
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
	if len(h.Failures) > 0 {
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

// siteName returns the last level of the site-topic. Rights protect that level, and would not protect a payload.
func siteName(health *stream) string {
	_, name := cutLeaf(strings.TrimSuffix(health.Key, sitehealth.HealthSuffix))
	return name
}

// sitesAbove returns the health of each gateway of a device that is a site.
func (t *table) sitesAbove(g *group) (sites []*stream) {
	for _, gateway := range g.gateways {
		if health := t.siteOf(gateway.Key); health != nil {
			sites = append(sites, health)
		}
	}
	return sites
}

// backlogsOf returns the times of which a device's site has sent the messages late, or has yet to send them.
func (t *table) backlogsOf(g *group) (all outages) {
	for _, health := range t.sitesAbove(g) {
		all = append(all, health.Site.Backlogs...)
		if health.Site.isBehind() {
			all = append(all, outage{From: health.Seen, To: max(t.completeAt, health.Seen)})
			g.due = 0 // The outage grows.
		}
	}
	return all
}

// weighSite is weighEvidence for a site. Only an outage of this node excuses the site.
func (t *table) weighSite(g *group) {
	health := g.health
	excused := t.outagesOfNode(g)
	g.evidence = []string{"a site is unwell after " + span.Interval(maxFlap) + " offline, silent or failing"}
	since := health.Seen
	why := "the site is silent"
	if s := g.presence; s != nil && s.Role == offline && health.Seen <= s.Seen+willSlack {
		g.saysOffline = true
		since = min(s.Seen, health.Seen+maxFlap)
		why = "the site is offline"
		g.lateFrom(s.Seen, why)
	}
	if failures := inWords(health.Site.newest.Failures); failures != "" {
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
	g.silentAt = g.deadline
	g.whySilent = why
	g.offlineDead = g.saysOffline && t.hasReached(g, g.deadline)
}

// isWatchedAsSite reports whether weighSite decides about a device. The owner's own interval would overrule it.
func (g *group) isWatchedAsSite() bool { return g.Site && g.Choices.ExpectMs == 0 }

// isWellSince reports whether a site has said that it has no failure, after its mark was set. A site goes on sending
// while it fails, so not every message ends its alarm.
func (g *group) isWellSince(was mark) bool {
	isNews := g.health.hasReportedSince(g.Topic, was.Reported, was.Device.LastSeen)
	return isNews && len(g.health.Site.newest.Failures) == 0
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

// siteCandidates returns the values of a site's health. The first three are its main values.
func (g *group) siteCandidates() (all []candidate) {
	h := g.health.Site.newest
	add := func(field, name, text, unit string, rank tier) {
		v := Value{Key: g.health.Key, Field: field, Name: name, Text: text, Shown: text, Unit: unit}
		chosen := slices.Index(g.Choices.Main, choices.Value{Key: v.Key, Field: v.Field})
		all = append(all, candidate{Value: v, tier: rank, kind: len(kinds), chosen: chosen})
	}
	problems := inWords(slices.Concat(h.Failures, h.Warnings))
	add("problems", "problems", cmp.Or(problems, "none"), "", tierAnnounced)
	add("dead_devices", "dead devices", strconv.Itoa(h.DeadDevices), "", tierAnnounced)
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
