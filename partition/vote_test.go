package partition

import (
	"testing"
	"time"

	"edged/record"

	pb "go.etcd.io/raft/v3/raftpb"
)

// raftIn finds the first Raft message of a type in a frame.
func raftIn(f simFrame, t pb.MessageType) *pb.Message {
	_, items, err := decodeEnvelope(f.payload)
	if err != nil {
		return nil
	}
	for r := (frameReader{b: items}); len(r.b) > 0 && r.err == nil; {
		if r.u8() != itemRaft {
			return nil
		}
		if _, m := r.raft(); m.GetType() == t {
			return m
		}
	}
	return nil
}

// staleVote plays the schedule in which a vote outlives its reason. The leader and nodes 3 to 5
// commit an entry that node 1 has only in memory. Node 1 asks for votes with it, loses power
// and with it the entry and its term, comes back, stands in the same term again, and now the old
// answers of the others arrive. If they count, node 1 leads without the committed entry. (Of
// three nodes it could not: the second vote would be its own, and that waits for its disk.)
func staleVote(t testing.TB) {
	s := newSim(t, 1, 5, func(s *sim) { s.faults.fifo, s.laws.harmOnly = true, true })
	s.create(1, 5)
	s.await("a leader", time.Second, s.led(1))
	for s.leader(1) != 1 {
		s.step(max(s.leader(1), 0), &TransferRequest{Group: 1, To: 2, Done: func(error) {}})
		s.run(50 * time.Millisecond)
	}
	s.put(1, 5)
	s.await("all equal", time.Second, s.settled(1))
	s.nodes[0].slow = 10 * time.Second
	s.put(1, 1)
	s.run(20 * time.Millisecond)

	for i := 2; i < 5; i++ {
		s.nodes[i].core.resigning = true // they vote and do not stand
	}
	var grants []simFrame
	s.faults.tap = func(f simFrame) bool {
		for _, t := range []pb.MessageType{pb.MsgPreVoteResp, pb.MsgVoteResp} {
			if m := raftIn(f, t); m != nil && !m.GetReject() && f.to == 0 {
				grants = append(grants, f)
				return t == pb.MsgVoteResp // these wait in a queue while node 1 dies
			}
		}
		return false
	}
	s.crash(1, true)
	s.stand(0, 1)
	s.run(30 * time.Millisecond)

	s.nodes[0].disk = nil // nothing of the running commit is on the disk
	s.crash(0, true)
	s.faults.tap = func(f simFrame) bool { // what they say now comes late
		return f.to == 0 && (raftIn(f, pb.MsgPreVoteResp) != nil || raftIn(f, pb.MsgVoteResp) != nil)
	}
	s.nodes[0].slow = 0
	s.boot(0)
	s.stand(0, 1)
	for _, f := range grants {
		s.run(10 * time.Millisecond)
		s.step(0, PeerFrame{s.nodes[f.from].id, f.boot, f.payload})
		s.flush(0)
	}
	s.run(20 * time.Millisecond)
	s.faults.tap = nil
	for i := 2; i < 5; i++ {
		s.nodes[i].core.resigning = false
		s.nodes[i].core.campaignsDirty = true
	}
	s.finish(groupIDs(1))
}

// stand makes a node campaign at once.
func (s *sim) stand(i int, g record.GroupID) {
	s.nodes[i].core.campaign(s.group(i, g))
	s.flush(i)
}

// A vote request that leaves before the candidate's own save can outlive the log it speaks for, and would elect a
// leader without an acknowledged record.
func TestVote_grantToAnEarlierLifeElectsNobody(t *testing.T) { staleVote(t) }

// An answer that waits for the voter's own disk while the candidate is restarted is not sent to
// its next run: the frame would name that run and pass there.
func TestVote_answerThatWaitsForTheDiskDiesWithWhoAsked(t *testing.T) { lateAnswer(t) }

