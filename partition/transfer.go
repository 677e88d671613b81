package partition

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"edged/record"

	pb "go.etcd.io/raft/v3/raftpb"
	"go.etcd.io/raft/v3/tracker"
)

// transferWithin is how many entries the target of a transfer may be behind: a group takes no
// produce until the target has caught up.
const transferWithin = 256

// transfer starts to hand a group to another node.
func (c *Core) transfer(r *TransferRequest) {
	g := c.find(r.Group)
	if g == nil || g.damaged != nil || c.failed != nil {
		r.Done(c.unavailableError(g))
		return
	}
	c.refresh(g)
	if g.raft.role != RoleLeader {
		r.Done(c.notLeader(g))
		return
	}
	if r.To == c.cfg.Node {
		r.Done(nil)
		return
	}
	var obstacles []string
	for _, v := range g.byPreference() {
		isWanted := v.Node() == r.To || (r.To == record.NoNode && v != g.replica)
		if !isWanted {
			continue
		}
		if c.startTransfer(g, v, causeRequest) {
			r.Done(nil)
			return
		}
		obstacles = append(obstacles, fmt.Sprintf("node %d cannot lead now: %s", v.Node(), c.transferObstacle(g, v)))
	}
	text := "that node cannot lead now: it has no replica that votes"
	switch {
	case len(obstacles) > 0:
		text = strings.Join(obstacles, "; ")
	case r.To == record.NoNode:
		text = "no other replica can lead now, because none votes"
	}
	r.Done(&record.Error{Code: record.ErrRefused.Code, Message: text})
}

// transferObstacle returns why a replica on another node cannot take a group over now, or "" if the replica can.
func (c *Core) transferObstacle(g *group, to record.ReplicaID) string {
	pr, isMember := g.progress(to)
	switch {
	case g.election.transferTo != 0:
		return "another transfer is under way"
	case !isMember || !slices.Contains(g.conf.Voters, to):
		return "it has no replica that votes"
	case !c.live(to.Node()):
		return "it is not connected"
	case c.sessions[to.Node()].fullDisk:
		return "its disk is nearly full"
	case pr.State != tracker.StateReplicate || pr.Match+transferWithin < g.log.last:
		return "its replica is not up to date"
	case c.sessions[to.Node()].avoidsLeadership: // A heartbeat has one flag for all of these causes.
		return "it avoids leadership, because its records did not arrive in the last 5 minutes (check the MTU), " +
			"or its disk is slow or short of room, or it is stopping"
	}
	return ""
}

// startTransfer hands a group to a voter that is live and nearly caught up.
func (c *Core) startTransfer(g *group, to record.ReplicaID, cause handoverCause) bool {
	if to.Node() == c.cfg.Node || g.damaged != nil || c.transferObstacle(g, to) != "" {
		return false
	}
	c.beginTransfer(g, to, cause)
	return true
}

// beginTransfer holds the group's new records back, until the voter has taken over or the time is up.
func (c *Core) beginTransfer(g *group, to record.ReplicaID, cause handoverCause) {
	g.election.cause = cause
	g.election.reason = cause.text(c.cfg.Node, to.Node())
	g.election.transferTo = to
	g.election.transferUntil = c.now + c.transferTimeout(g)
	c.wakeGroup(g)
	c.markDirty(g, true)
}

// leave hands over a group whose leader is to lose its vote. All successors may have slow disks, and then they avoid
// leadership, and lag behind a busy log, for ever. So a successor with all committed entries is good enough: commits
// wait for its disk already.
func (c *Core) leave(g *group, successors []record.ReplicaID) {
	if c.now < g.election.leavesAfter || c.handOver(g, successors, causeLeaving) {
		return
	}
	for _, r := range successors {
		pr, isMember := g.progress(r)
		if !isMember || !c.live(r.Node()) {
			continue
		}
		s := c.session(r.Node())
		if pr.Match >= g.raft.commit && !s.hasResigned && !s.fullDisk {
			c.beginTransfer(g, r, causeLeaving)
			return
		}
	}
}

// syncsOfTransfer is how many syncs a transfer may wait for: two until the log is committed, and two until the target
// has saved its own vote.
const syncsOfTransfer = 4

// transferTimeout returns how long a transfer may take. A leader that gives up earlier takes records again while its
// successor campaigns. Their outcome is then unknown, and the successor loses the election if a voter has got them.
func (c *Core) transferTimeout(g *group) Time {
	return c.cfg.Timing.Transfer + syncsOfTransfer*c.slowestSync(g)
}

// triggerTransfer starts Raft's transfer once the whole log is committed, and so answered. Raft alone would start it as
// soon as the target has all entries. The target would commit them, but only this leader can answer the producers.
func (c *Core) triggerTransfer(g *group) {
	if g.election.transferTo == 0 || g.pos.committed < g.log.last || g.raft.node.BasicStatus().LeadTransferee != 0 {
		return
	}
	c.guard(g, func() { g.raft.node.TransferLeader(uint64(g.election.transferTo)) })
	if g.raft.node.BasicStatus().LeadTransferee == 0 { // Raft refuses: the target has lost its vote meanwhile
		g.election.transferTo, g.election.transferUntil, g.election.reason = 0, 0, ""
	}
	c.markDirty(g, true)
}

