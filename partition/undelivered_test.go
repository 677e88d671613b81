package partition

import (
	"strings"
	"testing"
	"time"
)

// dropData makes the network lose a node's Data frames. isKnown says whether the node's kernel reports that.
func (s *sim) dropData(node int, isKnown bool) {
	s.faults.full = func(from, _ int, class Class, _ int) bool { return from == node && class == Data }
	s.faults.undelivered = func(from int) bool { return isKnown && from == node }
}

func TestUndelivered_leaderGivesWayAndStaysAway(t *testing.T) {
	for seed := range uint64(20) {
		s := newSim(t, seed, 3)
		groups := s.ready(3)
		s.put(1, 5)
		s.await("the records are committed", time.Minute, s.settled(groups...))
		old := s.leader(1)
		s.dropData(old, true)
		s.produce(old, s.newRecord(1, AcksAll))
		ledElsewhere := func() bool { return s.leader(1) >= 0 && s.leader(1) != old }
		s.await("another node leads", 2*time.Second, ledElsewhere)

		s.run(undeliveredHoldOff - time.Minute)
		if !ledElsewhere() {
			t.Fatalf("seed %d: node %d leads again although its link is not mended", seed, old)
		}
		s.dropData(-1, false)
		s.await("the preferred node leads again", 2*time.Minute, func() bool { return s.leader(1) == old })
		s.finish(groups)
	}
}

func TestUndelivered_aSlowLinkChangesNoLeader(t *testing.T) {
	s := newSim(t, 1, 3)
	groups := s.ready(3)
	leader := s.leader(1)
	epoch := s.epoch(leader, 1)
	s.dropData(leader, false)
	s.produce(leader, s.newRecord(1, AcksAll))
	s.run(time.Minute)
	if now := s.epoch(leader, 1); now != epoch {
		t.Errorf("epoch %d became %d", epoch, now)
	}
	s.dropData(-1, false)
	s.finish(groups)
}

func TestUndelivered_aRefusedTransferNamesTheHoldOff(t *testing.T) {
	s := newSim(t, 1, 3)
	groups := s.ready(3)
	old := s.leader(1)
	s.dropData(old, true)
	s.produce(old, s.newRecord(1, AcksAll))
	s.await("another node leads", 2*time.Second, func() bool { return s.leader(1) >= 0 && s.leader(1) != old })
	s.dropData(-1, false)
	s.await("the old leader has caught up", time.Minute, s.settled(groups...))
	s.run(time.Minute)

	var err error
	s.step(s.leader(1), &TransferRequest{Group: 1, To: s.nodes[old].core.cfg.Node, Done: func(e error) { err = e }})
	if err == nil || !strings.Contains(err.Error(), "its records did not arrive") {
		t.Errorf("the transfer to a node that is connected and up to date: %v", err)
	}
	s.finish(groups)
}
