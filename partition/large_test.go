package partition

import (
	"bytes"
	"errors"
	"testing"
	"time"

	"edged/record"
)

const (
	tenMbit = 10_000_000 / 8 // bytes per second
	// largeKey makes a batch that takes 3.4 s to one follower: longer than every failure timeout.
	largeKey = 4 << 20
)

// uplinks gives each node of a sim one link of 10 Mbit/s with an unbounded queue, for all its peers and connections.
type uplinks struct {
	*sim
	busyUntil [3]Time
	bytes     int  // sent by all nodes
	longest   Time // that a frame has taken
}

// slowSim returns three nodes, of which the first leads groups 1 and 2. They have room for only one large message.
func slowSim(t *testing.T, with ...func(*sim)) *uplinks {
	u := &uplinks{sim: newSim(t, 1, 3, append(with, func(s *sim) { s.limits.Large, s.limits.Produce = 1<<20, 1<<20 })...)}
	u.faults.fifo = true
	u.faults.full = func(from, _ int, _ Class, size int) bool {
		u.busyUntil[from] = max(u.busyUntil[from], u.now) + Time(size)*time.Second/tenMbit
		u.bytes, u.longest = u.bytes+size, max(u.longest, u.busyUntil[from]-u.now)
		return false
	}
	u.faults.delay = func(from, _ int) Time { return u.busyUntil[from] - u.now + time.Millisecond }
	for _, g := range []record.GroupID{1, 2} {
		a := u.create(g, 3)
		a.MaxBatch = record.MaxBatchBytes
		u.assign(a)
	}
	u.await("leaders", 5*time.Second, func() bool { return u.leader(1) == 0 && u.leader(2) == 0 && u.settled(1, 2)() })
	return u
}

// produceLarge sends a record with a key of size bytes to the leader of a group.
func (u *uplinks) produceLarge(g record.GroupID, size int) *simRecord {
	u.key = make([]byte, size)
	for i := range size / 1000 {
		u.key[i*1000] = byte(i)
	}
	r := u.newRecord(g, AcksAll)
	u.produce(u.leader(g), r)
	if r.err != nil {
		u.t.Fatal(r.err)
	}
	u.key = nil
	return r
}

// wantCopies checks that all replicas hold the same bytes, and that the network has carried at most so many large keys.
func (u *uplinks) wantCopies(copies float64, size int, groups ...record.GroupID) {
	u.t.Helper()
	u.await("equal replicas", time.Minute, u.settled(groups...))
	u.check(groups...)
	if got := float64(u.bytes) / float64(size); got > copies+0.1 {
		u.t.Errorf("the network carried the record %.2f times, want %v", got, copies)
	}
}

func (u *uplinks) campaigns() (n int64) {
	for _, node := range u.nodes {
		n += node.core.stats.Campaigns
	}
	return n
}

func TestLarge_delaysNoHeartbeatAndNoOtherPartition(t *testing.T) {
	u := slowSim(t)
	campaigns := u.campaigns()
	large, behind := u.produceLarge(1, 16<<20), u.newRecord(1, AcksAll)
	u.produce(0, behind)
	var slowest Time
	for !large.done && u.now < time.Minute {
		r := u.put(2, 1)[0]
		slowest = max(slowest, r.ackedAt-r.sentAt)
		u.run(200 * time.Millisecond)
		if lags := u.nodes[0].core.Lagging(); len(lags) > 0 && !large.done {
			t.Fatalf("at %v replicas count as lagging: %v", u.now, lags)
		}
	}
	u.wantCopies(2, 16<<20, 1, 2)
	took := large.ackedAt - large.sentAt
	t.Logf("the record took %v, others at most %v, a frame at most %v", took, slowest, u.longest)
	if !large.acked || !behind.acked || took > 29*time.Second {
		t.Errorf("after %v the large record got %v, and the one behind it %v", took, large.err, behind.err)
	}
	if slowest > 150*time.Millisecond || u.longest > 100*time.Millisecond || u.campaigns() != campaigns {
		t.Errorf("another partition waited %v, a frame %v; %d campaigns", slowest, u.longest, u.campaigns()-campaigns)
	}
}

func TestLarge_aLeaderThatDiesHalfWayIsReplacedAtOnce(t *testing.T) {
	u := slowSim(t)
	u.produceLarge(1, largeKey)
	u.run(3 * time.Second)
	u.crash(0, false)
	u.await("new leaders", 1300*time.Millisecond, u.led(1, 2))
	u.put(1, 1)
	for _, n := range u.nodes[1:] {
		if n.core.sessions[1].receiving != nil {
			t.Errorf("node %d keeps a part of the record", n.id)
		}
	}
}

func TestLarge_resumesAfterALostConnection(t *testing.T) {
	u := slowSim(t)
	r := u.produceLarge(1, largeKey)
	u.run(3 * time.Second)
	u.sever(0, 1)
	u.sever(0, 2)
	u.await("the answer", 6*time.Second, func() bool { return r.acked })
	u.wantCopies(2, largeKey, 1)
}

// The leader reads the entries outside its iterations, one at a time, and reports progress meanwhile.
func TestLarge_aFollowerThatWasAwayCatchesUp(t *testing.T) {
	u := slowSim(t)
	u.crash(2, true)
	for _, g := range []record.GroupID{1, 2} {
		r := u.produceLarge(g, largeKey)
		u.await("the answer", 5*time.Second, func() bool { return r.acked })
	}
	u.run(time.Second)
	leader, reads := u.nodes[0].core, 0
	var pending []func() Event
	leader.cfg.Background = func(read func() Event) { pending, reads = append(pending, read), reads+1 }
	leader.Lagging()
	u.boot(2)
	var confirmed int64
	for !u.settled(1, 2)() && u.now < time.Minute {
		if u.run(500 * time.Millisecond); len(pending) > 0 {
			u.step(0, pending[0]())
			pending = pending[1:]
		}
		for _, b := range leader.Behind() {
			confirmed = max(confirmed, b.LargeBytes)
		}
	}
	u.wantCopies(4, largeKey, 1, 2)
	if reads != 2 || confirmed < largeKey || u.longest > 100*time.Millisecond {
		t.Errorf("%d reads, %d bytes reported as progress, a frame took %v", reads, confirmed, u.longest)
	}
}