func lateAnswer(t testing.TB) {
	s := newSim(t, 1, 3, func(s *sim) { s.laws.harmOnly = true })
	s.create(1, 3)
	s.await("a leader", time.Second, s.led(1))
	s.put(1, 1)
	s.await("all equal", time.Second, s.settled(1))
	l := s.leader(1)
	a, b := (l+1)%3, (l+2)%3
	s.nodes[b].slow = time.Second
	s.crash(l, true)
	s.nodes[b].core.resigning = true
	s.stand(a, 1)
	s.await("the voter has the vote on its way to the disk", 100*time.Millisecond, func() bool {
		return s.group(b, 1).log.hs.Vote == s.replica(a, 1)
	})
	s.crash(a, true)
	s.boot(a)
	s.faults.tap = func(f simFrame) bool {
		if m := raftIn(f, pb.MsgVoteResp); m != nil && f.from == b {
			s.fail("the vote of term %d was sent to the next life", m.GetTerm())
		}
		return false
	}
	s.pause(a)
	s.run(1500 * time.Millisecond)
	s.faults.tap = nil
	s.nodes[b].slow, s.nodes[b].core.resigning = 0, false
	s.finish(groupIDs(1))
}

// The result of an election may take longer than the next candidate waits: who has given its vote does not stand against the
// winner.
func TestVote_oneTransferIsOneElection(t *testing.T) {
	next := 0
	s := newSim(t, 5, 3, func(s *sim) {
		s.faults.delay = func(from, _ int) Time {
			if from == next {
				return 6 * time.Millisecond
			}
			return time.Millisecond
		}
	})
	s.ready(1)
	for i := range s.nodes {
		s.nodes[i].slow = 14 * time.Millisecond
	}
	for range 6 {
		s.put(1, 1)
		l := s.leader(1)
		epoch := s.group(l, 1).raft.term
		next = (l + 1) % 3
		s.step(l, &TransferRequest{Group: 1, To: s.nodes[next].id, Done: func(error) {}})
		s.run(time.Second)
		if now := s.group(next, 1).raft.term; s.leader(1) != next || now != epoch+1 {
			s.fail("node %d leads in epoch %d after a transfer to node %d in epoch %d", s.leader(1)+1, now, next+1, epoch)
		}
	}
}

// A stall or a slow fsync can make both survivors of a leader ask for pre-votes at the same moment. If both then became
// candidates, each would vote for itself, and the next election would begin 300 to 500 ms later.
func TestVote_crossingCampaignsNeedOneElection(t *testing.T) {
	const stall = 300 * time.Millisecond // longer than any voter waits before its campaign
	const election = 50 * time.Millisecond
	eachSeed(t, 20, func(t *testing.T, seed uint64) {
		s, leader := settledTrio(t, seed)
		term := s.group(leader, 1).raft.term
		survivors := []int{(leader + 1) % 3, (leader + 2) % 3}
		s.crash(leader, true)
		s.run(time.Millisecond)
		for _, i := range survivors {
			s.pause(i)
		}
		s.run(stall)
		for _, i := range survivors {
			s.resume(i)
		}
		s.await("a leader", election, s.led(1))
		s.expectTerm(term + 1)
	})
}

// Pre-vote requests and grants wait for the saves before them, so slow disks release them together and in any order.
func TestVote_slowDisksNeedOneElection(t *testing.T) {
	for _, fsync := range []Time{120 * time.Millisecond, 200 * time.Millisecond} {
		t.Run(fsync.String(), func(t *testing.T) {
			eachSeed(t, 20, func(t *testing.T, seed uint64) {
				s, leader := settledTrio(t, seed)
				term := s.group(leader, 1).raft.term
				for _, n := range s.nodes {
					n.slow = fsync
				}
				s.produce(leader, s.newRecord(1, AcksAll))
				s.run(2 * s.faults.maxDelay) // Both followers are saving the record.
				s.crash(leader, true)
				s.await("a leader", 5*time.Second, s.led(1))
				s.expectTerm(term + 1)
			})
		})
	}
}

