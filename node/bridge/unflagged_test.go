package bridge

import (
	"math"
	"slices"
	"strings"
	"testing"
	"time"

	"edged/transport/mqtt"
)

// newPlainWorld has a two-way bridge whose remote broker clears the retain flag. The site has set plant/mode to day.
func newPlainWorld(t *testing.T) *world {
	w := newWorld(t, 1, func(s *Spec) { s.In, s.Protocol = s.Out, mqtt.V3 })
	w.echoes = true
	w.boot()
	w.set("plant/mode", "day")
	w.run(time.Minute)
	return w
}

// changeUnflagged changes a value at the remote broker, which passes the change on without its retain flag.
func (w *world) changeUnflagged(topic, payload string) {
	w.setRemote(topic, payload)
	w.deliver(mqtt.Packet{Topic: topic, Payload: []byte(payload)})
}

func (w *world) wantOverruled(times int) {
	w.t.Helper()
	isOther := func(e string) bool { return !strings.Contains(e, "this site's value wins") }
	if got := len(slices.DeleteFunc(slices.Clone(w.events), isOther)); got != times {
		w.t.Errorf("%d events say that the site's value wins, want %d: %q", got, times, w.events)
	}
}

func TestUnflagged_aChangeOutlastsTheNextConnection(t *testing.T) {
	night := func(w *world) { w.changeUnflagged("site/mode", "night") }
	for name, story := range map[string]func(*world){
		"live":   night,
		"queued": func(w *world) { w.outage(func() { night(w) }) },
		"before a power cut": func(w *world) {
			night(w)
			w.run(time.Second)
			w.boot()
		},
		"among many readings": func(w *world) {
			night(w)
			for _, n := range numbers(0, maxUnflagged+1) {
				w.deliver(mqtt.Packet{Topic: "site/reading" + n, Payload: []byte(n)})
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			w := newPlainWorld(t)
			story(w)
			w.run(time.Minute)
			w.outage(func() {})
			w.wantValue("mode", "night")
			w.wantOverruled(0)
		})
	}
}

func TestUnflagged_aRemoteBrokerThatLosesPowerDisarmsNothing(t *testing.T) {
	for _, isStoredLate := range []bool{false, true} {
		w := newPlainWorld(t)
		w.changeUnflagged("site/mode", "disarmed")
		w.diskFull = isStoredLate
		w.run(time.Second)
		w.set("plant/mode", "armed")
		w.run(time.Second)
		w.diskFull = false
		w.run(time.Minute)
		w.outage(func() { w.setRemote("site/mode", "disarmed") })
		w.wantValue("mode", "armed")
		w.wantOverruled(1)
	}
}

func TestUnflagged_aPlainMessageReplacesNoValue(t *testing.T) {
	w := newPlainWorld(t)
	w.deliver(mqtt.Packet{Topic: "site/mode", Payload: []byte("plain")})
	w.run(time.Minute)
	w.outage(func() {})
	w.wantValue("mode", "day")
}

func TestUnflagged_aDeletionIsNotUndone(t *testing.T) {
	w := newPlainWorld(t)
	w.values = nil
	w.deliver(mqtt.Packet{Topic: "site/mode"})
	w.run(time.Minute)
	w.outage(func() {})
	if len(w.values) > 0 {
		t.Errorf("the remote broker has %q again", w.values[0].Payload)
	}
}

func TestUnflagged_notesFitTheCheckpoint(t *testing.T) {
	full := func(n int) []uint64 { return slices.Repeat([]uint64{1 << 63}, n) }
	s := state{Unflagged: full(maxUnflagged), Retained: full(maxRemembered), Skipped: full(maxSkipped)}
	s.FirstLogs = slices.Repeat(firstLogs{math.MaxUint32}, maxFirstLogs)
	if kept := takeOver(s.checkpoint(), Spec{}, "", 0).Unflagged; len(kept) < leastUnflagged {
		t.Errorf("a checkpoint keeps %d notes", len(kept))
	}
}

func TestInbox_anEventSaysWhenTheSiteOverrulesTheRemoteBroker(t *testing.T) {
	w := newWorld(t, 1, both)
	w.boot()
	w.set("plant/mode", "day")
	w.run(time.Minute)
	w.outage(func() {})
	w.outage(func() { w.set("plant/mode", "dusk") })
	w.outage(func() { w.changeRemote("site/mode", "dawn") })
	w.set("plant/mode", "day")
	w.run(time.Minute)
	w.wantOverruled(0)

	w.outage(func() { w.setRemote("site/mode", "night") })
	w.wantValue("mode", "day")
	w.wantOverruled(1)
	w.wantEvent(`"site/mode"`)

	w.outage(func() {
		w.changeRemote("site/mode", "night")
		w.set("plant/mode", "noon")
	})
	w.wantValue("mode", "noon")
	w.wantOverruled(2)
}

func TestValues_anEventSaysWhenTheSiteUndoesADeletion(t *testing.T) {
	w := newWorld(t, 1, both)
	w.set("plant/mode", "day")
	w.boot()
	w.run(time.Minute)
	w.outage(func() { w.set("plant/new", "first") })
	w.wantOverruled(0)

	w.outage(func() { w.values = w.values[1:] })
	w.wantValue("mode", "day")
	w.wantOverruled(1)
	w.wantEvent(`no value for "site/mode"`)
}
