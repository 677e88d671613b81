package stale

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"time"

	"edged/internal/events"
	"edged/internal/progress"
	"edged/internal/rpc"
	"edged/metadata"
	"edged/node/board"
	"edged/node/cluster"
	"edged/partition"
	"edged/record"
	"edged/transport/peer"
	"edged/units"
)

// callStandAside asks a node to continue without the caller. The answer counts the groups in which the caller's
// replicas still vote. It belongs to record.StaleMarks.
const callStandAside = rpc.Call[asideCall, int32](rpc.StandAside)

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

// Config is what a Marker needs of its node.
type Config struct {
	View     *cluster.View
	Peers    rpc.Peers
	Progress *progress.Monitor
	Events   events.Log
	Log      *slog.Logger

	// Propose changes the metadata.
	Propose func(context.Context, metadata.Command) (metadata.ProducerIDBlock, error)
	// Failure returns why the node can no longer write, nil if it can.
	Failure func() error
	// Stopping reports whether the node refuses new requests.
	Stopping func() bool
	// Recovering reports whether a recovery is under way.
	Recovering func() bool
}

// Marker carries out the steps of Decide.
type Marker struct {
	Config
	wakeup chan struct{} // capacity 1

	// Run owns the rest.
	damagedSince time.Time // zero while no replica is out of service
	blocked      []progress.Blocked
}

// New returns the Marker of a node.
func New(cfg Config) *Marker { return &Marker{Config: cfg, wakeup: make(chan struct{}, 1)} }

// Wake asks for a round. It does not block.
func (m *Marker) Wake() {
	select {
	case m.wakeup <- struct{}{}:
	default:
	}
}

// Calls returns what the Marker answers to other nodes.
func (m *Marker) Calls() []rpc.Handler {
	return []rpc.Handler{callStandAside.HandleFrom(m.handleStandAside)}
}

// Run keeps partitions with two voters going when one fails. It has its own goroutine, because a round of
// reconcile may wait for the node that has failed.
func (m *Marker) Run(ctx context.Context) {
	for {
		var again <-chan time.Time
		if m.Recovering() { // a replica that continued alone now would give the lost offsets again
			again = time.After(markRetry)
		} else if m.View.Host() != nil && m.Failure() == nil && m.View.Picture().Enabled(record.StaleMarks) {
			pause, blocked := m.Round(ctx)
			if pause > 0 {
				again = time.After(pause)
			}
			m.Progress.Set(progress.Failover, blocked)
		}
		select {
		case <-m.wakeup:
		case <-again:
		case <-ctx.Done():
			return
		}
	}
}

// Round does what is due, and returns what waits. The pause before the next round is 0 if only Wake can bring work. It
// must not run beside Run.
func (m *Marker) Round(ctx context.Context) (pause time.Duration, blocked []progress.Blocked) {
	m.blocked = nil
	h := m.View.Host()
	var stranded []partition.Stranded
	var recheck, stalled bool
	h.Inspect(func(c *partition.Core) { stranded, recheck = c.Stranded(); stalled = c.DiskStalled() })
	p, up := m.View.Picture(), m.View.Up()
	steps := Decide(p, m.View.Self(), stranded, func(g record.GroupID) *partition.View { return h.Partition(g).View() })
	m.continueAlone(ctx, steps.Continue)
	if len(steps.Mark) > 0 {
		m.tryPropose(ctx, &metadata.MarkStale{Marks: steps.Mark}, "the switch to one replica of "+m.groupsText(steps.Mark))
	}
	if len(steps.Clear) > 0 && m.tryPropose(ctx, &metadata.ClearStale{Marks: steps.Clear}, "the resync of "+m.groupsText(steps.Clear)) {
		m.Log.Info("both replicas have every record again", "of", m.groupsText(steps.Clear))
	}
	m.reportBarred(p, steps.Barred)
	unfit := m.reportUnfit(ctx, p, stalled)
	returning := slices.ContainsFunc(steps.Won, func(w metadata.GroupMark) bool { return up[w.Stale.Node()] })
	switch {
	case recheck, len(m.blocked) == 0 && len(steps.Mark)+len(steps.Continue)+len(steps.Clear) > 0:
		pause = markPoll
	case unfit || returning || len(m.blocked) > 0:
		pause = markRetry
	}
	return pause, m.blocked
}

func (m *Marker) groupsText(marks []metadata.GroupMark) string {
	if len(marks) == 1 {
		return m.View.GroupText(marks[0].Group)
	}
	return units.Count(len(marks), "partition")
}

// tryPropose reports whether the metadata has taken the command. It does not wait for an election, because the reason
// for a mark may end with it.
func (m *Marker) tryPropose(ctx context.Context, cmd metadata.Command, task string) bool {
	ctx, cancel := context.WithTimeout(ctx, rpc.Timeout)
	defer cancel()
	err := m.View.NoLeader(record.MetadataGroup)
	if m.View.MetadataLeader() != record.NoNode {
		_, err = m.Propose(ctx, cmd)
	}
	if err != nil {
		m.blocked = append(m.blocked, progress.Blocked{Task: task, Err: err})
	}
	return err == nil
}

