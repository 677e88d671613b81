package board

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

// fakeClock has a wall clock that the test sets, and the age of the process.
type fakeClock struct {
	t      *testing.T
	now    time.Time
	age    time.Duration
	synced bool
	*Clock
}

func newFakeClock(t *testing.T, now time.Time, synced bool, dir string) *fakeClock {
	f := &fakeClock{t: t, now: now, synced: synced}
	f.Clock = NewClock(func() time.Time { return f.now }, func() (bool, string) { return f.synced, "the test says so" }, false,
		time.Date(2026, 6, 1, 0, 0, 0, 0, time.UTC), dir)
	return f
}

// after lets time pass, steps the clock and looks. want has parts of what Look returns.
func (f *fakeClock) after(pass, step time.Duration, want ...string) {
	f.t.Helper()
	f.age += pass
	f.now = f.now.Add(pass + step)
	messages := f.Look(f.age)
	if len(messages) != len(want) {
		f.t.Fatalf("after %v: %q, want %d", f.age, messages, len(want))
	}
	for i := range want {
		if !strings.Contains(messages[i], want[i]) {
			f.t.Errorf("after %v: %q, want %q", f.age, messages[i], want[i])
		}
	}
}

func (f *fakeClock) may(want bool) {
	f.t.Helper()
	if got := f.MayDelete(); got != want {
		f.t.Errorf("after %v, the clock at %v: may delete %v", f.age, f.now, got)
	}
}

var aDay = time.Date(2026, 12, 1, 12, 0, 0, 0, time.UTC)

// A board without a battery boots in 1970, gets the time after a minute, and loses the network.
func TestClock_bootIn1970(t *testing.T) {
	f := newFakeClock(t, time.Unix(100, 0), false, "")
	f.may(false) // before the first look
	f.after(time.Second, 0, "not trusted: it says 1970-01-01, and it has been 2026-06-01")
	f.synced = true // the kernel cannot know better
	f.after(5*time.Second, 0)
	f.may(false)
	f.Stamped(f.now)
	f.after(time.Minute, aDay.Sub(f.now), "stepped forwards by", "trusted: the test says so; before that 1 batch of")
	f.may(false) // all records look old for a moment, and this time may be wrong
	f.after(stepGrace-time.Second, 0)
	f.may(false)
	f.after(time.Second, 0)
	f.may(true)
	f.synced = false
	f.after(time.Hour, 0, "not trusted")
	f.may(false)
}

// Ten years forwards and back again: nothing may be deleted meanwhile, nor in the hour after.
func TestClock_jumpsForwardsAndBack(t *testing.T) {
	f := newFakeClock(t, aDay, true, "")
	f.after(time.Second, 0, "trusted")
	f.may(true)
	decade := 10 * 365 * 24 * time.Hour
	f.after(5*time.Second, decade, "stepped forwards by 87600h0m0s")
	f.may(false)
	f.after(time.Minute, -decade, "stepped back by 87600h0m0s, it says 2026-12-01")
	f.may(false)
	f.after(59*time.Minute, 0)
	f.may(false)
	f.after(time.Minute, 0)
	f.may(true)
	f.after(5*time.Second, -time.Minute+time.Millisecond, "stepped back by 59.999s") // small: reported, but no reason to wait
	f.may(true)
	for range 100 { // slewed by half a millisecond a second
		f.after(5*time.Second, 2500*time.Microsecond)
	}
	f.may(true)
	if _, text := f.Status(); text != "trusted: the test says so" {
		t.Error(text)
	}
}

// A clock that shows an earlier time than the last trusted one of the run before is wrong.
func TestClock_theLastRunIsTheFloor(t *testing.T) {
	dir := t.TempDir()
	path := filepath.Join(dir, clockFile.Name)
	f := newFakeClock(t, aDay, true, dir)
	if err := f.Save(true); err != nil || fileExists(path) {
		t.Errorf("a clock that is not trusted yet was saved: %v", err)
	}
	f.after(time.Second, 0, "trusted")
	f.after(clockSaveInterval, 0)
	if err := f.Save(false); err != nil {
		t.Fatal(err)
	}
	f = newFakeClock(t, aDay.Add(-24*time.Hour), true, dir)
	f.after(time.Second, 0, "not trusted: it says 2026-11-30, and it has been 2026-12-01")
	f.TrustAlways(true) // the saved time was the wrong one
	f.after(time.Minute, 0, "trusted: clock-trust says so")
	f.TrustAlways(false)
	f.after(time.Minute, 0, "not trusted")
	f.after(time.Minute, 25*time.Hour, "stepped", "trusted")
	if err := os.WriteFile(path, []byte("garbage"), 0o600); err != nil {
		t.Fatal(err)
	}
	f = newFakeClock(t, aDay, true, dir)
	f.after(time.Second, 0, "trusted")
}

func TestClock_alwaysTrusted(t *testing.T) {
	f := newFakeClock(t, aDay, false, "")
	f.always = true
	f.after(time.Second, 0, "trusted: clock-trust says so")
	f.may(true)
	f.after(time.Second, -365*24*time.Hour, "stepped back", "not trusted: it says 2025-12-01") // not a time that is impossible
	f.may(false)
}

// On a node that lacks CPU, the question whether the clock is synchronised can take seconds.
func TestClock_aSlowLookIsNoStep(t *testing.T) {
	f := newFakeClock(t, aDay, true, "")
	f.after(0, 0, "the clock is trusted")
	f.Clock.synced = func() (bool, string) {
		f.age += 3 * time.Second
		f.now = f.now.Add(3 * time.Second)
		return true, "the test says so"
	}
	f.after(5*time.Second, 0)
	f.after(5*time.Second, 0)
}
