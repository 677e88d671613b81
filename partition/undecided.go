package partition

import (
	"slices"
	"time"

	"edged/record"
)

// A leader that steps down does not know whether its uncommitted batches will be committed. It normally says so at
// once, and their producers send them again. That doubles a batch without a producer id, if the next leader has it too.
// So such a batch has two rules:
//
//   - A leader without a live majority appends the batch only if it may commit the batch alone.
//   - A former leader that will soon learn the outcome from its own log keeps the batch as undecided, and answers when
//     the log has decided. That holds if a slow disk has cost the leadership, or if the replica may continue alone.
//
// For example, pi1 leads with pi2 as the other voter, and the card of pi1 stalls for 6 s. After 3 s pi2 continues
// alone, and commits the batches that it has got. When the card answers, pi1 catches up, and acknowledges them.

const (
	// UndecidedFor is how long a former leader keeps a batch whose outcome it does not know.
	UndecidedFor = 10 * time.Second
	// stallCountsFor is how long after its end a stall may still cost the leadership. The request to stand aside holds
	// for asideFor, and the other voter then needs a mark from the metadata.
	stallCountsFor = 2 * asideFor
)

// undecided is a batch without a producer id that this replica has appended as a leader of an earlier term.
type undecided struct {
	waiter
	until Time
}

// doublesOnRetry reports whether the request has a batch that the partition cannot recognize when it comes again.
func (r *ProduceRequest) doublesOnRetry() bool {
	return r.Transaction == nil && r.Batch.ProducerID() < 0
}

func (w waiter) doublesOnRetry() bool { return w.produce != nil && w.produce.doublesOnRetry() }

// awaitsCommit reports whether the request is answered only when its batch is committed.
func (r *ProduceRequest) awaitsCommit() bool { return r.Acks == AcksAll || r.Acks == AcksCommitted }

// needsTwoDisks reports whether the commit of a single voter must not acknowledge the request.
func (r *ProduceRequest) needsTwoDisks() bool { return r.TwoVoters && r.Acks == AcksAll }

// awaitsMajority reports whether a leader holds a batch back, because it could not tell the outcome. If the leader
// steps down meanwhile, the batch is refused, and is certainly not stored.
func (c *Core) awaitsMajority(g *group, r *ProduceRequest) bool {
	isAtRisk := r.awaitsCommit() && r.doublesOnRetry()
	return isAtRisk && !c.quorumLive(g) && !c.mayCommitAlone(g, r)
}

// mayCommitAlone reports whether a batch can outlast the failure of the other of two voters: one disk is enough for
// the batch, and this replica can get the mark to continue alone.
func (c *Core) mayCommitAlone(g *group, r *ProduceRequest) bool {
	if !r.awaitsCommit() || r.needsTwoDisks() {
		return false
	}
	_, isOneOfTwo := g.fellowVoter()
	metadata := c.find(record.MetadataGroup)
	mayGetMark := isOneOfTwo && metadata != nil && c.quorumLive(metadata)
	bothHaveFailed := c.isUnfit() && !c.quorumLive(g)
	return mayGetMark && !bothHaveFailed && !c.hasLostToOther(g)
}

// hasLostToOther reports whether another replica leads the group out of this replica's reach. Behind a cut link only
// gossip may tell that, because the winner can lead the metadata too.
func (c *Core) hasLostToOther(g *group) bool {
	missedEpoch := c.cfg.AnnouncedEpoch != nil && c.cfg.AnnouncedEpoch(g.id) > record.Epoch(g.raft.term)
	return missedEpoch || c.missesLeader(g)
}

