package partition

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"edged/record"
)

// neverReturns is a stall that outlasts each test.
const neverReturns = time.Hour

// stall makes the next commit of a node take a time, and starts that commit with a record for the leader.
func (s *sim) stall(node int, d Time) *simRecord {
	r := s.newRecord(1, AcksAll)
	s.nodes[node].slow = d
	s.produce(s.leader(1), r)
	s.await("the slow commit", time.Second, func() bool { return len(s.nodes[node].disk) > 0 })
	s.nodes[node].slow = 0
	return r
}

// pairInSync returns two nodes that hold a few records of group 1.
func pairInSync(t *testing.T, seed uint64) (s *sim, leader, follower int) {
	s = newSim(t, seed, 2)
	s.create(1, 2)
	s.put(1, 5)
	s.await("all equal", 3*time.Second, s.settled(1))
	return s, s.leader(1), 1 - s.leader(1)
}

// goOnWithout lets the other of two nodes continue alone, as the node does once a disk has stalled.
func (s *sim) goOnWithout(stalled int) {
	s.t.Helper()
	s.await("the stall is seen", 4*time.Second, s.nodes[stalled].core.DiskStalled)
	if err := s.continueAlone(1-stalled, stalled, 1, 1); err != nil {
		s.t.Fatal(err)
	}
}

// wantTrueAnswers fails unless each record is either acknowledged and stored, or refused and not stored.
func (s *sim) wantTrueAnswers(records []*simRecord) {
	s.t.Helper()
	s.finish(groupIDs(1))
	stored := map[string]record.Offset{}
	for offset, value := range s.contents(s.leader(1), 1) {
		stored[value] = offset
	}
	for _, r := range records {
		offset, isStored := stored[r.value]
		_, isRefused := errors.AsType[*record.NotLeaderError](r.err)
		rightlyAcked := r.acked && isStored && offset == r.offset
		rightlyRefused := isRefused && !isStored
		if !rightlyAcked && !rightlyRefused {
			s.fail("%s: stored %t at %d, acked %t at %d, %v", r.value, isStored, offset, r.acked, r.offset, r.err)
		}
	}
}

func TestUndecided_aStallLeavesNoAnswerOpen(t *testing.T) {
	for _, c := range []struct{ nodes, afterLeader int }{{1, 0}, {2, 0}, {2, 1}, {3, 0}, {3, 1}} {
		for _, stall := range []Time{2 * time.Second, 4 * time.Second, 6 * time.Second, 9 * time.Second} {
			t.Run(fmt.Sprintf("%+v for %v", c, stall), func(t *testing.T) {
				eachSeed(t, 8, func(t *testing.T, seed uint64) {
					writeThroughStall(newSim(t, seed, c.nodes), c.afterLeader, stall)
				})
			})
		}
	}
}

// writeThroughStall writes to the first leader while a disk stalls. afterLeader is 0 for the disk of that leader.
func writeThroughStall(s *sim, afterLeader int, stall Time) {
	s.create(1, len(s.nodes))
	s.put(1, 5)
	s.await("all equal", 3*time.Second, s.settled(1))
	leader := s.leader(1)
	stalled := (leader + afterLeader) % len(s.nodes)
	records := []*simRecord{s.stall(stalled, stall)}
	isMarked := false
	for end := s.now + stall + time.Second; s.now < end; s.run(Time(s.rng.Int64N(int64(200 * time.Millisecond)))) {
		r := s.newRecord(1, []Acks{AcksAll, AcksOne}[s.rng.IntN(2)])
		records = append(records, r)
		s.produce(leader, r)
		if len(s.nodes) == 2 && !isMarked && s.nodes[stalled].core.DiskStalled() {
			s.goOnWithout(stalled)
			isMarked = true
		}
	}
	s.run(time.Second)
	s.wantTrueAnswers(records)
}

// The partition is idle afterwards, so its log never reaches the indexes of the later batches.
func TestUndecided_refusesTheBatchesThatTheNextLeaderLacks(t *testing.T) {
	s, leader, _ := pairInSync(t, 1)
	records := []*simRecord{s.stall(leader, 6*time.Second)}
	s.run(2500 * time.Millisecond)
	s.dropData(leader, false)
	for range 10 {
		r := s.newRecord(1, AcksAll)
		records = append(records, r)
		s.produce(leader, r)
	}
	s.goOnWithout(leader)
	s.dropData(-1, false)
	s.await("the last answer", 5*time.Second, func() bool { return records[10].done })
	if !records[0].acked || records[1].acked {
		t.Errorf("the first two records have the errors %v and %v", records[0].err, records[1].err)
	}
	s.wantTrueAnswers(records)
}