// expireTransfer aborts a transfer that has timed out, or whose target is not live. Raft would do so later, and accept
// no proposals until then. It is harmless if the target campaigns anyway.
func (c *Core) expireTransfer(g *group) {
	if g.election.transferTo == 0 || c.now < g.election.transferUntil && c.live(g.election.transferTo.Node()) {
		return
	}
	g.election.transferTo, g.election.transferUntil, g.election.reason = 0, 0, ""
	// Without this pause, a leader that must leave would hold records back for as long as its handovers fail.
	g.election.leavesAfter = c.now + c.cfg.Timing.Transfer
	c.guard(g, func() { g.raft.node.TransferLeader(uint64(g.replica)) }) // a transfer to itself aborts the transfer
	c.markDirty(g, true)
}

// repeatTransfer asks the target of a transfer to campaign again. Raft asks only once, and the target ignores that
// until it has applied each change of the voters. A leader that leaves hands over right after such a change, so without
// a repetition its partition would take no records until the transfer times out.
func (c *Core) repeatTransfer(g *group) {
	to := g.election.transferTo
	if to == 0 || g.raft.node.BasicStatus().LeadTransferee != uint64(to) {
		return
	}
	if pr, _ := g.progress(to); pr.Match == g.log.last {
		c.askToCampaign(g, to)
	}
}

// askToCampaign sends the message with which Raft hands a group over.
func (c *Core) askToCampaign(g *group, to record.ReplicaID) {
	c.send(g, &pb.Message{
		Type: pb.MsgTimeoutNow.Enum(), From: new(uint64(g.replica)), To: new(uint64(to)), Term: new(g.raft.term),
	})
}

// handOver starts a transfer to the first of the voters that can take it.
func (c *Core) handOver(g *group, voters []record.ReplicaID, cause handoverCause) bool {
	return slices.ContainsFunc(voters, func(v record.ReplicaID) bool { return c.startTransfer(g, v, cause) })
}

// resign transfers the leadership of all groups away, where possible.
func (c *Core) resign() {
	if !c.resigning {
		for _, s := range c.peers {
			s.announced = 0 // A heartbeat is due at once, so that an idle peer does not take the stop for a crash.
		}
	}
	c.resigning = true
	for _, g := range c.order {
		if g.raft.role == RoleLeader {
			c.handOver(g, g.byPreference(), causeStop)
		}
	}
}

// byPreference are a group's voters, in the order of the assignment first.
func (g *group) byPreference() []record.ReplicaID {
	var out []record.ReplicaID
	if g.conf.target != nil {
		for _, v := range g.conf.target.Voters {
			if slices.Contains(g.conf.Voters, v) {
				out = append(out, v)
			}
		}
	}
	for _, v := range g.conf.Voters {
		if !slices.Contains(out, v) {
			out = append(out, v)
		}
	}
	return out
}

// returnRetry is the wait before a return that was not possible is tried again.
const returnRetry = 5 * time.Second

// leadBeforeReturn is the least time for which a node leads before it returns the leadership. After a transfer, the
// assignment that makes the new leader the preferred one arrives within that time.
const leadBeforeReturn = 5 * time.Second

// returnLeadership transfers one group back to its preferred leader. For Timing.CalmBeforeReturn, that node must have
// been up, have reached as many nodes as this one, and have copied no backlog.
func (c *Core) returnLeadership() {
	c.next.returnLeader = never
	if c.resigning {
		return
	}
	for _, g := range c.lists.nonPreferred {
		if !c.isNonPreferred(g) {
			continue // reassigned in this iteration
		}
		to := g.conf.target.Voters[0]
		if !c.live(to.Node()) {
			continue // markAlive schedules another attempt
		}
		s := c.sessions[to.Node()]
		calm := max(s.liveSince, s.reach.lowerAt, s.copiedAt) + c.cfg.Timing.CalmBeforeReturn
		calm = max(calm, g.raft.leadSince+min(leadBeforeReturn, c.cfg.Timing.CalmBeforeReturn))
		if calm > c.now {
			c.next.returnLeader = min(c.next.returnLeader, calm)
			continue
		}
		if g.raft.serving && g.reached() && c.largeSendTo(g, to) == nil &&
			c.startTransfer(g, to, causePreference) {
			c.next.returnLeader = c.now + c.cfg.Timing.ReturnEvery
			return
		}
		c.next.returnLeader = min(c.next.returnLeader, c.now+returnRetry)
	}
}

// Transferring counts the groups that this node leads and that have another live voter. It retries their transfers. A
// stopping node waits until it returns 0.
func (c *Core) Transferring() int {
	n := 0
	for _, g := range c.order {
		if g.raft.role != RoleLeader {
			continue
		}
		voters := g.byPreference()
		if slices.ContainsFunc(voters, func(v record.ReplicaID) bool { return v != g.replica && c.live(v.Node()) }) {
			n++
			c.handOver(g, voters, causeStop)
		}
	}
	return n
}
