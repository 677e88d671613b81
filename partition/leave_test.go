package partition

import (
	"testing"
	"time"
)

// The leader hands over as soon as it has applied the change that promotes its successor. Raft lets no replica
// campaign before it has applied that change too, and a follower does so only after a sync.
func TestLeave_holdsRecordsBackOnlyForTheElection(t *testing.T) {
	eachSeed(t, 20, func(t *testing.T, seed uint64) {
		s := newSim(t, seed, 4, func(s *sim) { s.faults.fifo = true })
		s.create(1, 3)
		s.put(1, 5)
		for _, n := range s.nodes {
			n.card = 10 * ms
		}
		s.nodes[1+seed%3].card = 30 * ms
		voters := s.replicas(1, 1, 2, 3)
		s.reassign(1, voters...)
		longest := Time(0)
		s.awaitWhile("the leader has left", 10*time.Second, func() {
			began := s.now
			s.put(1, 1)
			longest = max(longest, s.now-began)
		}, s.has(1, voters...))
		if longest > 400*ms {
			s.fail("a record has waited for %v", longest)
		}
	})
}
