package partition

import (
	"slices"
	"testing"
	"time"

	"edged/record"

	pb "go.etcd.io/raft/v3/raftpb"
)

// contest is a group of five voters without a leader. Its first node is dead, and no granted pre-vote arrives.
type contest struct {
	*sim
	// campaigns holds when the second node has asked for pre-votes.
	campaigns []Time
}

func newContest(t *testing.T, seed uint64) *contest {
	c := &contest{sim: newSim(t, seed, 5, func(s *sim) { s.faults.fifo = true })}
	c.ready(1)
	c.await("all equal", time.Second, c.settled(1))
	c.onMessage = func(_ record.GroupID, m *pb.Message) {
		isOwn := m.GetType() == pb.MsgPreVote && m.GetFrom() == uint64(c.replica(1, 1))
		if isOwn && !slices.Contains(c.campaigns, c.now) {
			c.campaigns = append(c.campaigns, c.now)
		}
	}
	c.faults.tap = func(f simFrame) bool { return raftIn(f, pb.MsgPreVoteResp) != nil }
	c.crash(0, true)
	return c
}

// awaitLongQuiet runs until every replica has at least 3 s of quiet ahead, and then ends the hindrance.
func (c *contest) awaitLongQuiet() {
	c.await("all are quiet", 10*time.Minute, func() bool {
		return !slices.ContainsFunc([]int{1, 2, 3, 4}, func(i int) bool {
			return c.group(i, 1).election.backoff.quietUntil < c.now+3*time.Second
		})
	})
	c.faults.tap = nil
}

func TestBackoff_theQuietDoublesUpToSixteenSeconds(t *testing.T) {
	eachSeed(t, 20, func(t *testing.T, seed uint64) {
		c := newContest(t, seed)
		c.run(2 * time.Minute)
		var gaps []Time
		for i := 1; i < len(c.campaigns); i++ {
			gaps = append(gaps, c.campaigns[i]-c.campaigns[i-1])
		}
		if gaps[0] > time.Second || gaps[1] > time.Second {
			t.Errorf("the first campaigns are not quick: %v", gaps)
		}
		// A campaign is followed by no quiet if no rival has asked since the last campaign.
		for _, least := range []Time{2 * time.Second, 4 * time.Second, 8 * time.Second} {
			if !slices.ContainsFunc(gaps, func(gap Time) bool { return gap >= least && gap < 2*least }) {
				t.Errorf("no quiet has lasted %v to %v: %v", least, 2*least, gaps)
			}
		}
		if slices.Max(gaps) > 16*time.Second {
			t.Errorf("a quiet has lasted over 16 s: %v", gaps)
		}
	})
}

func TestBackoff_aCampaignThatMeetsSilenceDoesNotCount(t *testing.T) {
	c := newContest(t, 1)
	c.faults.tap = func(f simFrame) bool { return raftIn(f, pb.MsgPreVote) != nil }
	c.run(time.Minute)
	c.faults.tap = nil
	if b := c.group(1, 1).election.backoff; b.campaigns > 0 || len(c.campaigns) < 30 {
		t.Errorf("of %d campaigns, %d have counted", len(c.campaigns), b.campaigns)
	}
	c.await("a leader", 2*time.Second, c.led(1))
}

func TestBackoff_aDeathOrAReturnEndsTheQuiet(t *testing.T) {
	for name, change := range map[string]func(*contest){
		"death": func(c *contest) { c.crash(4, true) },
		"return": func(c *contest) {
			c.boot(0)
			c.nodes[0].core.resigning = true // The returned node only votes.
		},
	} {
		t.Run(name, func(t *testing.T) {
			eachSeed(t, 20, func(t *testing.T, seed uint64) {
				c := newContest(t, seed)
				c.awaitLongQuiet()
				change(c)
				c.await("a leader", time.Second, c.led(1))
			})
		})
	}
}

// A replica that would end its quiet for a rival's request could be kept busy by that rival for ever.
func TestBackoff_aQuietReplicaVotesAndStaysQuiet(t *testing.T) {
	eachSeed(t, 20, func(t *testing.T, seed uint64) {
		c := newContest(t, seed)
		c.awaitLongQuiet()
		before := len(c.campaigns)
		c.faults.tap = func(f simFrame) bool { return raftIn(f, pb.MsgVoteResp) != nil }
		c.nodes[2].core.endBackoffs(c.nodes[0].id)
		c.flush(2)
		c.run(2500 * ms)
		if len(c.campaigns) > before {
			t.Error("a quiet replica has campaigned")
		}
		c.faults.tap = nil
		c.await("the only candidate leads", 400*ms, func() bool { return c.leader(1) == 2 })
	})
}
