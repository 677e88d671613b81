package partition

import (
	"testing"
	"time"

	"edged/record"
)

func TestIsolation_onlyTheUnpluggedNodeCounts(t *testing.T) {
	eachSeed(t, 20, func(t *testing.T, seed uint64) {
		s := idleSim(t, seed, 3)
		var want [3]int64
		for step := range 12 {
			node := s.rng.IntN(len(s.nodes))
			length := leastIsolation + Time(s.rng.Int64N(int64(20*time.Second)))
			s.put(1, s.rng.IntN(2))
			switch s.rng.IntN(3) {
			case 0:
				s.unplugFor(node, length)
				want[node]++
			case 1:
				s.pause(node)
				s.run(length)
				s.resume(node)
			case 2:
				s.crash(node, false)
				s.run(length)
				s.boot(node)
				want[node] = 0
			}
			s.run(10 * time.Second)
			for i, n := range s.nodes {
				got := n.core.stats
				if got.Isolations != want[i] || (want[i] > 0 && got.IsolatedFrom != record.NoNode) {
					t.Fatalf("step %d: node %d has %+v, want %d isolations", step, n.id, got, want[i])
				}
			}
		}
	})
}

func TestIsolation_twoNodesNameEachOtherAndIgnoreRestarts(t *testing.T) {
	for _, size := range []int{2, 3} {
		s := idleSim(t, 1, size)
		for i := 1; i < size; i++ {
			s.crash(i, false)
		}
		s.run(time.Minute)
		s.boot(1)
		s.run(time.Minute)
		s.unplugFor(1, 5*time.Second)
		for i, n := range s.nodes[:2] {
			if got := n.core.stats; got.Isolations != 1 || got.IsolatedFrom != s.nodes[1-i].id {
				t.Errorf("node %d of %d has %+v", n.id, size, got)
			}
		}
	}
}
