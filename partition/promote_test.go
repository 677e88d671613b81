package partition

import (
	"testing"
	"time"

	"edged/record"
)

// The log is shorter than promoteWithin, as one of large batches is.
func TestMember_targetThatDiesWhileItCopiesAShortLogTakesNoVote(t *testing.T) {
	s := newSim(t, 1, 3, func(s *sim) { s.limits.Message, s.limits.Inflight = 256, 256 })
	s.create(1, 2)
	s.await("a leader", time.Second, s.led(1))
	for range promoteWithin / 2 {
		s.put(1, 1)
	}
	leader := s.leader(1)
	end, target := s.group(leader, 1).log.last, s.replica(2, 1)
	s.reassign(1, s.replica(leader, 1), target)
	s.faults.tap = func(f simFrame) bool { g := s.group(2, 1); return f.to == 2 && g != nil && g.log.last > end/2 }
	s.run(2 * time.Second)
	if last := s.group(2, 1).log.last; last <= end/2 || last >= end {
		t.Fatalf("the target has %d of %d entries, want the copy half done", last, end)
	}
	if s.group(leader, 1).isVoter(target) {
		t.Fatal("the target votes without the records")
	}
	s.crash(2, true)
	s.faults.tap = nil
	s.put(1, 5)
	s.boot(2)
	voters := []record.ReplicaID{s.replica(leader, 1), target}
	s.await("the move ends", 10*time.Second, s.has(1, voters...))
	s.retireOld(1, voters)
	s.finish([]record.GroupID{1})
}
