package devices

import (
	"testing"

	"edged/node/metadata/choices"
)

func TestWill_outranksAGuessedOutage(t *testing.T) {
	s := newSite().send("freezer/status=online")
	for range 40 {
		s.now += 2 * second
		s.send("freezer/temperature=-18")
	}
	s.send("freezer/status=offline")
	s.now += 195 * second
	s.send("home/hall/temperature=21")
	for range 2 {
		if d := s.device("freezer"); !d.Late || !d.Old || d.Why != whyOffline("freezer/status")+"; "+firstAbsenceRule {
			t.Errorf("the freezer is %+v", d)
		}
		s.now += 4 * minute
	}
}

func TestWill_raisesItsAlarmUnlessTheWholeNetworkWasSilent(t *testing.T) {
	afterSilence := func(devices ...string) *site {
		s := newSite()
		allSay := func(word string) {
			for _, name := range devices {
				s.send(name + "/status=" + word)
			}
		}
		allSay("online")
		s.run(2 * day)
		s.now += minute
		allSay("offline")
		s.now += 2 * hour
		return s.run(minute)
	}
	expectStates(t, map[string]story{
		"one will":            {afterSilence("a"), "a"},
		"three wills":         {afterSilence("a", "b", "c"), "a? b? c?"},
		"two of three return": {afterSilence("a", "b", "c").send("a/status=online", "b/status=online"), "c?"},
		"none returns":        {afterSilence("a", "b", "c").run(reconnectTime), "a b c"},
	})
}

func TestDevice_isOfflineWithoutAnAlarmWhateverTheOwnerHasChosen(t *testing.T) {
	muted := choices.Device{NeverAlarm: true}
	withWill := func() *site { return newSite().send("a/t=1").dies("a/status") }
	for name, s := range map[string]*site{
		"muted":             withWill().choose(muted),
		"muted, restarted":  withWill().choose(muted).restarted(t).down(minute),
		"muted and silent":  old().run(hour).choose(muted),
		"hidden":            withWill().choose(choices.Device{Hidden: true}),
		"expected but rare": withWill().choose(choices.Device{ExpectMs: week}),
	} {
		d := s.listed(readsAll, "a")
		isOld := d.Old || d.Values[0].Old
		if !d.Offline || !isOld || d.Why == "" || d.Dead || d.Late {
			t.Errorf("%s: the device is %+v", name, d)
		}
	}
	justDied := newSite().send("a/t=1", "a/status=offline").run(maxFlap)
	if d := justDied.choose(muted).device("a"); d.Old || d.Watched {
		t.Errorf("the state of a muted device is not unwatched: %+v", d)
	}
	if d := withWill().choose(muted).send("a/status=online").device("a"); d.Offline || d.Why != "" {
		t.Errorf("a device that has returned is %+v", d)
	}
	if d := sleeper(5).run(30 * minute).choose(muted).device("soil"); d.Offline {
		t.Errorf("a sensor in its usual sleep is %+v", d)
	}
}