// continueAlone carries out marks, all at once so that they share their fsyncs.
func (m *Marker) continueAlone(ctx context.Context, marks []metadata.GroupMark) {
	type outcome struct {
		mark metadata.GroupMark
		err  error
	}
	outcomes := make(chan outcome, len(marks))
	for _, mark := range marks {
		m.View.Host().ContinueAlone(&partition.ContinueAlone{Group: mark.Group, Replica: mark.Winner, Stale: mark.Stale,
			Mark: mark.Number, Done: func(err error) { outcomes <- outcome{mark, err} }})
	}
	without := map[record.NodeID][]metadata.GroupMark{}
	for range marks {
		select {
		case o := <-outcomes:
			if o.err == nil {
				without[o.mark.Stale.Node()] = append(without[o.mark.Stale.Node()], o.mark)
			} else {
				m.blocked = append(m.blocked, progress.Blocked{Task: "the switch to one replica of " + m.View.GroupText(o.mark.Group),
					Err: o.err, Advice: "check that " + m.View.NodeText(o.mark.Stale.Node()) + " is running and reachable"})
			}
		case <-ctx.Done():
			return
		}
	}
	for node, done := range without {
		m.Events.Warn(board.EventMembership, fmt.Sprintf("this node continues without %s in %s; their new records are on this disk only",
			m.View.NodeText(node), m.groupsText(done)))
	}
}

// reportBarred says, once for each node, why partitions wait for it.
func (m *Marker) reportBarred(p *metadata.Picture, barred []partition.Stranded) {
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
		name := m.View.NodeText(other)
		m.blocked = append(m.blocked, progress.Blocked{Task: "the writing to partitions shared with " + name,
			Err:    fmt.Errorf("%s waits for that node, which %s: %s", m.View.GroupText(s.Group), s.Why, why),
			Advice: "bring that node back; if it is lost, run edgectl node recover"})
	}
}

// fellows returns this node's replicas that may be one of two voters and satisfy ok, by the other's node.
func (m *Marker) fellows(p *metadata.Picture, ok func(metadata.Held) bool) map[record.NodeID][]record.ReplicaID {
	byNode := map[record.NodeID][]record.ReplicaID{}
	for _, held := range p.ReplicasOn(m.View.Self()) {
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
func (m *Marker) reportUnfit(ctx context.Context, p *metadata.Picture, stalled bool) bool {
	unfit := m.fellows(p, func(held metadata.Held) bool {
		return stalled || m.View.Host().Partition(held.Partition.Group).View().Role == partition.RoleDamaged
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
	ctx, cancel := context.WithTimeout(ctx, markRetry)
	defer cancel()
	for node, replicas := range unfit {
		if _, err := callStandAside.Send(ctx, m.Peers, node, asideCall{stalled, replicas}); err != nil {
			m.Log.Debug("a request to continue alone was not delivered", "node", node, "err", err) // the next one follows
		}
	}
	return true
}

// StandAside has the connected nodes continue without this one wherever it is one of two voters, and waits until they
// do. The metadata needs a leader meanwhile. A node that stops calls it.
func (m *Marker) StandAside(ctx context.Context) error {
	p := m.View.Picture()
	if !p.Enabled(record.StaleMarks) {
		return nil
	}
	nodes := m.fellows(p, func(metadata.Held) bool { return true })
	for {
		for node := range nodes {
			voting, err := callStandAside.Send(ctx, m.Peers, node, asideCall{All: true})
			if err == nil && voting == 0 || errors.Is(err, peer.ErrNotConnected) || errors.Is(err, record.ErrRefused) {
				delete(nodes, node)
			}
		}
		if len(nodes) == 0 {
			return nil
		}
		if !progress.Sleep(ctx, markPoll/5) {
			return fmt.Errorf("%s still need this node for a majority: %w", units.Count(len(nodes), "node"), ctx.Err())
		}
	}
}

// AllMarked reports whether each partition in which this node is one of two voters has a mark.
func (m *Marker) AllMarked() bool {
	unmarked := func(held metadata.Held) bool { return !held.Partition.Marked() }
	return len(m.fellows(m.View.Picture(), unmarked)) == 0
}

// handleStandAside answers an asideCall. It refuses if this node cannot continue alone either.
func (m *Marker) handleStandAside(_ context.Context, from peer.Identity, call asideCall) (voting int32, err error) {
	h := m.View.Host()
	if h == nil || h.DiskFull() || m.Stopping() || m.Failure() != nil {
		return 0, fmt.Errorf("this node cannot continue alone: %w", record.ErrRefused)
	}
	replicas := call.Replicas[:min(len(call.Replicas), metadata.MaxReplicasPerNode)]
	h.Inspect(func(c *partition.Core) { voting = int32(c.StandAside(from.Node, from.Boot, call.All, replicas)) })
	m.Wake()
	return voting, nil
}
