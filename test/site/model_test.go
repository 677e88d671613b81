//go:build linux

package site

import (
	"fmt"
	"maps"
	"slices"
	"testing"
)

// This file is the model of a site. It is pure.

// kind is a kind of state. The facts of a kind share their fate in an act.
type kind string

const (
	topic    kind = "topic"                         // The value has the settings.
	record   kind = "record"                        // The record stays until its topic is deleted.
	trimmed  kind = "record of a trimmed topic"     // The record stays until the next trim.
	expiring kind = "record with a short retention" // The record may go at any time.
	key      kind = "compacted key"
	pending  kind = "record of an open transaction"
	offset   kind = "group offset"
	retained kind = "retained value"
	session  kind = "session"
	queued   kind = "message for a session"
	bridged  kind = "message for the bridge"
	upstream kind = "record for upstream"
	chart    kind = "chart"
	device   kind = "device"
	access   kind = "access"
	pairing  kind = "pairing"
	leader   kind = "chosen leader"
	nightly  kind = "nightly backup"
)

// fact names one thing that a user can see.
type fact struct {
	kind kind
	name string
}

// These are the values of records and messages. Other facts have values of their own, or are absent.
const (
	absent   = ""
	once     = "there once"
	repeated = "repeated"
	// waiting is a message that its reader is yet to get. It looks absent.
	waiting = "waiting"
)

// view is all that a user sees at one time. It leaves out what is absent.
type view map[fact]string

// values lists what a fact may be.
type values []string

func anyOf(lists ...values) values {
	return slices.Compact(slices.Sorted(slices.Values(slices.Concat(lists...))))
}

func (v values) is(value string) bool { return len(v) == 1 && v[0] == value }

func (v values) admit(seen string) bool {
	return slices.Contains(v, seen) || (seen == absent && slices.Contains(v, waiting))
}

// replace returns the values with others in the place of old.
func (v values) replace(old string, others ...string) values {
	at := slices.Index(v, old)
	if at < 0 {
		return v
	}
	return anyOf(v[:at], others, v[at+1:])
}

// expectation has the values of each fact. The methods of model replace a list, and never change it.
type expectation map[fact]values

func (e expectation) of(f fact) values {
	if v, known := e[f]; known {
		return v
	}
	return values{absent}
}

// model is what the site should be now, and what it was at the times to which an act can take it back.
type model struct {
	// now also has each fact that has gone, because an act may bring that fact back.
	now           expectation
	backup, image expectation
}

func (m *model) set(k kind, name string, allowed ...string) { m.now[fact{k, name}] = allowed }

// remove makes the facts absent that match.
func (m *model) remove(matches func(fact) bool) {
	for f := range m.now {
		if matches(f) {
			m.now[f] = values{absent}
		}
	}
}

// deliver notes that the waiting messages of a kind have reached their reader.
func (m *model) deliver(k kind) {
	for f, v := range m.now {
		if f.kind == k {
			m.now[f] = v.replace(waiting, once)
		}
	}
}

func (m *model) snapshot() expectation { return maps.Clone(m.now) }

// undergo applies what an act may lose or change.
func (m *model) undergo(l loss) {
	for f, now := range m.now {
		m.now[f] = l.fateOf(f.kind)(history{now, m.backup.of(f), m.image.of(f)})
	}
}

// differences returns a sentence for each fact that is not as expected.
func (m *model) differences(seen view) []string {
	var lines []string
	differs := func(f fact) {
		if want := m.now.of(f); !want.admit(seen[f]) {
			lines = append(lines, fmt.Sprintf("%s %s is %q, and should be one of %q", f.kind, f.name, seen[f], want))
		}
	}
	for f := range m.now {
		differs(f)
	}
	for f := range seen {
		differs(f)
	}
	slices.Sort(lines)
	return slices.Compact(lines)
}

// adopt narrows the model to a view without differences. What an act has left is then expected to stay.
func (m *model) adopt(seen view) {
	for f, v := range m.now {
		stillWaits := seen[f] == absent && slices.Contains(v, waiting)
		mayStillExpire := f.kind == expiring && seen[f] != absent
		if !stillWaits && !mayStillExpire {
			m.now[f] = values{seen[f]}
		}
	}
}

func TestModel_seesWhatIsLostReturnedOrRepeated(t *testing.T) {
	m := model{now: expectation{}}
	m.set(record, "lost", once)
	m.set(record, "doubled", once)
	m.set(key, "deleted", absent)
	m.set(queued, "waits", waiting)
	seen := view{{record, "doubled"}: repeated, {key, "deleted"}: "v1", {record, "unknown"}: once}
	if got := m.differences(seen); len(got) != 4 {
		t.Errorf("got %q, want a line for each fact but the waiting message", got)
	}
}

func TestModel_allowsALossOnlyInItsAct(t *testing.T) {
	m := model{now: expectation{}}
	m.set(leader, "plain/0", "pi1")
	m.undergo(loss{kinds: fates{leader: mayEnd}})
	kept := view{{leader, "plain/0"}: "pi1"}
	if got := slices.Concat(m.differences(kept), m.differences(view{})); len(got) != 0 {
		t.Errorf("the act may keep or end the choice, but got %q", got)
	}
	m.adopt(kept)
	if len(m.differences(view{})) == 0 {
		t.Error("the choice may still end after the act")
	}
}
