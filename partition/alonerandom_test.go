package partition

import (
	"errors"
	"slices"
	"testing"
	"time"

	"edged/record"
)

// oracle stands for the metadata of a group on the first two nodes. Each node acts on a copy that may be old.
type oracle struct {
	s       *sim
	history []simMark // the last is current
	seen    [2]int    // by node: its copy, as an index of history
	grown   bool      // a third voter is assigned: no new marks
}

// simMark names the node that may continue alone. Its number is 0 while no mark stands.
type simMark struct {
	number uint64
	winner int
}

func (o *oracle) current() simMark { return o.history[len(o.history)-1] }

// propose marks the other node as stale, whether it has failed or not. Only the winner may renew a mark.
func (o *oracle) propose(winner int) {
	if m := o.current(); !o.grown && (m.number == 0 || m.winner == winner) {
		o.s.log("mark %d: node %d may continue alone", len(o.history), winner+1)
		o.history = append(o.history, simMark{uint64(len(o.history)), winner})
	}
}

// act does on each node what its copy asks for.
func (o *oracle) act() {
	s := o.s
	for i, n := range s.nodes[:2] {
		if !n.up {
			o.seen[i] = max(o.seen[i]-s.rng.IntN(2), 0) // a copy can restart from an earlier state
		}
		if !n.up || n.paused || s.group(i, 1) == nil {
			continue
		}
		if s.rng.IntN(6) == 0 {
			o.seen[i] = len(o.history) - 1
		}
		m := o.history[o.seen[i]]
		if m.number == 0 || m.winner != i {
			continue
		}
		if v := s.group(i, 1).part.View(); v.Mark == m.number && v.Rejoined && o.current() == m {
			s.log("mark %d ends", m.number)
			o.history = append(o.history, simMark{})
		}
		s.step(i, &ContinueAlone{Group: 1, Replica: s.replica(i, 1), Stale: s.replica(1-i, 1), Mark: m.number, Done: func(err error) {
			if errors.Is(err, record.ErrRefused) && !o.grown && o.current() == m {
				s.fail("node %d, mark %d: %v", i+1, m.number, err)
			}
		}})
		s.flush(i)
	}
}

// checkDisks: every disk that is not marked as stale holds every acknowledged record.
func (o *oracle) checkDisks() {
	s, m := o.s, o.current()
	if o.grown || s.laws.relaxed[1] {
		return
	}
	acked := upTo(s.laws.ackedEnd, 1, 1<<30)
	for i, n := range s.nodes[:2] {
		if acked == 0 || (m.number > 0 && m.winner != i) {
			continue
		}
		end := n.store.groups[1].state.Base.NextOffset
		for _, e := range n.store.groups[1].entries {
			if e.Count > 0 {
				end = e.End()
			}
		}
		if end < acked {
			s.fail("node %d is not stale and has %d of %d acknowledged offsets", i+1, end, acked)
		}
	}
}

// aloneRun lets two voters continue alone in turn, under all faults. In some runs a third voter is added.
func aloneRun(t testing.TB, seed uint64, relaxed bool) {
	s := newSim(t, seed, 3)
	s.faults.drop, s.faults.dup = float64(seed%4)*0.02, float64(seed%3)*0.03
	s.faults.maxDisk = []Time{time.Millisecond, 20 * time.Millisecond, 150 * time.Millisecond}[seed%3]
	s.faults.maxDelay = []Time{time.Millisecond, 30 * time.Millisecond}[seed/2%2]
	s.faults.late, s.faults.fifo = []Time{0, 3 * time.Second}[seed/3%2], seed%5 < 3
	a := *s.create(1, 2)
	a.Relaxed, s.laws.relaxed[1] = relaxed, relaxed
	s.assign(&a)
	s.put(1, 1)
	clients, o := randomClients(groupIDs(1)), &oracle{s: s, history: []simMark{{}}}
	if relaxed {
		clients = []*simClient{{group: 1, acks: AcksAll, pid: -1, window: 3}}
	}
	for step := range 500 {
		s.disturb(groupIDs(1))
		switch i := s.rng.IntN(2); {
		case seed%4 == 3 && step == 300:
			o.propose(i)
			o.grown = true
			s.reassign(1, s.replicas(1, 0, 1, 2)...)
			s.heal()
			s.run(Time(s.rng.Int64N(int64(time.Second))))
			s.faults.cut[[2]int{i, 1 - i}], s.faults.cut[[2]int{i, 2}] = true, true
		case s.rng.IntN(25) == 0:
			o.propose(i)
		case s.nodes[i].up && s.group(i, 1).alone.busy && s.rng.IntN(4) == 0, relaxed && s.nodes[i].up && s.rng.IntN(40) == 0:
			s.cutPower(i)
		}
		lose(clients, s)
		for _, c := range clients {
			c.act(s)
		}
		o.act()
		s.run(Time(s.rng.Int64N(int64(40 * time.Millisecond))))
		o.checkDisks()
	}
	s.heal()
	s.awaitWhile("no mark stands", 30*time.Second, o.act, func() bool { return o.grown || o.current().number == 0 })
	s.await("all vote", 30*time.Second, s.has(1, s.assigned[0].Voters...))
	if relaxed {
		s.put(1, 3)
		s.checkOffsetsGivenOnce()
	}
	s.finish(groupIDs(1))
}

