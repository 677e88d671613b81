package devices

import (
	"maps"
	"slices"

	"edged/record"
)

// This file spares a round the work whose result is known. The rules are elsewhere, and table.judge applies them to
// all devices in every round. rejudge has the same result:
//
//   - The devices are formed again only if something has changed that groups reads, or that all verdicts depend on.
//   - A device is weighed again only if one of its inputs has changed, or if it is due.

// roster holds the devices of a table from round to round, with what they were formed from.
type roster struct {
	groups map[string]*group
	ids    []string // each id whose choices belong to one of the devices
	// judgedAt is the time of the last round. The verdicts say nothing about an earlier time.
	judgedAt int64

	index   *index
	shapes  map[*table]int64 // of the table and its siblings
	marked  map[string][]record.Offset
	first   int64 // of the log's timeline
	outages map[*timeline]outages
	// passers says for each stream of a radio receiver whether its sender has passed by.
	passers map[*placement]bool
	// forgettable has the streams of the devices that have been forgotten.
	forgettable []forgettable
	// movable has the devices that a message or a mark may give another home.
	movable []movable
}

// movable is a device with a stream outside its home.
type movable struct {
	*bundle
	id   string
	home *table
}

// forgettable is a stream that a message may bring back.
type forgettable struct {
	*stream
	ends      []record.Offset
	wasHidden bool
}

// reshape notes a change that may concern any device, such as a new stream.
func (t *table) reshape() { t.shape++ }

// currentRoster returns the devices that groups would return. Their verdicts may be out of date.
func (t *table) currentRoster(m marks) *roster {
	t.followCatalog()
	if t.roster == nil || !t.roster.holds(t, m) {
		t.roster = nil // The old devices need no memory beside the new devices.
		t.roster = t.newRoster(m)
	}
	return t.roster
}

func (t *table) newRoster(m marks) *roster {
	all := t.bundlesByID(m)
	byID := t.atHome(all, m)
	r := &roster{
		groups: t.groupsOf(byID, m), index: t.catalog.index(), shapes: t.shapes(), first: t.Timeline.First,
		marked: map[string][]record.Offset{}, outages: map[*timeline]outages{}, passers: map[*placement]bool{},
	}
	for _, g := range r.groups {
		r.ids = append(r.ids, g.ids()...)
	}
	for id, k := range m {
		r.marked[id] = k.Forgotten
	}
	for _, l := range t.timelines() {
		r.outages[l] = slices.Clone(l.Outages)
	}
	for _, s := range t.newestStreams() {
		if isRadio(s.Key) {
			r.passers[s] = s.log.passedBy(s.stream)
		}
	}
	for id, b := range all {
		home := t.homeOf(id, b, m)
		if slices.ContainsFunc(b.members, func(mb *placement) bool { return mb.log != home }) {
			r.movable = append(r.movable, movable{b, id, home})
		}
	}
	for id, b := range byID {
		for _, mb := range b.members {
			ends := t.endsFor(mb, m[id])
			if mb.Forgotten || ends != nil {
				r.forgettable = append(r.forgettable, forgettable{mb.stream, ends, mb.isHidden(ends)})
			}
		}
	}
	return r
}

// holds reports whether all is unchanged that the roster was formed from.
func (r *roster) holds(t *table, m marks) bool {
	if r.index != t.catalog.index() || r.first != t.Timeline.First || !maps.Equal(r.shapes, t.shapes()) {
		return false
	}
	forgetsTheSame := func(ends []record.Offset, k mark) bool { return slices.Equal(ends, k.Forgotten) }
	if !maps.EqualFunc(r.marked, m, forgetsTheSame) {
		return false
	}
	for _, l := range t.timelines() {
		if !slices.Equal(r.outages[l], l.Outages) {
			return false
		}
	}
	for s, hadPassed := range r.passers {
		if s.log.passedBy(s.stream) != hadPassed {
			return false
		}
	}
	if slices.ContainsFunc(r.movable, func(d movable) bool { return t.homeOf(d.id, d.bundle, m) != d.home }) {
		return false
	}
	return !slices.ContainsFunc(r.forgettable, func(f forgettable) bool { return f.isHidden(f.ends) != f.wasHidden })
}

func (t *table) shapes() map[*table]int64 {
	shapes := map[*table]int64{t: t.shape}
	for _, other := range t.siblings {
		shapes[other] = other.shape
	}
	return shapes
}

func (t *table) timelines() []*timeline {
	return slices.AppendSeq([]*timeline{&t.Timeline}, maps.Values(t.Families))
}

// inputs says for how long a verdict holds.
type inputs struct {
	// due is the first time at which weigh may have another result without a message. It is 0 if that is any time.
	due int64
	// read has the device's streams, each availability topic that may count for the device, and its site's health.
	read []*stream
	// awaited has the timelines whose next message may move a deadline.
	awaited []*timeline
	// progressThen is the progress at the time of the verdict.
	progressThen int64
}

// progress returns a number that grows with each message that concerns a verdict.
func (in *inputs) progress() (sum int64) {
	for _, s := range in.read {
		sum += s.messages
	}
	for _, l := range in.awaited {
		sum += l.Newest
	}
	return sum
}

// hasReached reports whether a time has come. Otherwise the device is due at that time. weigh reads the time only
// through hasReached, or else makes the device due at once.
func (t *table) hasReached(g *group, at int64) bool {
	if t.completeAt >= at {
		return true
	}
	g.due = min(g.due, at)
	return false
}

// rejudge returns what judge returns. The next call changes the devices.
func (t *table) rejudge(m marks) map[string]*group {
	r := t.currentRoster(m)
	wentBack := t.completeAt < r.judgedAt
	r.judgedAt = t.completeAt
	for _, g := range r.groups {
		if wentBack || t.completeAt >= g.due || g.progress() != g.progressThen {
			t.reweigh(g)
		}
	}
	return t.concludeAll(maps.Clone(r.groups), m)
}

// reweigh brings a device up to date with its streams. What groupsOf has derived from other devices stays.
func (t *table) reweigh(g *group) {
	was := *g
	*g = *t.newGroup(was.ID, was.announced)
	for _, m := range was.members {
		g.add(m)
	}
	g.Name = was.Name
	g.Room = was.Room
	g.AtSite = was.AtSite
	g.Choices = was.Choices
	g.FormerIDs = was.FormerIDs
	g.PartIDs = was.PartIDs
	g.namesakes = was.namesakes
	t.connect(g)
	t.weigh(g)
	g.read = slices.Concat(g.streams, g.gateways, t.announcedPresences(g.entities...))
	if health := t.siteAbove(g); health != nil {
		g.read = append(g.read, health)
	}
	g.progressThen = g.progress()
}
