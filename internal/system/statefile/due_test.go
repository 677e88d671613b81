package statefile

import (
	"testing"
	"time"
)

func TestIsDue_keepsHalfOfEachRunAndWritesRarely(t *testing.T) {
	var savedAt time.Duration
	saves := 0
	for ran := time.Minute; ran <= 10*24*time.Hour; ran += time.Minute {
		if IsDue(ran, savedAt) {
			savedAt = ran
			saves++
		}
		if savedAt < ran/2 {
			t.Fatalf("a power cut after %v keeps %v", ran, savedAt)
		}
	}
	if saves > 50 {
		t.Errorf("ten days have %d saves", saves)
	}
}
