package partition

import "edged/record"

// A producer with AcksCommitted has asked only for the leader's disk, and usually has no producer id. If its batch is
// in the leader's log when the other replicas fail, an error makes it send the batch again, and both copies are
// committed later. So a leader without a live majority appends such a batch only if it can commit it alone.

// awaitsMajority reports whether a leader holds a batch back, because it could not tell the outcome. If the leader
// steps down meanwhile, the batch is refused, and is certainly not stored.
func (c *Core) awaitsMajority(g *group, r *ProduceRequest) bool {
	isAtRisk := r.Acks == AcksCommitted && r.Batch.ProducerID() < 0
	return isAtRisk && !c.quorumLive(g) && !c.mayCommitAlone(g, r)
}

// mayCommitAlone reports whether a batch with AcksCommitted can outlast the failure of the other of two voters: this
// replica can get the mark to continue alone.
func (c *Core) mayCommitAlone(g *group, r *ProduceRequest) bool {
	_, isOneOfTwo := g.fellowVoter()
	metadata := c.find(record.MetadataGroup)
	mayGetMark := isOneOfTwo && metadata != nil && c.quorumLive(metadata)
	return r.Acks == AcksCommitted && mayGetMark && !c.hasLostToOther(g)
}

// hasLostToOther reports whether another replica leads the group out of this replica's reach. Behind a cut link only
// gossip may tell that, because the winner can lead the metadata too.
func (c *Core) hasLostToOther(g *group) bool {
	missedEpoch := c.cfg.AnnouncedEpoch != nil && c.cfg.AnnouncedEpoch(g.id) > record.Epoch(g.raft.term)
	return missedEpoch || c.missesLeader(g)
}