func TestUndecided_theMarkMayComeAfterTheStall(t *testing.T) {
	s, leader, follower := pairInSync(t, 1)
	s.stall(leader, 3200*time.Millisecond)
	s.run(5 * time.Second)
	r := s.stall(leader, 500*time.Millisecond)
	s.run(10 * time.Millisecond)
	if err := s.continueAlone(follower, leader, 1, 1); err != nil {
		t.Fatal(err)
	}
	s.run(2 * time.Second)
	s.wantTrueAnswers([]*simRecord{r})
}

// deposedByStall returns a former leader whose card never returns, at the moment of its step-down. It has got one batch
// without a producer id, and one batch with an id.
func deposedByStall(t *testing.T) (s *sim, node int, plain, idempotent *simRecord) {
	s, node, follower := pairInSync(t, 1)
	plain = s.stall(node, neverReturns)
	idempotent = s.newRecord(1, AcksAll)
	idempotent.pid = 7
	s.produce(node, idempotent)
	s.await("the stall is seen", 4*time.Second, s.nodes[node].core.DiskStalled)
	s.step(follower, &ContinueAlone{
		Group: 1, Replica: s.replica(follower, 1), Stale: s.replica(node, 1), Mark: 1, Done: func(error) {},
	})
	s.await("the step-down", time.Second, func() bool { return s.group(node, 1).raft.role != RoleLeader })
	return s, node, plain, idempotent
}

func wantInterrupted(t *testing.T, r *simRecord) {
	t.Helper()
	if !errors.Is(r.err, record.ErrInterrupted) {
		t.Errorf("%s: answered %t, with %v", r.value, r.done, r.err)
	}
}

func TestUndecided_aCardThatNeverReturnsCostsTenSeconds(t *testing.T) {
	s, node, plain, idempotent := deposedByStall(t)
	wantInterrupted(t, idempotent)
	s.run(9700 * time.Millisecond)
	if plain.done || !s.nodes[node].core.AwaitsSlowDisk() {
		t.Fatalf("the batch is given up early: %v", plain.err)
	}
	s.run(295 * time.Millisecond)
	wantInterrupted(t, plain)
	if s.nodes[node].core.AwaitsSlowDisk() {
		t.Error("a stop would wait for nothing")
	}
}

func TestUndecided_endsOpenWhereTheLogCannotTell(t *testing.T) {
	for name, lose := range map[string]func(s *sim, node int){
		"the replica is removed": func(s *sim, node int) {
			s.step(node, &RemoveReplica{Group: 1, Replica: s.replica(node, 1), Done: func(error) {}})
		},
		"the replica is emptied": func(s *sim, node int) {
			s.nodes[node].core.resetReplica(s.group(node, 1), ErrDiverged)
		},
		"the node stops": func(s *sim, node int) { s.nodes[node].core.stopServing() },
		"the node is cut off": func(s *sim, node int) {
			s.faults.cut[[2]int{1 - node, node}] = true
			s.run(s.timing.DeadBusy + 2*s.timing.Tick)
		},
	} {
		t.Run(name, func(t *testing.T) {
			s, node, plain, _ := deposedByStall(t)
			lose(s, node)
			wantInterrupted(t, plain)
		})
	}
}

func TestUndecided_aSnapshotLeavesTheOutcomeOpen(t *testing.T) {
	s, leader, follower := pairInSync(t, 1)
	r := s.stall(leader, 9*time.Second)
	s.goOnWithout(leader)
	last := s.put(1, 20)[19]
	s.step(follower, &LogStartRequest{
		Group: 1, Index: s.group(follower, 1).log.last, Base: last.offset, Offset: last.offset, Force: true,
		Done: func(error) {},
	})
	s.await("the answer", 8*time.Second, func() bool { return r.done })
	wantInterrupted(t, r)
	s.finish(groupIDs(1))
}

func TestUndecided_theNetworkAsACauseKeepsNoBatch(t *testing.T) {
	for name, fault := range map[string]func(s *sim, leader int){
		"a wrong MTU": func(s *sim, leader int) { s.dropData(leader, true) },
		"a cut": func(s *sim, leader int) {
			for other := range s.nodes {
				s.faults.cut[[2]int{leader, other}] = true
				s.faults.cut[[2]int{other, leader}] = true
			}
		},
	} {
		for _, afterStall := range []bool{false, true} {
			t.Run(fmt.Sprintf("%s, after a stall: %t", name, afterStall), func(t *testing.T) {
				s, leader := threeInSync(t)
				if afterStall {
					s.nodes[leader].core.disk.stallCountsUntil = s.now + stallCountsFor
				}
				fault(s, leader)
				r := s.newRecord(1, AcksAll)
				s.produce(leader, r)
				hasSteppedDown := func() bool { return s.group(leader, 1).raft.role != RoleLeader }
				s.await("the step-down", 3*time.Second, hasSteppedDown)
				wantInterrupted(t, r)
			})
		}
	}
}
