package board

import (
	"testing"
	"time"
)

func TestClock_latestTimeKnownToHavePassed(t *testing.T) {
	const never, uptime = -20000, 24 * time.Hour
	day := func(n int) time.Time { return time.Date(2030, 1, 1+n, 0, 0, 0, 0, time.UTC) } // since the build
	for name, c := range map[string]struct {
		synced                    bool
		wall, saved, issued, want int
	}{
		"trusted":                      {true, 50, 40, 60, 50},
		"never set":                    {false, never, never, 60, 1},
		"lost in a power cut":          {false, never, 900, 60, 901},
		"behind":                       {false, 100, 300, 60, 301},
		"ahead, untrusted":             {false, 9000, 40, 60, 60},
		"a certificate is post-dated":  {false, 50, never, 9000, 50},
		"ran ahead, then synchronised": {true, 50, 90, 0, 50},
		"ran ahead, then set by hand":  {false, 50, 9000, 0, 50},
	} {
		clock := NewClock(func() time.Time { return day(c.wall) }, func() (bool, string) { return c.synced, "" }, false, day(0), "")
		clock.last = day(c.saved)
		clock.Look(uptime)
		if got := clock.Passed(day(c.issued)); !got.Equal(day(c.want)) {
			t.Errorf("%s: %v, want %v", name, got, day(c.want))
		}
	}

	wall := day(50)
	clock := NewClock(func() time.Time { return wall }, func() (bool, string) { return true, "" }, false, day(0), "")
	clock.Look(uptime)
	wall = day(never)
	clock.Look(3 * uptime)
	if got := clock.Passed(time.Time{}); !got.Equal(day(52)) {
		t.Errorf("two days after it was last trusted: %v", got)
	}
}