func TestLarge_aFollowerTakesOneAtATimeFromTwoLeaders(t *testing.T) {
	u := slowSim(t)
	u.step(0, &TransferRequest{Group: 2, To: 2, Done: func(error) {}})
	u.await("the transfer", time.Second, func() bool { return u.leader(2) == 1 })
	u.produceLarge(1, largeKey)
	u.produceLarge(2, largeKey)
	u.await("equal replicas", time.Minute, func() bool {
		if s := u.nodes[2].core.sessions; s[1].receiving != nil && s[2].receiving != nil {
			t.Fatal("node 3 receives two large messages")
		}
		return u.settled(1, 2)()
	})
	u.wantCopies(4, largeKey, 1, 2)
}

func TestLarge_isNotSentToAFullDisk(t *testing.T) {
	u := slowSim(t)
	u.step(2, DiskRoom{Full: true, Tight: true})
	r := u.produceLarge(1, largeKey)
	u.run(20 * time.Second)
	if !r.acked || u.bytes > largeKey*11/10 {
		t.Fatalf("acknowledged: %v; %d bytes were sent", r.acked, u.bytes)
	}
	u.step(2, DiskRoom{})
	u.wantCopies(2, largeKey, 1)
}

func TestLarge_aLongWriteIsNoStalledDisk(t *testing.T) {
	u := slowSim(t)
	u.nodes[0].slow = 4 * time.Second
	u.produceLarge(1, 8<<20)
	u.run(6 * time.Second)
	if u.leader(1) != 0 || u.leader(2) != 0 || u.nodes[0].core.avoidsLeadership() {
		t.Errorf("nodes %d and %d lead", u.leader(1)+1, u.leader(2)+1)
	}
}

// paddedMachine has a snapshot that takes longer than Timing.SnapshotTimeout at 10 Mbit/s.
type paddedMachine struct{ testMachine }

var snapshotPadding = bytes.Repeat([]byte{7}, 2<<20)

func (m *paddedMachine) Snapshot() []byte {
	return append(m.testMachine.Snapshot(), snapshotPadding...)
}

func (m *paddedMachine) Restore(b []byte) error {
	state, ok := bytes.CutSuffix(b, snapshotPadding)
	if !ok && len(b) > 0 {
		return errors.New("damaged padding")
	}
	return m.testMachine.Restore(state)
}

func TestLarge_aSnapshotIsSentOnce(t *testing.T) {
	for name, pieces := range map[string]bool{"in pieces": true, "whole to older software": false} {
		t.Run(name, func(t *testing.T) {
			u := slowSim(t, func(s *sim) {
				s.machine = func(int, record.GroupID) StateMachine { return &paddedMachine{} }
				if pieces {
					s.timing.SnapshotTimeout = time.Second
				}
			})
			u.crash(2, true)
			for range 20 {
				u.propose(0, 1, "command")
				u.run(20 * time.Millisecond)
			}
			if !pieces {
				u.faults.tap = withoutPieces(t)
				u.faults.delay = nil
			}
			u.boot(2)
			u.await("the snapshot", 5*time.Second, func() bool { return u.group(2, 1).machine.(*paddedMachine).count == 20 })
			if u.bytes > len(snapshotPadding)*11/10 || (pieces && u.longest > 100*time.Millisecond) {
				t.Errorf("%d bytes were sent, a frame took %v", u.bytes, u.longest)
			}
		})
	}
}

// withoutPieces makes the third node look like older software: its heartbeats lack flagPieces, and it takes no offer.
func withoutPieces(t *testing.T) func(simFrame) bool {
	return func(f simFrame) bool {
		for r := (frameReader{b: f.payload[frameHeadSize:]}); len(r.b) > 0; {
			switch kind := r.u8(); {
			case kind == itemRaft:
				r.raft()
			case kind == itemHeartbeat && f.from == 2:
				r.take(19)[2] &^= flagPieces
			case kind == itemOffer && f.to == 2:
				t.Fatal("older software got an offer")
			default:
				return false
			}
		}
		return false
	}
}

// Many batches are large here, so the laws are checked for pieces that are lost, repeated and reordered.
func TestLarge_randomFaults(t *testing.T) {
	eachSeed(t, 12, func(t *testing.T, seed uint64) {
		s := randomSim(t, seed, func(s *sim) { s.limits.Message, s.limits.Whole, s.limits.Large = 1<<10, 1<<10, 64<<10 })
		groups, key := groupIDs(2), make([]byte, 40<<10)
		for _, g := range groups {
			s.create(g, len(s.nodes))
		}
		clients := randomClients(groups)
		for range 200 {
			s.disturb(groups)
			lose(clients, s)
			for _, c := range clients {
				if s.key = nil; s.rng.IntN(16) == 0 {
					s.key = key
				}
				c.act(s)
			}
			s.run(Time(s.rng.Int64N(int64(80 * time.Millisecond))))
		}
		s.key = nil
		s.heal()
		s.await("equal replicas", 5*time.Minute, s.settled(groups...))
		s.finish(groups)
	})
}
