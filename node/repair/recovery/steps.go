package recovery

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"edged/internal/finding"
	"edged/internal/progress"
	"edged/node/cluster"
	"edged/node/metadata"
	"edged/node/repair/split"
	"edged/partition"
	"edged/record"
	"edged/transport/wire"
)

// Run carries out the recovery of the note, and each later one.
func (m *Manager) Run(ctx context.Context) {
	loop := m.Progress.Loop(progress.Repair, "the recovery of the cluster",
		"check the other surviving nodes, or run `edgectl node recover` again")
	defer loop.Progress()
	for {
		for m.Running() {
			if err := m.trySteps(ctx, m.note.Load()); err != nil && !loop.Retry(ctx, err) {
				return
			}
		}
		loop.Progress()
		select {
		case <-m.wakeup:
		case <-ctx.Done():
			return
		}
	}
}

func (m *Manager) trySteps(ctx context.Context, note *recoveryNote) error {
	ctx, cancel := context.WithTimeout(ctx, stepTimeout)
	defer cancel()
	if m.View.Host() == nil {
		return record.ErrNotReady
	}
	if note.Term > 0 {
		order := metadata.Recovery{Group: record.MetadataGroup, Replica: metadata.MetadataReplica(note.Node), Term: note.Term}
		if err := m.carryOut(ctx, []metadata.Recovery{order})[0]; err != nil {
			return fmt.Errorf("the metadata: %w", err)
		}
	}
	led := func(*metadata.Picture) bool { return m.View.CaughtUp() && m.View.MetadataLeader() != record.NoNode }
	if err := m.View.Await(ctx, led); err != nil {
		return m.View.NoLeader(record.MetadataGroup)
	}
	if err := m.banLost(ctx, note); err != nil {
		return err
	}
	if err := m.orderResyncs(ctx, note); err != nil {
		return err
	}
	if err := m.orderRecoveries(ctx, note); err != nil {
		return err
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.note.Load() != note { // confirmed again meanwhile
		return nil
	}
	done := *note
	done.Done, done.Orders = true, nil
	if err := m.saveNote(done); err != nil {
		return err
	}
	m.Events.Info(recoveryEvent, "the recovery is finished")
	m.Reconcile()
	return nil
}

func (m *Manager) banLost(ctx context.Context, note *recoveryNote) error {
	banned := func(p *metadata.Picture) bool {
		return p.RecoveryCount() >= note.Number && !slices.ContainsFunc(note.Lost, func(id record.NodeID) bool { return p.Node(id) != nil })
	}
	if banned(m.View.Picture()) {
		return nil
	}
	if err := m.RecordSplit(m.splitOf(note)); err != nil { // before the counters advance
		return err
	}
	if _, err := m.Propose(ctx, &metadata.RecoverCluster{Number: note.Number, Lost: note.Lost}); err != nil {
		return err
	}
	return m.View.Await(ctx, banned)
}

// orderRecoveries gives each partition without a majority its order, and waits until all are carried out. Only removed
// nodes count as lost here: after a power cut the other survivors may start later than this node.
func (m *Manager) orderRecoveries(ctx context.Context, note *recoveryNote) error {
	if note.Resync {
		return nil
	}
	s := &survey{picture: m.View.Picture(), left: map[record.NodeID]bool{}, number: note.Number, current: note.Current}
	for _, node := range m.View.Members(s.picture) {
		s.left[node.ID] = true
	}
	if err := m.collectReports(ctx, s); err != nil {
		return err
	}
	rescues := slices.DeleteFunc(s.rescues(), func(r rescue) bool { return r.missing == wire.MissingDamaged })
	for _, id := range holders(rescues) {
		answered := slices.Contains(cluster.NodesOf(reportedReplicas(s.reports[record.MetadataGroup])), id)
		if s.left[id] && !answered {
			return fmt.Errorf("it waits for %s, which has replicas", m.View.NodeText(id))
		}
	}
	if err := m.recordEnds(note, rescues); err != nil {
		return err
	}
	cmds, _ := s.pauses(rescues)
	for _, r := range rescues {
		cmds = append(cmds, &r.order)
	}
	for _, cmd := range cmds {
		if _, err := m.Propose(ctx, cmd); err != nil {
			return err
		}
	}
	var open []metadata.Recovery
	err := m.View.Await(ctx, func(p *metadata.Picture) bool {
		open = p.Recoveries()
		return len(open) == 0 && !slices.ContainsFunc(rescues, func(r rescue) bool {
			at, exists := p.Group(r.order.Group)
			return exists && at.Partition == r.Partition // this copy does not have the order yet
		})
	})
	if err != nil && len(open) > 0 {
		return fmt.Errorf("it waits for %s to continue %s", m.View.NodeText(open[0].Replica.Node()), m.View.GroupText(open[0].Group))
	}
	return err
}

func reportedReplicas(reports []ReplicaReport) (ids []record.ReplicaID) {
	for _, r := range reports {
		ids = append(ids, r.Replica)
	}
	return ids
}

// carryOut makes local replicas the only members of their groups, with shared fsyncs. It returns the result of each order.
func (m *Manager) carryOut(ctx context.Context, orders []metadata.Recovery) []error {
	results := make([]chan error, len(orders))
	for i, o := range orders {
		results[i] = make(chan error, 1)
		m.View.Host().Recover(&partition.Recover{Group: o.Group, Replica: o.Replica, Term: uint64(o.Term), Resume: o.Resume,
			Partial: o.Group != record.MetadataGroup,
			Done:    func(err error) { results[i] <- err }})
	}
	errs := make([]error, len(orders))
	for i, result := range results {
		select {
		case errs[i] = <-result:
		case <-ctx.Done():
			errs[i] = errors.New("it waits for this node's disk")
		}
	}
	return errs
}

// RecoverReplicas carries out the orders for this node's replicas. An older copy of the metadata may have orders that
// have ended, so it must have caught up.
func (m *Manager) RecoverReplicas(ctx context.Context, p *metadata.Picture, report func(task string, err error, advice string)) (more bool) {
	if self := p.Node(m.View.Self()); self == nil || self.Boot != m.Boot {
		return false
	}
	open := p.Recoveries()
	m.recovered = slices.DeleteFunc(m.recovered, func(o metadata.Recovery) bool { return !slices.Contains(open, o) })
	orders := slices.DeleteFunc(open, func(o metadata.Recovery) bool {
		return o.Replica.Node() != m.View.Self() || slices.Contains(m.recovered, o)
	})
	if len(orders) == 0 {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, stepTimeout)
	defer cancel()
	for i, err := range m.carryOut(ctx, orders) {
		o := orders[i]
		if err != nil {
			more = true
			report("the recovery of "+m.View.GroupText(o.Group), err, finding.AskDoctor)
			continue
		}
		m.recovered = append(m.recovered, o)
		if o.Resume > 0 {
			m.Log.Warn("the partition is recovered", "partition", m.View.GroupText(o.Group), "next_offset", o.Resume)
		}
	}
	return more
}

// splitOf returns the split of a recovery, without the ends of its logs.
func (m *Manager) splitOf(note *recoveryNote) split.Split {
	p := m.View.Picture()
	s := split.Split{Cluster: p.ClusterID(), Recovery: note.Number, NextGroup: p.NextGroup()}
	for _, id := range note.Lost {
		s.Left = append(s.Left, split.Member{Node: id})
	}
	return s
}

// recordEnds stores where the logs end that a recovery continues.
func (m *Manager) recordEnds(note *recoveryNote, rescues []rescue) error {
	s := m.splitOf(note)
	for _, r := range rescues {
		s.Ends = append(s.Ends, split.End{Group: r.order.Group, Epoch: record.Epoch(r.from.LastTerm), Next: r.from.Next})
	}
	s.Complete = true
	return m.RecordSplit(s)
}

// IsStep reports whether a command can be a step of a recovery that another node runs.
func IsStep(cmd metadata.Command, view *cluster.View) bool {
	up, recovered := view.Up(), view.Picture().RecoveryCount() > 0
	switch c := cmd.(type) {
	case *metadata.RecoverCluster:
		return !slices.ContainsFunc(c.Lost, func(id record.NodeID) bool { return up[id] })
	case *metadata.RecoverPartition:
		return true
	case *metadata.PauseBridge:
		return recovered && c.Paused
	case *metadata.AlterTopic:
		return recovered && len(c.Set) == 1 && c.Set[metadata.UpstreamPaused] == "true" && len(c.Unset) == 0 && c.Partitions == 0
	}
	return false
}
