package split

import (
	"context"
	"errors"
	"slices"

	"edged/node/repair/stranded"
)

// Refused stops the node permanently. text says why, and what to do.
func (g *Guard) Refused(text string) {
	if g.stop.Load() != nil {
		return
	}
	g.updateStop(func(s *Stop) {
		s.Refusal = text
		s.Contacts = g.contacts()
	})
}

// Removed stops the node permanently, because the node by says that this node was removed. It ignores a node that was
// removed itself. by is this node if its own copy of the metadata shows the removal.
func (g *Guard) Removed(by Member) {
	if g.stop.Load() != nil || g.WasRemoved(by.Node) {
		return
	}
	sets, err := stranded.Count(g.dir)
	mayHaveSets := sets.Records > 0 || err != nil
	// A node that has applied its own removal was in contact until then, so it has only its sets to report.
	appliedOwnRemoval := by.Node == g.id
	isDrained := g.isDrained()
	g.updateStop(func(s *Stop) {
		s.Contacts = g.contacts(by.Addr)
		s.Reported = (appliedOwnRemoval && !mayHaveSets) || isDrained
		if isDrained {
			s.Drained = true
			s.Records = 0
		}
	})
}

// isDrained reports whether the cluster has all records of this node, because the node is a witness, or is leaving
// and has handed them over. The cluster ends the connections of such a node at once, so the node may never apply its own removal.
func (g *Guard) isDrained() bool {
	p := g.node.Picture()
	self := p.Node(g.id)
	holdsNothing := p.Banned(g.id) || (self != nil && (self.Leaving || self.Witness))
	if !holdsNothing || len(p.ReplicasOn(g.id)) > 0 {
		return false
	}
	sets, err := stranded.Count(g.dir)
	return err == nil && sets.Records == 0
}

// Settle returns why the node has stopped permanently, or nil. It first counts the stranded records and tells both
// sides, unless an earlier run has done that. The store must be open, and nothing may write to it.
func (g *Guard) Settle(ctx context.Context) *Stop {
	stop := g.stop.Load()
	if stop == nil || stop.Reported {
		return stop
	}
	g.countStranded()
	answers := g.reportStop(ctx, stop.Contacts)
	g.updateStop(func(s *Stop) {
		hasCount := s.Verdict != nil && s.Records != uncounted
		gaveVerdict := func(p Party) bool { return p.Node == s.Verdict.By.Node }
		s.Reported = hasCount && slices.ContainsFunc(answers, gaveVerdict)
	})
	return g.stop.Load()
}

// reportStop tells the nodes at the addresses that this node has stopped. It returns the answers of its last calls.
//
// One of the calls may bring the verdict, and so change the count after other calls have ended. The nodes that have
// answered are then called once more.
func (g *Guard) reportStop(ctx context.Context, addrs []string) []Party {
	var peers []Peer
	for _, addr := range addrs {
		peers = append(peers, peerAt(addr))
	}
	totalBefore := g.stop.Load().Total()
	answers := g.exchangeAll(ctx, peers)
	if g.stop.Load().Total() == totalBefore {
		return answers
	}
	var reachable []Peer
	for i, answer := range answers {
		if !answer.Cluster.IsZero() {
			reachable = append(reachable, peers[i])
		}
	}
	return g.exchangeAll(ctx, reachable)
}

// countStranded stores how many records of a stopped node the cluster lacks, in the logs and in the sets.
func (g *Guard) countStranded() {
	g.updateStop(func(s *Stop) {
		sets, setsErr := stranded.Count(g.dir)
		s.SetAside = sets.Records
		logsErr := s.count(g.store)
		if err := errors.Join(setsErr, logsErr); err != nil {
			g.node.Event("the records that the cluster lacks cannot be counted: " + err.Error())
		}
	})
}
