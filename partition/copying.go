package partition

import pb "go.etcd.io/raft/v3/raftpb"

// A follower *copies* while it gets entries that may have been committed more than Timing.InSync ago. Its size then
// grows faster than its topic, and its node's link and card are busy. A follower that is always a few entries behind
// does not copy, and neither does a follower that takes some seconds for a burst.
//
// Only the follower knows that it copies, because its partitions have several leaders. So its node tells all peers with
// each heartbeat, and leadership returns to the node only after the copy; see returnLeadership.

// backlog is how far a follower is behind the commits of its leader.
type backlog struct {
	// commit is a commit index that a leader has named. It is replaced once the local log has reached it.
	commit uint64
	// since is the earliest time at which the entries that the log lacks up to commit can have been committed.
	since Time
	// appendedAt is when the last append with entries has arrived.
	appendedAt Time
}

// longAgo is before any time of a Core, and so far from the least Time that a difference does not overflow.
const longAgo = -never / 2

// noteAppend takes an append with entries before Raft gets it.
func (c *Core) noteAppend(g *group, m *pb.Message) {
	b := &g.backlog
	if g.log.last >= b.commit {
		b.commit = m.GetCommit()
		b.since = b.appendedAt
	}
	b.appendedAt = c.now
	if g.log.last < b.commit && c.now-b.since > c.cfg.Timing.InSync {
		c.noteCopy(g, m.GetCommit())
	}
}

// noteCopy records that a follower copies the entries up to an index.
func (c *Core) noteCopy(g *group, index uint64) {
	g.part.copiesUpTo.Store(max(index, g.part.CopiesUpTo()))
	c.copiedAt = c.now
}

// announceCopy tells a peer if a local replica has copied since the last heartbeat to that peer.
func (c *Core) announceCopy(s *session) {
	if c.copiedAt > s.heartbeatAt {
		c.addItem(s, wakeItem(nil))
	}
}
