package placement

import (
	"testing"

	"edged/partition"
	"edged/record"
)

// A node that dies with a hundred partitions is one event, not a hundred.
func TestEvents_leadershipIsCounted(t *testing.T) {
	var l leadership
	for g := range record.GroupID(100) {
		l.count(partition.LeaderChange{Group: g, Leader: 1}, 1)
		l.count(partition.LeaderChange{Group: g, Leader: 1}, 1) // another epoch
		if g < 30 {
			l.count(partition.LeaderChange{Group: g, Leader: record.NoNode}, 1)
			l.count(partition.LeaderChange{Group: g, Leader: 2}, 1)
		}
	}
	if l.taken.Load() != 100 || l.lost.Load() != 30 || l.others.Load() != 30 {
		t.Errorf("%d taken, %d lost, %d others", l.taken.Load(), l.lost.Load(), l.others.Load())
	}
}
