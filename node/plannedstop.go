package node

import (
	"context"
	"slices"
	"time"

	"edged/metadata"
	"edged/node/board"
	"edged/node/cluster"
	"edged/partition"
	"edged/record"
)

// This file has the steps of a graceful stop that let the other of two nodes go on. Each ends after shutdownTimeout, and
// at once if that node is not connected.

// stopPoll is the interval at which a stopping node checks what it waits for.
const stopPoll = 20 * time.Millisecond

// pollUntil reports whether done returned true before ctx ended.
func pollUntil(ctx context.Context, done func() bool) bool {
	tick := time.NewTicker(stopPoll)
	defer tick.Stop()
	for !done() {
		select {
		case <-tick.C:
		case <-ctx.Done():
			return false
		}
	}
	return true
}

// awaitPartner gives the other of two nodes a moment to get in sync. In a rolling restart it has only just come back.
func (n *Node) awaitPartner() {
	ctx, cancel := context.WithTimeout(n.ctx, shutdownTimeout)
	defer cancel()
	pollUntil(ctx, func() bool {
		p := n.view.Picture()
		partner := p.Partner(n.view.Self())
		return partner == nil || n.failure() != nil || !n.view.CaughtUp() || !n.view.Up()[partner.ID] || p.Behind(partner.ID) == 0
	})
}

// leaveToPartner lets the other replica of each partition of two continue alone, and then lends the metadata's only vote.
func (n *Node) leaveToPartner(h *partition.Host) {
	ctx, cancel := context.WithTimeout(n.ctx, shutdownTimeout)
	defer cancel()
	if err := n.marker.StandAside(ctx); err != nil {
		n.log.Warn("stopping although the other node has not taken over all partitions", "err", inLine(err))
	}
	n.lendVote(h)
}

// lendVote moves the metadata's only vote to the other of two nodes, if that one is in sync.
func (n *Node) lendVote(h *partition.Host) {
	self, group := n.view.Self(), h.Partition(record.MetadataGroup)
	votes := func() bool {
		voters := cluster.NodesOf(group.View().Voters)
		return len(voters) <= 2 && slices.Contains(voters, self)
	}
	if !votes() || !n.view.CaughtUp() || !n.view.Picture().MayTakeVote(self, n.view.Up()) {
		return
	}
	partner := n.view.Picture().Partner(self)
	if partner == nil || !n.marker.AllMarked() {
		return // it has not taken over the partitions: it stops too, or its disk is full
	}
	ctx, cancel := context.WithTimeout(n.ctx, shutdownTimeout)
	defer cancel()
	if _, err := n.propose(ctx, &metadata.LendVote{Node: self, BootCounter: n.ident.Get().BootCounter}); err == nil {
		n.shutdown.lending.Store(true)
		// The Core promotes the partner and makes it the leader. The partner's autopilot then demotes this node.
		pollUntil(ctx, func() bool {
			p, up := n.view.Picture(), n.view.Up()
			if v := group.View(); v.Role == partition.RoleLeader && v.Serving {
				n.configureVoters(p, h, v, up)
			}
			return !votes() || !up[partner.ID]
		})
	}
	if votes() {
		n.warnEvent(board.EventMembership, partner.Name+" has not taken the vote on the metadata; it waits until this node is back")
	} else {
		n.infoEvent(board.EventMembership, partner.Name+" has the vote on the metadata until this node is back and in sync")
	}
}

// endLoan records that the vote is back at the node that had lent it.
func (r *reconciler) endLoan(ctx context.Context, p *metadata.Picture, v *partition.View) {
	if end := p.EndOfLoan(cluster.NodesOf(v.Voters)); end != nil {
		_, err := r.n.propose(ctx, end)
		r.report("the return of the metadata's vote", err, askDoctor)
	}
}

// reportPair adds an event when the state of two nodes changes. A node that has just started says only good news: it
// has not connected yet.
func (r *reconciler) reportPair() {
	pair := r.n.serve.Pair()
	if pair.Text == r.pairText || !pair.Well && time.Since(r.n.started) < leaderlessAfter {
		return
	}
	switch r.pairText = pair.Text; {
	case pair.Well:
		r.n.infoEvent(board.EventMembership, pair.Text)
	case pair.Text != "":
		r.n.warnEvent(board.EventMembership, pair.Text)
	}
}
