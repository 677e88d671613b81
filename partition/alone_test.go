package partition

import (
	"errors"
	"strings"
	"testing"
	"time"

	"edged/record"
)

// answerTo steps a request on a node and runs until it is answered.
func (s *sim) answerTo(i int, request func(done func(error)) Event) (err error) {
	s.t.Helper()
	answered := false
	s.step(i, request(func(e error) { err, answered = e, true }))
	s.flush(i)
	s.await("an answer", 10*time.Second, func() bool { return answered })
	return err
}

func (s *sim) continueAlone(i, stale int, g record.GroupID, mark uint64) error {
	return s.answerTo(i, func(done func(error)) Event {
		return &ContinueAlone{Group: g, Replica: s.replica(i, g), Stale: s.replica(stale, g), Mark: mark, Done: done}
	})
}

const recoverTerm = 100_000

func (s *sim) recover(i int, g record.GroupID) error {
	return s.answerTo(i, func(done func(error)) Event {
		return &Recover{Group: g, Replica: s.replica(i, g), Term: recoverTerm, Done: done}
	})
}

func TestContinueAlone_eitherVoterGoesOnAndTheOtherRejoins(t *testing.T) {
	for winner := range 2 {
		s, other := newSim(t, 1, 2), 1-winner
		s.create(1, 2)
		s.put(1, 5)
		s.crash(other, true)
		if err := s.continueAlone(winner, other, 1, 7); err != nil {
			t.Fatal(err)
		}
		s.put(1, 100)
		if v := s.group(winner, 1).part.View(); v.Mark != 7 || v.Rejoined || len(v.Voters) != 1 || len(v.Learners) != 1 {
			t.Fatalf("alone: %+v", v)
		}
		s.boot(other)
		s.await("rejoined", 10*time.Second, func() bool { return s.group(winner, 1).part.View().Rejoined })
		s.crash(winner, true)
		s.boot(winner)
		if err := s.continueAlone(winner, other, 1, 7); err != nil {
			t.Fatal(err)
		}
		if g := s.group(winner, 1); len(g.conf.Voters) != 2 || g.pos.tailConfs > 0 {
			t.Fatalf("a mark was carried out twice: %+v", g.conf.ConfState)
		}
		s.finish(groupIDs(1))
	}
}

func TestContinueAlone_isRefusedWithAThirdVoter(t *testing.T) {
	s := newSim(t, 1, 3)
	s.create(1, 3)
	s.put(1, 1)
	if err := s.continueAlone(0, 1, 1, 1); !errors.Is(err, record.ErrRefused) {
		t.Fatal(err)
	}
}

func TestRecover_raisesTheEpochOnce(t *testing.T) {
	s := newSim(t, 1, 3)
	s.create(1, 3)
	s.put(1, 5)
	s.await("settled", 5*time.Second, s.settled(1))
	s.crash(0, true)
	s.crash(1, true)
	s.reassign(1, s.replica(2, 1))
	for range 2 {
		if err := s.recover(2, 1); err != nil {
			t.Fatal(err)
		}
	}
	s.put(1, 5)
	if e := s.group(2, 1).part.View().Epoch; !s.has(1, s.replica(2, 1))() || e != recoverTerm+1 {
		t.Fatalf("%+v", s.group(2, 1).part.View())
	}
	s.check(1)
}

// A replica with a snapshot and none of the later entries has a producer table that is ahead of its log.
func TestRecover_halfFilledReplicaIsRefusedOrForgetsItsProducers(t *testing.T) {
	s := newSim(t, 1, 3)
	s.create(1, 2)
	lost := s.newRecord(1, AcksAll)
	lost.pid = 7
	s.put(1, 5)
	s.produce(s.leader(1), lost)
	s.await("acknowledged", time.Second, func() bool { return lost.acked })
	s.faults.tap = func(f simFrame) bool { return f.to == 2 && s.group(2, 1).log.last > 0 }
	s.reassign(1, s.replicas(1, 0, 1, 2)...)
	s.await("a snapshot", 5*time.Second, func() bool { return s.group(2, 1).log.last > 0 && len(s.nodes[2].disk) == 0 })
	s.loseAllBut(2)
	for _, err := range []error{s.recover(2, 1), s.continueAlone(2, 0, 1, 1)} {
		if !errors.Is(err, record.ErrRefused) || !strings.Contains(err.Error(), "being copied") {
			t.Fatal(err)
		}
	}
	if err := s.answerTo(2, func(done func(error)) Event {
		return &Recover{Group: 1, Replica: s.replica(2, 1), Term: recoverTerm, Partial: true, Done: done}
	}); err != nil {
		t.Fatal(err)
	}
	s.await("a leader", time.Second, s.led(1))
	lost.acked = false
	s.produce(2, lost)
	s.await("stored again", time.Second, func() bool { return lost.acked && s.contents(2, 1)[0] == lost.value })
}

// Kafka's clients end with a fatal error if the partition refuses their sequence.
func TestRecover_aProducerThatWasAheadResumesOnce(t *testing.T) {
	s := newSim(t, 1, 1)
	s.create(1, 1)
	s.await("a leader", time.Second, s.led(1))
	send := func(seq int32, mayJoin bool) (res ProduceResult) {
		done := false
		s.step(0, &ProduceRequest{Group: 1, Batch: s.batch(&simRecord{value: "v", pid: 7, seq: seq}), Acks: AcksAll, Epoch: record.NoEpoch,
			MayJoin: func() bool { return mayJoin }, Done: func(r ProduceResult) { res, done = r, true }})
		s.flush(0)
		s.await("an answer", time.Second, func() bool { return done })
		return res
	}
	refused := func(what string, r ProduceResult) {
		t.Helper()
		if !errors.Is(r.Err, record.ErrOutOfOrder) {
			t.Errorf("%s: %+v", what, r)
		}
	}
	recoverAt := func(term uint64, resume record.Offset) {
		t.Helper()
		if err := s.answerTo(0, func(done func(error)) Event {
			return &Recover{Group: 1, Replica: s.replica(0, 1), Term: term, Resume: resume, Done: done}
		}); err != nil {
			t.Fatal(err)
		}
		s.await("a leader", time.Second, s.led(1))
	}
	send(0, true)
	recoverAt(recoverTerm, 1)
	refused("after a recovery that lost nothing", send(5, true))
	recoverAt(2*recoverTerm, 2*RecoveryGap)
	if r := send(0, true); !r.Duplicate || r.BaseOffset != 0 {
		t.Errorf("a batch that was kept: %+v", r)
	}
	refused("a batch behind a refused one", send(6, false))
	if r := send(5, true); r.Err != nil || r.Duplicate || r.BaseOffset != 2*RecoveryGap {
		t.Errorf("the first batch after the lost ones: %+v", r)
	}
	refused("a second gap", send(9, true))
	refused("a lost batch", send(3, true))
}
