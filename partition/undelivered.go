package partition

import (
	"fmt"
	"slices"
	"time"

	"edged/record"
)

// A network may pass heartbeats and drop records, as with a wrong MTU. The followers then hear their leader, so Raft
// never replaces it, and nothing is committed. Time alone cannot tell that from a slow link, on which a new leader
// would do no better. So the Core asks Config.Undelivered, which knows that the same bytes were sent again and again.
//
// With three voters or more, the leader gives the group up. With two, the follower lacks the leader's last entries and
// can win no election, so one of the two continues alone (stranded.go). The winner must learn of its mark from the
// leader of the metadata. So a node that is cut off from that leader in this way asks the other voter to continue.

const (
	// undeliveredCheckTicks is how many ticks separate two looks at the links.
	undeliveredCheckTicks = 5
	// undeliveredHoldOff is how long a node avoids leadership after it has given some up for this reason. A follower
	// sends no records, so only the next term as a leader can show that the link is mended. transferObstacle names it.
	undeliveredHoldOff = 5 * time.Minute
)

// watchDelivery gives up each group whose uncommitted entries cannot reach a majority, unless it has two voters.
func (c *Core) watchDelivery() {
	if c.cfg.Undelivered == nil || c.ticks%undeliveredCheckTicks != 0 {
		return
	}
	var blocked []record.NodeID
	for _, s := range c.peers {
		if s.awake > 0 && c.undelivered(s.node) {
			blocked = append(blocked, s.node)
		}
	}
	if len(blocked) == 0 {
		return
	}
	c.notifyUnfit()
	for _, g := range slices.Clone(c.lists.awake) {
		hasWork := g.raft.role == RoleLeader && g.pos.committed < g.log.last
		isPair := len(g.conf.Voters) == 2
		if hasWork && !isPair && c.quorumLive(g) && !c.deliversToMajority(g, blocked) {
			c.abdicate(g)
		}
	}
}

// undelivered reports whether a peer is live, and the network keeps dropping the records for that peer.
func (c *Core) undelivered(node record.NodeID) bool {
	return c.cfg.Undelivered != nil && node != c.cfg.Node && c.live(node) && c.cfg.Undelivered(node)
}

// YieldsTo returns the peers that should continue without this node wherever the two are the only voters. They are the
// peers that its records do not reach, while its records do not reach the leader of the metadata either.
func (c *Core) YieldsTo() (peers []record.NodeID) {
	g := c.find(record.MetadataGroup)
	if g == nil || g.raft.lead == 0 || !c.undelivered(g.raft.lead.Node()) {
		return nil
	}
	for _, s := range c.peers {
		if c.undelivered(s.node) {
			peers = append(peers, s.node)
		}
	}
	return peers
}

func (c *Core) deliversToMajority(g *group, blocked []record.NodeID) bool {
	delivered := 0
	for _, v := range g.conf.Voters {
		if c.live(v.Node()) && !slices.Contains(blocked, v.Node()) {
			delivered++
		}
	}
	return delivered > len(g.conf.Voters)/2
}

// abdicate asks the follower with the longest log to campaign. A transfer would wait for that follower to catch up.
// The election is an ordinary one: it keeps every committed entry, and drops the others as any failover does.
func (c *Core) abdicate(g *group) {
	var successor record.ReplicaID
	var longest uint64
	for _, v := range g.conf.Voters {
		if v == g.replica || !c.live(v.Node()) || c.sessions[v.Node()].avoidsLeadership {
			continue
		}
		if pr, ok := g.progress(v); ok && pr.Match >= max(g.pos.committed, longest) {
			successor = v
			longest = pr.Match
		}
	}
	if successor == 0 {
		return
	}
	if c.now >= c.undeliveredUntil {
		c.log.Warn("records do not reach the other nodes, although heartbeats do: giving leadership away")
	}
	c.undeliveredUntil = c.now + undeliveredHoldOff
	g.election.reason = fmt.Sprintf("the records of node %d do not reach the others", c.cfg.Node)
	c.askToCampaign(g, successor)
}
