package partition

import (
	"testing"
	"time"
)

func TestReach_leadershipAvoidsACutLinkUntilItHasBeenCalm(t *testing.T) {
	s := newSim(t, 6, 3)
	groups := s.ready(3)
	a := s.leader(1)
	b, third := (a+1)%3, (a+2)%3
	cutFor := func(d time.Duration) {
		s.faults.cut[[2]int{a, b}], s.faults.cut[[2]int{b, a}] = true, true
		s.run(d)
		clear(s.faults.cut)
	}
	cutFor(10 * time.Second)
	for _, g := range groups {
		if got := s.leader(g); got != third {
			t.Fatalf("node %d leads group %d, want %d", got, g, third)
		}
	}
	epoch := s.group(third, 1).raft.term
	cutFor(3 * time.Minute)
	for range 5 {
		s.run(20 * time.Second)
		cutFor(20 * time.Second)
	}
	if now := s.group(third, 1).raft.term; now != epoch {
		t.Errorf("epoch %d became %d while the link was cut or flapped", epoch, now)
	}
	s.run(2 * time.Minute)
	if got := s.leader(1); got != a {
		t.Errorf("node %d leads after the repair, want %d", got, a)
	}
	s.finish(groups)
}
