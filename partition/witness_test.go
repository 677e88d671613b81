package partition

import (
	"testing"
	"time"
)

// witnessNode is the node of witnessedPair that votes only on the metadata.
const witnessNode = 2

// witnessedPair is pairInSync with a metadata group on three nodes.
func witnessedPair(t *testing.T, seed uint64) (s *sim, leader, follower int) {
	s = metadataSim(t, seed)
	pair := s.replicas(1, 0, 1)
	s.assign(&Assignment{Group: 1, Voters: pair, Initial: pair, MaxBatch: 1 << 20})
	s.put(1, 5)
	s.await("all equal", 3*time.Second, s.settled(1))
	return s, s.leader(1), 1 - s.leader(1)
}

// writeFor lets clients write for a time.
func (s *sim) writeFor(d Time, clients []*simClient) {
	for end := s.now + d; s.now < end; s.run(Time(s.rng.Int64N(int64(40 * time.Millisecond)))) {
		for _, c := range clients {
			c.act(s)
		}
	}
}

func TestWitness_theDeathOfAFollowerDoublesNoRetriedRecord(t *testing.T) {
	eachSeed(t, 8, func(t *testing.T, seed uint64) {
		s, leader, follower := witnessedPair(t, seed)
		clients := retryingClients(1)
		s.writeFor(time.Second, clients)
		s.crash(follower, true)
		s.writeFor(4*time.Second, clients)
		if err := s.continueAlone(leader, follower, 1, 1); err != nil {
			t.Fatal(err)
		}
		before := s.produced
		s.writeFor(2*time.Second, clients)
		s.finish(groupIDs(1))
		for _, r := range before {
			if r.isRetried && (!r.acked || r.mayBeStored != 1) {
				t.Errorf("%s with acks %d: acked %t, and up to %d copies", r.value, r.acks, r.acked, r.mayBeStored)
			}
		}
	})
}

func TestWitness_aLeaderThatCannotContinueAloneAnswersAtItsStepDown(t *testing.T) {
	for name, obstacle := range map[string]func(*sim, *simRecord){
		"the witness is dead": func(s *sim, _ *simRecord) {
			s.crash(witnessNode, true)
			s.run(5 * time.Second)
		},
		"the topic needs two disks": func(_ *sim, r *simRecord) { r.twoVoters = true },
	} {
		t.Run(name, func(t *testing.T) {
			s, leader, follower := witnessedPair(t, 1)
			r := s.newRecord(1, AcksAll)
			obstacle(s, r)
			s.crash(follower, true)
			s.produce(leader, r)
			s.await("the step-down", 5*time.Second, func() bool { return s.group(leader, 1).raft.role != RoleLeader })
			if r.err == nil {
				t.Errorf("the batch has no error; answered: %t", r.done)
			}
		})
	}
}

func TestTwoVoters_aLeaderThatContinuesAloneAcknowledgesNothing(t *testing.T) {
	s, leader, follower := pairInSync(t, 1)
	s.stall(follower, neverReturns)
	r := s.newRecord(1, AcksAll)
	r.twoVoters = true
	s.produce(leader, r)
	s.goOnWithout(follower)
	s.run(time.Second)
	wantInterrupted(t, r)
}

func TestTwoVoters_aFormerLeaderAcknowledgesAfterItsOwnSync(t *testing.T) {
	s, leader, _ := pairInSync(t, 1)
	s.stall(leader, 8*time.Second)
	r := s.newRecord(1, AcksAll)
	r.twoVoters = true
	s.produce(leader, r)
	index := s.group(leader, 1).log.last
	s.goOnWithout(leader)
	s.await("the answer", 10*time.Second, func() bool { return r.done })
	if saved := s.nodes[leader].store.groups[1].last(); !r.acked || saved < index {
		t.Errorf("entry %d got the answer %v while the disk had %d entries", index, r.err, saved)
	}
}
