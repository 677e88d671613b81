package partition

import (
	"errors"
	"slices"
	"testing"
	"time"

	"edged/record"

	pb "go.etcd.io/raft/v3/raftpb"
)

// This file tests the timeouts of a leader that cover the disk of another node.

// stream sends a record to the leader of group 1 at a fixed interval, until done or for at most the given time. It
// returns the records.
func (s *sim) stream(every, atMost Time, done func() bool) (sent []*simRecord) {
	for end := s.now + atMost; s.now < end && !done(); s.run(every) {
		leader := s.leader(1)
		if leader < 0 {
			continue
		}
		sent = append(sent, s.newRecord(1, AcksAll))
		s.produce(leader, sent[len(sent)-1])
		if s.now/time.Second != (s.now+every)/time.Second {
			s.nodes[leader].core.Lagging() // A node calls this every few seconds.
		}
	}
	return sent
}

func forever() bool { return false }

// expectKnownOutcomes fails if a producer would have to repeat a record that may be stored.
func (s *sim) expectKnownOutcomes(sent []*simRecord) {
	s.t.Helper()
	if slices.ContainsFunc(sent, func(r *simRecord) bool { return errors.Is(r.err, record.ErrInterrupted) }) {
		s.fail("the outcome of a record is unknown")
	}
}

// A leader that gave up too early would take records again while its successor campaigns. The successor would lose,
// and the next attempt would end in the same way.
func TestTransfer_toASlowerNodeNeedsOneElection(t *testing.T) {
	for _, card := range []Time{300 * ms, 450 * ms, 600 * ms, 950 * ms} {
		t.Run(card.String(), func(t *testing.T) {
			eachSeed(t, 8, func(t *testing.T, seed uint64) {
				s, leader := settledTrio(t, seed)
				successor := (leader + 1) % 3
				s.nodes[successor].slow = card
				term := s.group(leader, 1).raft.term
				s.stream(50*ms, 3*time.Second+Time(seed)*card/8, forever)
				s.step(leader, &TransferRequest{Group: 1, To: s.nodes[successor].id, Done: func(err error) {
					if err != nil {
						t.Error(err)
					}
				}})
				sent := s.stream(50*ms, 6*card, func() bool { return s.leader(1) == successor })
				if s.leader(1) != successor {
					s.fail("the successor does not lead")
				}
				s.expectTerm(term + 1)
				s.expectKnownOutcomes(sent)
			})
		})
	}
}

// A node with a slow card avoids leadership, but a leader that must leave may have no other successor.
func TestMember_aLeaderLeavesAlthoughAllOthersAreSlow(t *testing.T) {
	eachSlowCard(t, func(t *testing.T, seed uint64, card Time) {
		s, leader := settledTrio(t, seed)
		staying := []int{(leader + 1) % 3, (leader + 2) % 3}
		for _, i := range staying {
			s.nodes[i].slow = card
		}
		s.stream(card/4, 3*card, forever)
		s.reassign(1, s.replicas(1, staying...)...)
		hasLeft := s.has(1, s.replicas(1, staying...)...)
		sent := s.stream(card/4, 30*card, hasLeft)
		if !hasLeft() {
			s.fail("the leader has not left")
		}
		s.expectKnownOutcomes(sent)
	})
}

// Between two handovers that fail, a leader that must leave takes records.
func TestMember_aFailedHandoverLetsRecordsThrough(t *testing.T) {
	eachSeed(t, 8, func(t *testing.T, seed uint64) {
		s, leader := settledTrio(t, seed)
		staying := s.replicas(1, (leader+1)%3, (leader+2)%3)
		s.faults.tap = func(f simFrame) bool { return raftIn(f, pb.MsgTimeoutNow) != nil }
		s.reassign(1, staying...)
		s.put(1, 1)
		s.faults.tap = nil
		s.await("the leader has left", 10*time.Second, s.has(1, staying...))
	})
}

// Under a steady load, a slow learner is always more than promoteWithin entries behind.
func TestMember_aSlowLearnerThatKeepsUpIsPromoted(t *testing.T) {
	eachSeed(t, 2, func(t *testing.T, seed uint64) {
		s := newSim(t, seed, 3, func(s *sim) { s.faults.fifo = true })
		s.create(1, 2)
		s.put(1, 1)
		s.nodes[2].slow = 1500 * ms
		s.stream(15*ms, 2*time.Second, forever)
		all := s.replicas(1, 0, 1, 2)
		s.reassign(1, all...)
		s.stream(15*ms, 30*time.Second, s.has(1, all...))
		if !s.has(1, all...)() {
			s.fail("the learner is not promoted")
		}
	})
}
