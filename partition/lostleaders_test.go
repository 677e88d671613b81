package partition

import (
	"testing"
	"time"
)

// idleSim returns an idle cluster in which the first node leads four groups. All counts are 0.
func idleSim(t *testing.T, seed uint64, size int) *sim {
	s := newSim(t, seed, size)
	s.ready(4)
	s.run(10*time.Second + Time(s.rng.Int64N(int64(2*time.Second))))
	for _, n := range s.nodes {
		n.core.stats = Stats{}
	}
	return s
}

// unplugFor drops all frames from and to a node for a time, and lets the cluster recover.
func (s *sim) unplugFor(node int, d Time) {
	for other := range s.nodes {
		s.faults.cut[[2]int{node, other}] = true
		s.faults.cut[[2]int{other, node}] = true
	}
	s.run(d)
	clear(s.faults.cut)
	s.run(9 * time.Second)
}

func (s *sim) wantLostLeaders(leaders, occasions int64, nodes ...int) {
	s.t.Helper()
	for _, i := range nodes {
		if got := s.nodes[i].core.stats; got.LeadersLost != leaders || got.LeaderLossOccasions != occasions {
			s.t.Errorf("node %d has %+v, want %d leaders on %d occasions", i+1, got, leaders, occasions)
		}
	}
}

func TestLostLeaders_eachCrashIsOneOccasion(t *testing.T) {
	eachSeed(t, 20, func(t *testing.T, seed uint64) {
		s := idleSim(t, seed, 3)
		for crashes := range int64(5) {
			s.crash(0, seed%2 == 0)
			s.run(2 * time.Second)
			s.boot(0)
			s.run(2 * time.Second)
			s.wantLostLeaders(4, crashes+1, 1, 2)
		}
	})
}

func TestLostLeaders_aCutIsOneOccasionOnEachNode(t *testing.T) {
	eachSeed(t, 20, func(t *testing.T, seed uint64) {
		s := idleSim(t, seed, 3)
		s.put(1, int(seed%2))
		s.unplugFor(0, Time(5+seed%20)*time.Second)
		s.wantLostLeaders(4, 1, 1, 2)
		// The busy group may step down before an idle peer is overdue, which looks like the deletion of its topic.
		if got := s.nodes[0].core.stats; got.LeadersLost < 3 || got.LeaderLossOccasions != 1 {
			t.Errorf("the unplugged node has %+v", got)
		}
	})
}

func TestLostLeaders_plannedWorkCountsNothing(t *testing.T) {
	eachSeed(t, 20, func(t *testing.T, seed uint64) {
		s := idleSim(t, seed, 2+int(seed%2))
		for i := len(s.nodes) - 1; i >= 0; i-- {
			s.step(i, Resign{})
			s.run(200 * time.Millisecond)
			s.wantLostLeaders(0, 0, i)
			s.crash(i, true)
			s.run(10 * time.Second)
			s.boot(i)
			s.run(10 * time.Second)
		}
		s.transfer(1)
		s.create(5, len(s.nodes))
		s.run(2 * time.Minute)
		s.reassign(2, s.replica(1, 2))
		s.run(time.Minute)
		for i := range s.nodes {
			s.wantLostLeaders(0, 0, i)
		}
	})
}
