package partition

import (
	"testing"
	"time"
)

func TestProducers_hasEachAcknowledgedBatchWhileTheLeadersDiskLags(t *testing.T) {
	s := transactionSim(t, 3)
	s.write(plainWrite(1, 0), nil)
	s.awaitOffsets(1, 1)
	leader := s.leader(1)
	s.nodes[leader].slow = 900 * time.Millisecond
	s.write(plainWrite(1, 1), nil)
	s.write(plainWrite(2, 0), nil)

	got := s.nodes[leader].core.Producers(1)
	if len(got) != 2 || got[0].LastSequence != 1 || got[1].LastSequence != 0 {
		t.Errorf("the leader describes %+v, want producer 1 at sequence 1 and producer 2 at sequence 0", got)
	}
	applied := s.group(leader, 1).state.table.describe()
	if len(applied) != 1 || applied[0].LastSequence != 0 {
		t.Errorf("the applied table has %+v, want only producer 1 at sequence 0", applied)
	}
}

func TestProducers_lacksABatchThatIsNotCommitted(t *testing.T) {
	s := transactionSim(t, 3)
	s.write(plainWrite(1, 0), nil)
	s.awaitOffsets(1, 1)
	leader := s.leader(1)
	g := s.group(leader, 1)
	g.pushTail(tailEntry{index: g.pos.committed + 1, end: 2, stamp: stamp{id: 2}})

	if got := s.nodes[leader].core.Producers(1); len(got) != 1 || got[0].ID != 1 {
		t.Errorf("the leader describes %+v, want only producer 1", got)
	}
}
