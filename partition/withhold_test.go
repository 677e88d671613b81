package partition

import (
	"testing"
	"time"

	"edged/record"
)

func TestWithhold_aFullFollowerGetsNoRecordsUntilItHasRoom(t *testing.T) {
	s, leader := threeInSync(t)
	full := (leader + 1) % 3
	s.room(full, true)
	s.put(1, 200)
	s.run(5 * time.Second)

	// A heartbeat has a few dozen bytes.
	const largerThanHeartbeat = 500
	large := 0
	s.faults.full = func(_, to int, _ Class, size int) bool {
		if to == full && size > largerThanHeartbeat {
			large++
		}
		return false
	}
	s.run(5 * retryFullAfter)
	if large > 6 {
		t.Errorf("the full follower got %d large messages in five minutes", large)
	}
	s.room(full, false)
	s.await("the follower catches up", 10*time.Second, s.settled(1))
	s.finish([]record.GroupID{1})
}