// keepUndecided takes the batches out of the waiters of a leader that steps down, if their outcome will be known soon.
func (c *Core) keepUndecided(g *group) {
	ownDiskIsCause := c.disk.slow || c.now < c.disk.stallCountsUntil
	hasAbdicated := c.now < c.undeliveredUntil
	learnsSoon := g.alone.busy || (ownDiskIsCause && !hasAbdicated)
	isKept := func(w waiter) bool {
		return w.doublesOnRetry() && (learnsSoon || (c.mayCommitAlone(g, w.produce) && !hasAbdicated))
	}
	for _, w := range g.requests.waiters {
		if isKept(w) {
			g.requests.undecided = append(g.requests.undecided, undecided{w, c.now + UndecidedFor})
		}
	}
	g.requests.waiters = slices.DeleteFunc(g.requests.waiters, isKept)
	c.answerUndecided(g)
}

// answerUndecided answers the batches whose outcome is known, and those that may wait no longer. It runs at each commit
// and at each tick.
func (c *Core) answerUndecided(g *group) {
	if len(g.requests.undecided) == 0 {
		return
	}
	isCutOff := !c.quorumLive(g) || c.missesLeader(g)
	nextTick := c.now + c.cfg.Timing.Tick
	remaining := g.requests.undecided[:0]
	for _, u := range g.requests.undecided {
		// Terms never fall within a log, so no entry of the batch's term can follow a committed later term.
		isDecided := u.index <= g.pos.committed || g.log.term(g.pos.committed) > u.term
		switch {
		case g.alone.busy && u.produce.needsTwoDisks(): // The coming commit says nothing of the other disk.
			c.failWaiter(g, u.waiter, record.ErrInterrupted)
		case isDecided && !g.awaitsOwnDisk(u.waiter):
			c.answerDecided(g, u.waiter)
		case (isCutOff && !c.mayCommitAlone(g, u.produce)) || nextTick >= u.until:
			c.failWaiter(g, u.waiter, record.ErrInterrupted)
		default:
			remaining = append(remaining, u)
		}
	}
	clear(g.requests.undecided[len(remaining):])
	g.requests.undecided = remaining
}

// awaitsOwnDisk reports whether a batch that needs two disks has yet to reach the disk of this replica. The other of
// two voters may have committed the batch alone.
func (g *group) awaitsOwnDisk(w waiter) bool {
	isUnsaved := w.index > g.log.durable && w.index <= g.log.last
	return w.produce.needsTwoDisks() && len(g.conf.Voters) <= 2 && isUnsaved
}

// missesLeader reports whether a replica hears its leader over a link that drops records. It cannot catch up then.
func (c *Core) missesLeader(g *group) bool {
	return g.raft.lead != 0 && c.undelivered(g.raft.lead.Node())
}

// answerDecided answers a batch that is either committed, or contradicted by the committed entries.
func (c *Core) answerDecided(g *group, w waiter) {
	switch {
	case w.index <= g.log.base.Index: // The log no longer tells which entry had that index.
		c.failWaiter(g, w, record.ErrInterrupted)
	case w.index <= g.pos.committed && g.log.term(w.index) == w.term:
		g.showCommitted()
		c.finish(g, w)
	case g.relaxed(): // A power cut may undo the commit, and another replica may still have the batch.
		c.failWaiter(g, w, record.ErrInterrupted)
	default:
		c.failWaiter(g, w, c.notLeader(g))
	}
}

// dropUndecided gives up the undecided batches of a replica that loses its log or leaves service. Whatever the reason
// is, another replica may have committed them.
func (c *Core) dropUndecided(g *group) {
	for _, u := range g.requests.undecided {
		c.failWaiter(g, u.waiter, record.ErrInterrupted)
	}
	g.requests.undecided = nil
}

// AwaitsSlowDisk reports whether a slow disk holds up the answer to a batch without a producer id. A node that stops
// waits for such answers.
func (c *Core) AwaitsSlowDisk() bool {
	return slices.ContainsFunc(c.order, func(g *group) bool {
		leaderWaits := c.disk.slow && slices.ContainsFunc(g.requests.waiters, waiter.doublesOnRetry)
		return leaderWaits || len(g.requests.undecided) > 0
	})
}
