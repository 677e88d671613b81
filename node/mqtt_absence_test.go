package node

import (
	"testing"
	"testing/synctest"
	"time"

	"edged/partition"
	"edged/record"
)

func TestContacts_tellWhenALossBegan(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var c contacts
		started := time.Now()
		beat := func(count int, from ...record.NodeID) {
			for range count {
				<-time.After(partition.DefaultTiming().BeatIdle)
				for _, id := range from {
					c.note(id, 1)
				}
			}
		}
		expect := func(what string, want silence) {
			t.Helper()
			if got := c.absence(1, []record.NodeID{1, 2, 3}, started); got != want {
				t.Errorf("%s: the absence is %v, want %v", what, got, want)
			}
		}
		beat(3, 2, 3)
		expect("idle", silence{})
		died := time.Now()
		beat(3, 2)
		expect("another node is dead", silence{})
		cut := time.Now()
		beat(3)
		expect("cut off", silence{cut, time.Now()})
		beat(1, 2)
		back := time.Now()
		beat(3, 2)
		c.note(3, 2)
		expect("back", silence{cut, back})
		if got := c.heardAt(3, 1); !got.Equal(died) {
			t.Errorf("the earlier boot was heard at %v, want %v", got, died)
		}
	})
}
