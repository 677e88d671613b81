package partition

import (
	"testing"
	"time"
)

// Groups that were removed are not kept in memory by the notes on what the entry cache holds.
func TestCache_forgetsRemovedGroups(t *testing.T) {
	s := newSim(t, 1, 3)
	ids := groupIDs(21)
	for _, id := range ids {
		s.create(id, 3)
	}
	s.await("leaders", 5*time.Second, s.led(ids...))
	stays := ids[20]          // its entries are the newest
	leader := s.leader(stays) // keeps its entries for the one whose disk hangs
	s.nodes[(leader+1)%3].slow = time.Hour
	for _, id := range ids {
		s.put(id, 5)
	}
	for _, id := range ids[:20] {
		s.step(leader, &RemoveReplica{Group: id, Replica: s.replica(leader, id), Done: func(error) {}})
		s.flush(leader)
	}
	c := s.nodes[leader].core
	if c.cache.bytes == 0 {
		t.Error("the group that stays has nothing in the cache")
	}
	for _, o := range c.cache.order {
		if o.g.id != stays {
			t.Fatalf("there is a note of group %d, which was removed", o.g.id)
		}
	}
}

// The cache is for entries that a follower still has to be sent: once all replicas have them they are gone from it,
// and while one is slow its leader keeps them. A follower that is away gets them from the store later.
func TestCache_holdsWhatFollowersLack(t *testing.T) {
	s := newSim(t, 3, 3)
	s.create(1, 3)
	s.await("a leader", time.Second, s.led(1))
	s.put(1, 20)
	s.await("replicas that are alike", time.Second, s.settled(1))
	s.run(100 * time.Millisecond)
	for i := range s.nodes {
		if c := s.nodes[i].core; c.cache.bytes != 0 {
			t.Errorf("node %d keeps %d bytes that everybody has", i, c.cache.bytes)
		}
	}
	leader := s.leader(1)
	slow := (leader + 1) % 3
	s.nodes[slow].slow = time.Hour
	s.put(1, 20)
	s.run(100 * time.Millisecond)
	if held := len(s.group(leader, 1).log.cache); held < 20 {
		t.Errorf("the leader keeps %d entries for a follower that lacks 20", held)
	}
	s.crash(slow, true)
	s.put(1, 20)
	s.run(100 * time.Millisecond)
	if held := len(s.group(leader, 1).log.cache); held > 0 {
		t.Errorf("the leader keeps %d entries for a follower that is away", held)
	}
}
