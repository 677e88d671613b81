package partition

import (
	"testing"
	"time"

	pb "go.etcd.io/raft/v3/raftpb"
)

// Law 2. A voter that forgot its vote could give two candidates a majority in the same epoch.
func TestEpoch_aRestartedVoterGrantsNoSecondVote(t *testing.T) {
	s, voter := settledTrio(t, 1)
	first, second := (voter+1)%3, (voter+2)%3
	term := s.group(voter, 1).raft.term + 1
	grants := func(candidate int) bool {
		var answer *pb.Message
		s.faults.tap = func(f simFrame) bool {
			if m := raftIn(f, pb.MsgVoteResp); m != nil {
				answer = m
			}
			return true // No frame arrives, so no real election interferes.
		}
		g, from := s.group(voter, 1), s.replica(candidate, 1)
		request := &pb.Message{
			Type: pb.MsgVote.Enum(), From: new(uint64(from)), To: new(uint64(g.replica)), Term: new(term),
			Index: new(g.log.last), LogTerm: new(g.log.term(g.log.last)),
			Context: []byte("CampaignTransfer"), // Raft ignores other requests while it has a leader.
		}
		s.step(voter, Inspect{func(c *Core) { c.peerRaft(c.session(from.Node()), 1, request) }})
		s.flush(voter)
		s.await("the voter's answer", time.Second, func() bool { return answer != nil })
		return !answer.GetReject()
	}

	if !grants(first) {
		t.Fatal("the first candidate gets no vote")
	}
	s.crash(voter, true)
	s.boot(voter)
	if got := s.group(voter, 1).raft.term; got != term {
		t.Errorf("the voter restarts in epoch %d after a vote in epoch %d", got, term)
	}
	if grants(second) {
		t.Errorf("two candidates get the vote of epoch %d", term)
	}
}

// Law 4. Until its first commit, a new leader's high watermark may be below a record that was acknowledged.
func TestEpoch_aNewLeaderServesOnlyAfterItsFirstCommit(t *testing.T) {
	s, former := settledTrio(t, 1)
	acknowledged := s.put(1, 1)[0]
	s.faults.tap = func(f simFrame) bool { return raftIn(f, pb.MsgAppResp) != nil }
	s.crash(former, true)
	var elected *group
	s.await("an election", time.Second, func() bool {
		for _, survivor := range []int{(former + 1) % 3, (former + 2) % 3} {
			if g := s.group(survivor, 1); g.raft.role == RoleLeader {
				elected = g
			}
		}
		return elected != nil
	})
	serves := func() bool { return elected.part.View().Serving }

	s.run(100 * time.Millisecond)
	if serves() {
		t.Fatal("the leader serves although no follower has confirmed an entry of its epoch")
	}
	s.faults.tap = nil
	s.await("a leader that serves", 2*time.Second, serves)
	if high := elected.part.HighWatermark(); high <= acknowledged.offset {
		t.Errorf("the high watermark is %d, and offset %d was acknowledged", high, acknowledged.offset)
	}
}
