package partition

import (
	"slices"
	"time"

	"edged/record"
)

// This file counts the leaders that were lost without a handover, and the occasions of those losses. It decides
// nothing. A change of leader alone does not count, because planned work changes leaders too.
//
// For example, node 3 leads 20 groups and crashes. Nodes 1 and 2 each count 20 leaders and one occasion. If node 3
// crashes again before its groups have returned, the nodes count another occasion and no leader.

// occasionSlack covers the delays of a busy node in the length of an occasion.
const occasionSlack = time.Second

// noteSilentLeader is called before a follower forgets a leader whose node is dead or overdue.
func (c *Core) noteSilentLeader(leader *session) {
	if !leader.hasResigned {
		c.countLostLeader()
	}
}

// noteDeadPeer counts an occasion if the peer is a preferred leader. A node that keeps crashing leads nothing, because
// leadership returns only after Timing.CalmBeforeReturn.
func (c *Core) noteDeadPeer(s *session) {
	prefersPeer := func(g *group) bool {
		target := g.conf.target
		return target != nil && len(target.Voters) > 0 && target.Voters[0].Node() == s.node
	}
	if !s.hasResigned && slices.ContainsFunc(c.order, prefersPeer) {
		c.countLossOccasion()
	}
}

// noteStepDown is called when this node stops leading a group, before the group forgets its transfer.
func (c *Core) noteStepDown(g *group) {
	handsOver := g.election.transferTo != 0 || g.inHandover()
	// A leader that continues alone steps down only to elect itself.
	if handsOver || g.alone.busy || !g.isVoter(g.replica) {
		return
	}
	hasResigned := func(n record.NodeID) bool { return c.session(n).hasResigned }
	wasReplaced := g.raft.term > g.raft.ledTerm
	// A leader also loses its majority when a follower stops in good order, or is the first to delete the topic.
	wasCutOff := slices.ContainsFunc(g.conf.nodes, c.suspects) && !slices.ContainsFunc(g.conf.nodes, hasResigned)
	if wasReplaced || wasCutOff {
		c.countLostLeader()
	}
}

func (c *Core) countLostLeader() {
	if !c.resigning { // A node that stops closes its own connections.
		c.stats.LeadersLost++
		c.countLossOccasion()
	}
}

// countLossOccasion begins an occasion, unless the last occasion still lasts. An occasion lasts until an idle peer has
// timed out and a leader has then missed its majority, which takes Raft up to two election timeouts.
func (c *Core) countLossOccasion() {
	if c.resigning || c.now < c.lossOccasionEnds {
		return
	}
	t := c.cfg.Timing
	electionTimeout := Time(t.ElectionTicks) * t.Tick
	c.lossOccasionEnds = c.now + t.DeadIdle + 2*electionTimeout + occasionSlack
	c.stats.LeaderLossOccasions++
}