// checkOffsetsGivenOnce checks law 3 for a relaxed group, whose records may be lost.
func (s *sim) checkOffsetsGivenOnce() {
	given := map[record.Offset]string{}
	for _, r := range s.produced {
		if old, ok := given[r.offset]; ok && r.acked {
			s.fail("offset %d was given to %s and to %s", r.offset, old, r.value)
		} else if r.acked {
			given[r.offset], r.acked = r.value, false
		}
	}
}

func TestContinueAlone_keepsEveryLawUnderRandomFaults(t *testing.T) {
	eachSeed(t, 12, func(t *testing.T, seed uint64) { aloneRun(t, seed, false) })
}

func TestContinueAlone_relaxedGroupGivesNoOffsetTwice(t *testing.T) {
	eachSeed(t, 12, func(t *testing.T, seed uint64) { aloneRun(t, seed, true) })
}

// Any replica survives a random moment of a move, recovers through power cuts with its whole log, and grows again.
func TestRecover_anyReplicaKeepsItsLogAndGrowsAgain(t *testing.T) {
	eachSeed(t, 24, func(t *testing.T, seed uint64) {
		s := newSim(t, seed, 4)
		s.faults.maxDisk = 20 * time.Millisecond
		s.create(1, 3)
		s.put(1, 20)
		s.reassign(1, s.replicas(1, 1, 2, 3)...)
		clients := randomClients(groupIDs(1))
		for range s.rng.IntN(40) {
			s.disturb(groupIDs(1))
			for _, c := range clients {
				c.act(s)
			}
			s.run(Time(s.rng.Int64N(int64(15 * time.Millisecond))))
		}
		left := s.rng.IntN(4)
		s.loseAllBut(left)
		g := s.group(left, 1)
		if g == nil || g.checkFilled() != nil {
			if err := s.recover(left, 1); !errors.Is(err, record.ErrRefused) {
				t.Fatalf("an unfinished replica: %v", err)
			}
		}
		if g == nil {
			return
		}
		next, term, r := g.pos.next, g.raft.term, Recover{Group: 1, Replica: g.replica, Term: recoverTerm, Partial: true}
		if seed%2 == 0 || g.checkFilled() != nil {
			next += 1 << 33
			r.Resume = next
		}
		request := func(done func(error)) Event { r := r; r.Done = done; return &r }
		for range s.rng.IntN(3) {
			s.step(left, request(func(error) {}))
			s.run(Time(s.rng.Int64N(int64(40 * time.Millisecond))))
			s.crash(left, true)
			s.boot(left)
		}
		if err := s.answerTo(left, request); err != nil {
			t.Fatal(err)
		}
		s.await("the only member leads", 5*time.Second, s.has(1, g.replica))
		if g = s.group(left, 1); g.pos.high != next || g.raft.term < recoverTerm {
			t.Fatalf("offset %d in epoch %d, after offset %d in epoch %d", g.pos.high, g.raft.term, next, term)
		}
		kept := s.contents(left, 1)
		for _, r := range s.produced {
			r.acked = r.acked && kept[r.offset] == r.value
		}
		voters := []record.ReplicaID{g.replica}
		for _, i := range []int{(left + 1) % 4, (left + 2) % 4} {
			voters = append(voters, record.MakeReplicaID(s.nodes[i].id, 99))
		}
		s.heal()
		s.assign(&Assignment{Group: 1, Voters: voters, MaxBatch: 1 << 20})
		s.await("three voters", 30*time.Second, s.has(1, voters...))
		s.finish(groupIDs(1))
	})
}

// loseAllBut wipes the disks of the other nodes and restarts the survivor. The laws forget what was committed.
func (s *sim) loseAllBut(left int) {
	for i, n := range s.nodes {
		if n.up {
			s.crash(i, true)
		}
		if i != left {
			n.store = newMemStore()
		}
	}
	s.assigned, s.net, s.laws = nil, slices.Delete(s.net, 0, len(s.net)), newLaws(s)
	s.boot(left)
}
