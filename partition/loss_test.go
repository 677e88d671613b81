package partition

import (
	"errors"
	"testing"
	"time"

	"edged/record"
)

// cutPower ends nodes, takes from each what it had not synced, and starts them again.
func (s *sim) cutPower(nodes ...int) {
	for _, i := range nodes {
		n := s.nodes[i]
		n.store.wal, n.disk = n.store.wal[:n.store.synced], nil
		s.crash(i, true)
	}
	for _, i := range nodes {
		s.boot(i)
	}
}

func TestSyncPoints_areTheSameFromEachOffsetBeforeThem(t *testing.T) {
	for from := record.Offset(0); from < 3<<20; {
		to := syncPointAfter(from)
		if d := to - from; d < minSyncDistance || d > maxSyncDistance || d > max(from/64, minSyncDistance) || syncPointAfter(to-1) != to {
			t.Fatalf("after %d comes %d, and after %d comes %d", from, to, to-1, syncPointAfter(to-1))
		}
		from = to
	}
}

func TestLoss_noOffsetIsGivenTwice(t *testing.T) {
	for _, nodes := range [][]int{{0}, {0, 1, 2}} {
		for _, records := range []int{3, minSyncDistance + 3} {
			s := newSim(t, 1, len(nodes))
			s.createRelaxed(1)
			s.put(1, records-3)
			lost := s.put(1, 3)
			s.cutPower(nodes...)
			s.await("a leader that serves", 5*time.Second, func() bool { l := s.leader(1); return l >= 0 && s.group(l, 1).raft.serving })
			g := s.group(s.leader(1), 1)
			if g.loss.ledFrom > lost[2].offset || g.pos.high <= lost[2].offset {
				t.Fatalf("%d nodes: offset %d was answered; the leader found %d offsets and serves %d", len(nodes), lost[2].offset, g.loss.ledFrom, g.pos.high)
			}
			if next := s.put(1, 1)[0]; next.offset != syncPointAfter(lost[2].offset) {
				t.Errorf("%d nodes: offset %d follows %d", len(nodes), next.offset, lost[2].offset)
			}
		}
	}
}

func TestLoss_noOffsetIsGivenTwiceUnderRandomFaults(t *testing.T) {
	eachSeed(t, 12, func(t *testing.T, seed uint64) {
		s := randomSim(t, seed)
		s.createRelaxed(1)
		c := &simClient{group: 1, acks: AcksAll, pid: -1, window: 3}
		for range 400 {
			s.disturb(groupIDs(1))
			if s.rng.IntN(30) == 0 {
				var victims []int
				for i, n := range s.nodes {
					if n.up && s.rng.IntN(4) > 0 {
						victims = append(victims, i)
					}
				}
				s.cutPower(victims...)
			}
			c.act(s)
			s.run(Time(s.rng.Int64N(int64(60 * time.Millisecond))))
		}
		s.heal()
		s.put(1, 3)
		s.checkOffsetsGivenOnce()
	})
}

func TestLoss_oneNodeOfThreeCostsNoOffsets(t *testing.T) {
	s := newSim(t, 2, 3)
	s.createRelaxed(1)
	for i := range 6 {
		if r := s.put(1, 1)[0]; r.offset != record.Offset(i) {
			t.Fatalf("record %d has offset %d", i, r.offset)
		}
		s.cutPower(i % 3)
		s.run(3 * time.Second)
	}
}

func TestLoss_producerResumesWithoutDoublingOrReordering(t *testing.T) {
	s := relaxedAlone(t, 1, 1)
	send := func(seq int32, mayJoin bool) (res ProduceResult) {
		done := false
		s.step(0, &ProduceRequest{Group: 1, Batch: s.batch(&simRecord{value: "v", pid: 7, seq: seq}), Acks: AcksAll, Epoch: record.NoEpoch,
			MayJoin: func() bool { return mayJoin }, Done: func(r ProduceResult) { res, done = r, true }})
		s.flush(0)
		s.await("an answer", time.Second, func() bool { return done })
		return res
	}
	first := send(0, true)
	s.nodes[0].store.synced = len(s.nodes[0].store.wal)
	send(1, true)
	send(2, true)
	s.cutPower(0)
	s.await("a leader", time.Second, s.led(1))
	if r := send(0, true); !r.Duplicate || r.BaseOffset != first.BaseOffset {
		t.Errorf("a batch that was kept: %+v", r)
	}
	if r := send(4, false); !errors.Is(r.Err, record.ErrOutOfOrder) {
		t.Errorf("a batch behind a refused one: %+v", r)
	}
	if r := send(3, true); r.Err != nil || r.Duplicate {
		t.Fatalf("the next batch: %+v", r)
	}
	if r := send(3, true); !r.Duplicate {
		t.Errorf("the same batch again: %+v", r)
	}
	for _, seq := range []int32{2, 5} { // a lost batch does not count as stored, and no second gap is accepted
		if r := send(seq, true); !errors.Is(r.Err, record.ErrOutOfOrder) {
			t.Errorf("sequence %d: %+v", seq, r)
		}
	}
}
