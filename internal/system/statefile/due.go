package statefile

import "time"

const (
	firstPause   = time.Minute
	longestPause = 6 * time.Hour
)

// IsDue reports whether state that counts time, or that saves work at the next start, should be saved again. ran is
// the running time of this process, and savedAt is that time at the last save, or 0.
//
// The pauses double from a minute up to six hours. So a machine whose runs end at the plug keeps about half of each
// run or more, however short its runs are, and a machine that runs on writes four times a day.
func IsDue(ran, savedAt time.Duration) bool {
	return ran-savedAt >= min(savedAt+firstPause, longestPause)
}
