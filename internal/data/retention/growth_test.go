package retention

import (
	"testing"
	"time"

	"edged/record"
)

func TestGrowth_followsTheLastHour(t *testing.T) {
	g := growth{of: map[record.GroupID]samplePair{}}
	var now sample
	grow := func(d time.Duration, perSecond int64) int64 {
		for end := now.at + d; now.at < end; now = (sample{now.at + time.Second, now.value + perSecond}) {
			g.note(7, now)
		}
		return g.perDay(7, now) / 86400
	}
	if got := grow(30*time.Second, 1000); got != 0 {
		t.Errorf("too early to tell, but %d bytes a second", got)
	}
	for _, rate := range []int64{1000, 50, 0, -10} {
		if got, want := grow(61*time.Minute, rate), max(rate, 0); got < want-1 || got > want {
			t.Errorf("%d bytes a second, want %d", got, want)
		}
	}
}
