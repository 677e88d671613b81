package partition

import (
	"testing"
	"time"
)

func TestContinueAlone_replicaThatMissedTheCommitOfItsPromotionGoesOn(t *testing.T) {
	s := newSim(t, 1, 2)
	s.create(1, 2)
	s.put(1, 3)
	if err := s.continueAlone(0, 1, 1, 1); err != nil {
		t.Fatal(err)
	}
	s.await("a learner", 5*time.Second, func() bool { g := s.group(1, 1); return !g.isVoter(g.replica) })
	s.faults.tap = func(f simFrame) bool { return f.to == 1 && s.group(1, 1).pos.tailConfs > 0 }
	s.await("rejoined", 10*time.Second, func() bool { return s.group(0, 1).part.View().Rejoined })
	s.crash(0, true)
	if g := s.group(1, 1); g.isVoter(g.replica) {
		t.Fatal("it knows of its promotion")
	}
	s.run(2 * s.timing.DeadIdle)
	s.step(1, Inspect{func(c *Core) {
		if list, _ := c.Stranded(); len(list) != 1 {
			t.Errorf("stranded: %v", list)
		}
	}})
	if err := s.continueAlone(1, 0, 1, 1); err != nil {
		t.Fatal(err)
	}
	s.put(1, 1)
	s.checkAcked(1, s.contents(1, 1), 0)
}
