package node

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"edged/internal/progress"
	"edged/internal/stale"
	"edged/metadata"
	"edged/node/board"
	"edged/partition"
	"edged/record"
	"edged/transport/peer"
	"edged/units"
)

// opStandAside asks a node to continue without the caller: asideCall -> int32, the groups in which the caller's
// replicas still vote. It belongs to record.StaleMarks.
const opStandAside byte = 32

const (
	// markPoll is the pause between two rounds while a mark is about to be set or cleared.
	markPoll = 100 * time.Millisecond
	// markRetry is the pause while something waits for another node. It is also how often a request to stand aside
	// is repeated.
	markRetry = time.Second
	// damagedAfter is how long a replica may be out of service before the other one continues alone. A repair in place
	// often takes less.
	damagedAfter = 2 * time.Second
)

// asideCall names the replicas of the caller that cannot vote.
type asideCall struct {
	All      bool
	Replicas []record.ReplicaID
}

// marker carries out the steps of package stale. The goroutine runMarks owns it.
type marker struct {
	n            *Node
	damagedSince time.Time // zero while no replica is out of service
	blocked      []progress.Blocked
}

// runMarks keeps partitions with two voters going when one fails. It has its own goroutine, because a round of
// reconcile may wait for the node that has failed.
func (n *Node) runMarks() {
	m := &marker{n: n}
	for {
		var again <-chan time.Time
		if n.recovering() { // a replica that continued alone now would give the lost offsets again
			again = time.After(markRetry)
		} else if n.view.Host() != nil && n.failure() == nil && n.view.Picture().Enabled(record.StaleMarks) {
			m.blocked = nil
			if pause := m.round(); pause > 0 {
				again = time.After(pause)
			}
			n.progress.Set(progress.Failover, m.blocked)
		}
		select {
		case <-n.signals.marks:
		case <-again:
		case <-n.ctx.Done():
			return
		}
	}
}

// round does what is due, and returns the pause before the next round: 0 if only a signal can bring work.
func (m *marker) round() (pause time.Duration) {
	n, h := m.n, m.n.view.Host()
	var stranded []partition.Stranded
	var recheck, stalled bool
	h.Inspect(func(c *partition.Core) { stranded, recheck = c.Stranded(); stalled = c.DiskStalled() })
	p, up := n.view.Picture(), n.view.Up()
	steps := stale.Decide(p, n.view.Self(), stranded, func(g record.GroupID) *partition.View { return h.Partition(g).View() })
	m.continueAlone(steps.Continue)
	if len(steps.Mark) > 0 {
		m.propose(&metadata.MarkStale{Marks: steps.Mark}, "the switch to one replica of "+m.groupsText(steps.Mark))
	}
	if len(steps.Clear) > 0 && m.propose(&metadata.ClearStale{Marks: steps.Clear}, "the resync of "+m.groupsText(steps.Clear)) {
		n.log.Info("both replicas have every record again", "of", m.groupsText(steps.Clear))
	}
	m.reportBarred(p, steps.Barred)
	unfit := m.reportUnfit(p, stalled)
	returning := slices.ContainsFunc(steps.Won, func(w metadata.GroupMark) bool { return up[w.Stale.Node()] })
	switch {
	case recheck, len(m.blocked) == 0 && len(steps.Mark)+len(steps.Continue)+len(steps.Clear) > 0:
		return markPoll
	case unfit || returning || len(m.blocked) > 0:
		return markRetry
	}
	return 0
}

func (m *marker) groupsText(marks []metadata.GroupMark) string {
	if len(marks) == 1 {
		return m.n.view.GroupText(marks[0].Group)
	}
	return units.Count(len(marks), "partition")
}

// propose reports whether the metadata has taken the command. It does not wait for an election, because the reason
// for a mark may end with it.
func (m *marker) propose(cmd metadata.Command, task string) bool {
	n := m.n
	ctx, cancel := context.WithTimeout(n.ctx, callTimeout)
	defer cancel()
	err := n.view.NoLeader(record.MetadataGroup)
	if n.view.MetadataLeader() != record.NoNode {
		_, err = n.propose(ctx, cmd)
	}
	if err != nil {
		m.blocked = append(m.blocked, progress.Blocked{Task: task, Err: err})
	}
	return err == nil
}

// continueAlone carries out marks, all at once so that they share their fsyncs.
func (m *marker) continueAlone(marks []metadata.GroupMark) {
	type outcome struct {
		mark metadata.GroupMark
		err  error
	}
	n, outcomes := m.n, make(chan outcome, len(marks))
	for _, mark := range marks {
		n.view.Host().ContinueAlone(&partition.ContinueAlone{Group: mark.Group, Replica: mark.Winner, Stale: mark.Stale,
			Mark: mark.Number, Done: func(err error) { outcomes <- outcome{mark, err} }})
	}
	without := map[record.NodeID][]metadata.GroupMark{}
	for range marks {
		select {
		case o := <-outcomes:
			if o.err == nil {
				without[o.mark.Stale.Node()] = append(without[o.mark.Stale.Node()], o.mark)
			} else {
				m.blocked = append(m.blocked, progress.Blocked{Task: "the switch to one replica of " + n.view.GroupText(o.mark.Group),
					Err: o.err, Advice: "start " + n.view.NodeText(o.mark.Stale.Node())})
			}
		case <-n.ctx.Done():
			return
		}
	}
	for node, done := range without {
		n.warnEvent(board.EventMembership, fmt.Sprintf("this node continues without %s in %s; their new records are on this disk only",
			n.view.NodeText(node), m.groupsText(done)))
	}
}

