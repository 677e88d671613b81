package board

import "time"

const (
	// hoursRemembered is the calendar time over which the running hours are averaged. It has two weekends.
	hoursRemembered = 14 * 24 * time.Hour
	// longestNight bounds a pause that counts. A longer pause, such as a month in a warehouse, says nothing about the
	// days that follow.
	longestNight = 3 * 24 * time.Hour
)

// hours says for how much of the calendar's time a machine runs. Only the times at which its clock is trusted count.
type hours struct {
	Ran, Passed time.Duration
	// Last is the time of the last note.
	Last time.Time
	// counted is the process uptime at the last note of this run.
	counted time.Duration
}

// note counts the time since the last note. age is the process uptime, and wall is zero unless the clock is trusted.
func (h *hours) note(age time.Duration, wall time.Time) {
	if wall.IsZero() {
		return
	}
	ran := age - h.counted
	var off time.Duration
	if h.counted == 0 && !h.Last.IsZero() {
		off = min(max(wall.Sub(h.Last)-ran, 0), longestNight)
	}
	h.Ran += ran
	h.Passed += ran + off
	h.Last = wall
	h.counted = max(age, 1)
	if h.Passed > hoursRemembered {
		h.Ran = time.Duration(float64(h.Ran) * float64(hoursRemembered) / float64(h.Passed))
		h.Passed = hoursRemembered
	}
}

// share returns the part of the time for which the machine runs. It is 1 until a day has been seen.
func (h *hours) share() float64 {
	if h.Passed < 24*time.Hour || h.Ran <= 0 {
		return 1
	}
	return float64(h.Ran) / float64(h.Passed)
}