// A voter withdraws for the first in the campaign order. It must still win if that voter gets no grant.
func TestVote_withdrawalForAVoterThatCannotWinEnds(t *testing.T) {
	eachSeed(t, 20, func(t *testing.T, seed uint64) {
		s, leader := settledTrio(t, seed)
		first, second := (leader+1)%3, (leader+2)%3
		if !s.group(first, 1).campaignsBefore(s.replica(first, 1), s.replica(second, 1)) {
			first, second = second, first
		}
		s.faults.tap = func(f simFrame) bool { return f.to == first && raftIn(f, pb.MsgPreVoteResp) != nil }
		s.crash(leader, true)
		s.run(time.Millisecond)
		s.stand(first, 1)
		s.stand(second, 1)
		s.await("the second voter leads", 2*time.Second, func() bool { return s.leader(1) == second })
	})
}

// preferredNode returns the node that spreadTrio prefers for a group.
func preferredNode(g record.GroupID) int { return int(g % 3) }

// spreadTrio returns three nodes with equal logs, each of which is the preferred leader of four groups.
func spreadTrio(t *testing.T, seed uint64) (s *sim, groups []record.GroupID) {
	s = newSim(t, seed, 3, func(s *sim) { s.faults.fifo = true })
	for g := record.GroupID(1); g <= 12; g++ {
		voters := s.replicas(g, preferredNode(g), preferredNode(g+1), preferredNode(g+2))
		s.assign(&Assignment{Group: g, Voters: voters, Initial: voters, MaxBatch: 1 << 20})
		groups = append(groups, g)
	}
	s.await("all equal", 5*time.Second, s.settled(groups...))
	return s, groups
}

// A client that waits for metadata from the missing node knows only the leaders from before the outage.
func TestVote_preferredLeadersLeadAgainAfterAnOutage(t *testing.T) {
	const missing = 2
	for name, outage := range map[string]func(*sim){
		"power cut": func(s *sim) { s.cutPower(0, 1) },
		"no majority": func(s *sim) {
			s.crash(1, true)
			s.run(5 * time.Second)
			s.boot(1)
		},
	} {
		t.Run(name, func(t *testing.T) {
			eachSeed(t, 20, func(t *testing.T, seed uint64) {
				s, groups := spreadTrio(t, seed)
				s.crash(missing, true)
				outage(s)
				s.await("all led", 5*time.Second, s.led(groups...))
				heirs := map[int]bool{}
				for _, g := range groups {
					if preferredNode(g) == missing {
						heirs[s.leader(g)] = true
					} else if s.leader(g) != preferredNode(g) {
						s.fail("group %d is led by node %d, not by node %d", g, s.leader(g), preferredNode(g))
					}
				}
				if len(heirs) != 2 {
					s.fail("the groups of the missing node have gone to the nodes %v", heirs)
				}
			})
		})
	}
}

// A preferred leader that has just returned may be too busy for its turn, so a failover gives it no more first turns
// than any other voter.
func TestVote_aFailoverIgnoresThePreferredLeader(t *testing.T) {
	s, groups := spreadTrio(t, 1)
	s.crash(2, true)
	s.run(time.Millisecond)
	for _, id := range groups {
		g := s.group(0, id)
		byHash := groupHash(id, uint64(s.nodes[0].id)) < groupHash(id, uint64(s.nodes[1].id))
		if g.campaignsBefore(s.replica(0, id), s.replica(1, id)) != byHash {
			s.fail("the order of group %d is not that of the hash", id)
		}
	}
}

// settledTrio returns three nodes with equal logs, on links that keep the order of frames, and their leader.
func settledTrio(t *testing.T, seed uint64) (s *sim, leader int) {
	s = newSim(t, seed, 3, func(s *sim) { s.faults.fifo = true })
	s.ready(1)
	s.put(1, 1)
	s.await("all equal", time.Second, s.settled(1))
	return s, s.leader(1)
}

// expectTerm fails unless group 1 is led in that term.
func (s *sim) expectTerm(want uint64) {
	s.t.Helper()
	if got := s.group(s.leader(1), 1).raft.term; got != want {
		s.fail("the leader was elected in term %d, not in term %d", got, want)
	}
}