// reportBarred says, once for each node, why partitions wait for it.
func (m *marker) reportBarred(p *metadata.Picture, barred []partition.Stranded) {
	seen := map[record.NodeID]bool{}
	for _, s := range barred {
		other := s.Other.Node()
		if seen[other] {
			continue
		}
		seen[other] = true
		why := "a move is not finished, so the replica here may lack records"
		if at, _ := p.Group(s.Group); at.Partition.Mark.Winner == s.Other {
			why = "it had continued alone, so the replica here may lack records"
		}
		name := m.n.view.NodeText(other)
		m.blocked = append(m.blocked, progress.Blocked{Task: "the writing to partitions shared with " + name,
			Err:    fmt.Errorf("%s waits for that node, which %s: %s", m.n.view.GroupText(s.Group), s.Why, why),
			Advice: "bring that node back; if it is lost, run edgectl node recover"})
	}
}

// fellows returns this node's replicas that may be one of two voters and satisfy ok, by the other's node.
func (n *Node) fellows(p *metadata.Picture, ok func(metadata.Held) bool) map[record.NodeID][]record.ReplicaID {
	byNode := map[record.NodeID][]record.ReplicaID{}
	for _, held := range p.ReplicasOn(n.view.Self()) {
		if !ok(held) {
			continue
		}
		for _, other := range held.Partition.VotersBeforeMove() {
			if held.Partition.MayWin(other, held.Replica) {
				byNode[other.Node()] = append(byNode[other.Node()], held.Replica)
			}
		}
	}
	return byNode
}

// reportUnfit asks the other nodes to continue without the replicas here that are out of service, or without all if the
// disk hangs. They cannot see that themselves. It reports whether there are any.
func (m *marker) reportUnfit(p *metadata.Picture, stalled bool) bool {
	n := m.n
	unfit := n.fellows(p, func(held metadata.Held) bool {
		return stalled || n.view.Host().Partition(held.Partition.Group).View().Role == partition.RoleDamaged
	})
	if len(unfit) == 0 {
		m.damagedSince = time.Time{}
		return false
	}
	if m.damagedSince.IsZero() {
		m.damagedSince = time.Now()
	}
	if !stalled && time.Since(m.damagedSince) < damagedAfter {
		return true
	}
	ctx, cancel := context.WithTimeout(n.ctx, markRetry)
	defer cancel()
	for node, replicas := range unfit {
		if err := n.call(ctx, node, opStandAside, asideCall{stalled, replicas}, new(int32)); err != nil {
			n.log.Debug("a request to continue alone was not delivered", "node", node, "err", err) // the next one follows
		}
	}
	return true
}

// standAside has the connected nodes continue without this one wherever it is one of two voters, and waits until they
// do. The metadata needs a leader meanwhile. A node that stops calls it.
func (n *Node) standAside(ctx context.Context) error {
	p := n.view.Picture()
	if !p.Enabled(record.StaleMarks) {
		return nil
	}
	nodes := n.fellows(p, func(metadata.Held) bool { return true })
	for {
		for node := range nodes {
			var voting int32
			err := n.call(ctx, node, opStandAside, asideCall{All: true}, &voting)
			if err == nil && voting == 0 || errors.Is(err, peer.ErrNotConnected) || errors.Is(err, record.ErrRefused) {
				delete(nodes, node)
			}
		}
		if len(nodes) == 0 {
			return nil
		}
		select {
		case <-time.After(markPoll / 5):
		case <-ctx.Done():
			return fmt.Errorf("%s still need this node for a majority: %w", units.Count(len(nodes), "node"), ctx.Err())
		}
	}
}

// handleStandAside answers an asideCall. It refuses if this node cannot continue alone either.
func (n *Node) handleStandAside(from peer.Identity, body []byte) (voting int32, err error) {
	var call asideCall
	if err := decodeBody(body, &call); err != nil {
		return 0, err
	}
	h := n.view.Host()
	if h == nil || h.DiskFull() || n.shutdown.stopping.Load() || n.failure() != nil {
		return 0, fmt.Errorf("this node cannot continue alone: %w", record.ErrRefused)
	}
	replicas := call.Replicas[:min(len(call.Replicas), metadata.MaxReplicasPerNode)]
	h.Inspect(func(c *partition.Core) { voting = int32(c.StandAside(from.Node, from.Boot, call.All, replicas)) })
	notify(n.signals.marks)
	return voting, nil
}
