package devices

import (
	"strings"
	"testing"
)

func TestWill_makesADeviceWatchedOnlyOnceAnAbsenceWouldRaiseTheAlarm(t *testing.T) {
	const up, down = "a/status=online", "a/status=offline"
	for name, c := range map[string]struct {
		*site
		isWatched bool
	}{
		"in its first hour":   {newSite().send(up).run(hour), false},
		"after its first day": {newSite().send(up).run(day), true},
		"after a reconnect":   {newSite().send(up).run(hour).send(down).run(minute).send(up).run(hour), true},
	} {
		if d := c.listed(readsAll, "a"); d.Watched != c.isWatched {
			t.Errorf("%s: %+v", name, d)
		}
		d := c.send(down).run(12*minute).listed(readsAll, "a")
		if d.Dead != c.isWatched || strings.HasSuffix(d.Why, firstAbsenceRule) == c.isWatched {
			t.Errorf("%s, and then offline: %+v", name, d)
		}
	}
}

func TestWill_countsWhenTheFirstDayEndsWithoutAMessage(t *testing.T) {
	s := newSite().send("a/status=online").run(hour)
	if s.listed(readsAll, "a").Watched {
		t.Error("the device is watched in its first hour")
	}
	s.now += day
	if !s.listed(readsAll, "a").Watched {
		t.Error("the device is not watched on its second day")
	}
}
