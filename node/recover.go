package node

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"edged/internal/progress"
	"edged/metadata"
	"edged/node/board"
	"edged/node/cluster"
	"edged/partition"
	"edged/record"
	"edged/transport/wire"
	"edged/units"
)

// A recovery lets the connected nodes go on without a majority that is lost. Each step may be repeated:
//
//  1. The node saves the confirmed note. From then on it refuses the lost nodes.
//  2. If the metadata has no majority, this node's replica becomes its only member.
//  3. metadata.RecoverCluster bans the lost nodes and advances the counters.
//  4. metadata.RecoverPartition orders the best replica of each partition without a majority to continue.
//  5. The node of that replica carries the order out. The autopilot then adds replicas as usual.

const (
	recoveryEvent = board.EventMembership
	// recoveryStepTimeout bounds one try of the steps. The next try skips what is done.
	recoveryStepTimeout = 30 * time.Second
)

// recovery is the state of `edgectl node recover` on this node.
type recovery struct {
	mu   sync.Mutex                   // serialises changes of the note
	note atomic.Pointer[recoveryNote] // nil if there never was a recovery
	// wakeup has capacity 1. It wakes runRecovery.
	wakeup chan struct{}
}

var _ wire.Recoverer = nativeBroker{}

// Recover plans a recovery, or carries it out; see wire.RecoverRequest.
func (b nativeBroker) Recover(ctx context.Context, req wire.RecoverRequest) (wire.RecoverPlan, error) {
	n := b.n
	plan, err := n.confirmRecovery(ctx, req)
	if err != nil || !req.Apply {
		return plan, err
	}
	select {
	case n.recovery.wakeup <- struct{}{}:
	default:
	}
	if err := n.view.Await(ctx, func(*metadata.Picture) bool { return !n.recovering() }); err != nil {
		return plan, fmt.Errorf("the recovery goes on, also after a restart; `edgectl status` says what it waits for: %w", err)
	}
	return plan, nil
}

func (n *Node) confirmRecovery(ctx context.Context, req wire.RecoverRequest) (wire.RecoverPlan, error) {
	n.recovery.mu.Lock()
	defer n.recovery.mu.Unlock()
	plan, note, err := n.planRecovery(ctx)
	switch {
	case err != nil || !req.Apply:
		return plan, err
	case !slices.Equal(req.Lost, note.Lost):
		return plan, refusedRecovery("a node has come or gone since the plan was shown; nothing was changed, run the command again")
	}
	if err := n.saveRecovery(note); err != nil { // a refusal, because clients retry other errors in silence
		return plan, refusedRecovery("%s; free space or repair the disk, then run the command again", inLine(err))
	}
	n.warnEvent(recoveryEvent, fmt.Sprintf("a recovery begins: it removes %s and recovers %s",
		units.Count(len(plan.Lost), "node"), units.Count(len(plan.Partitions), "partition")))
	return plan, nil
}

// planRecovery changes nothing. It returns the note that begins the recovery.
func (n *Node) planRecovery(ctx context.Context) (plan wire.RecoverPlan, note recoveryNote, err error) {
	s, takeOver, err := n.surveyConnected(ctx)
	if err != nil {
		return plan, note, err
	}
	note = recoveryNote{Node: n.view.Self(), Number: s.number, Current: s.current}
	if n.recovering() {
		note = *n.recovery.note.Load()
		note.Resync = false
		note.Lost, s.number, s.current = slices.Clone(note.Lost), note.Number, note.Current && s.current
	}
	rescues := s.rescues()
	needed := holders(rescues)
	for _, node := range s.picture.NodesSorted() {
		if !s.left[node.ID] && (takeOver || slices.Contains(needed, node.ID)) {
			note.Lost = append(note.Lost, node.ID)
		}
	}
	if takeOver {
		for _, id := range n.view.Voters(record.MetadataGroup) { // a founder may not have registered
			if !s.left[id] && !s.picture.Banned(id) {
				note.Lost = append(note.Lost, id)
			}
		}
		if note.Term, err = n.termOfTakeOver(s); err != nil {
			return plan, note, err
		}
	}
	slices.Sort(note.Lost)
	note.Lost, note.Current = slices.Compact(note.Lost), s.current
	if !takeOver && len(rescues) == 0 && !n.recovering() {
		return plan, note, refusedRecovery("the metadata and every partition have a majority, so there is nothing to recover; " +
			"`edgectl node remove` removes a node that is lost")
	}
	if err := n.checkLost(ctx, s.picture, note.Lost); err != nil {
		return plan, note, err
	}
	plan = s.describe(note.Lost, rescues)
	plan.Metadata, plan.Resumed = takeOver, n.recovering()
	if slices.Contains(n.upgrade.Held(), record.Recoveries) {
		plan.Warnings = append(plan.Warnings, "The previous release of edged has no recoveries, and will no longer start on this data.")
	}
	if n.view.Host().DiskFull() {
		plan.Warnings = append(plan.Warnings, "The disk of this node is full. It takes no records until you free space.")
	}
	return plan, note, nil
}

// surveyConnected surveys the cluster as if every node that is away were lost. takeOver means that the metadata has no
// majority.
func (n *Node) surveyConnected(ctx context.Context) (s *recoverySurvey, takeOver bool, err error) {
	if err := n.failure(); err != nil {
		return nil, false, refusedRecovery("this node cannot write: %s", inLine(err))
	}
	if text := n.resync.Waiting(); text != "" {
		return nil, false, refusedRecovery("%s", text)
	}
	if n.view.Host() == nil && !n.ident.Get().Cluster.IsZero() {
		return nil, false, record.ErrNotReady
	}
	if n.view.Host() == nil {
		return nil, false, refusedRecovery("this node was never part of a cluster; run the command on a node that has the data")
	}
	s = &recoverySurvey{picture: n.view.Picture(), left: n.view.Up(), current: true}
	voters := n.view.Voters(record.MetadataGroup)
	if takeOver = len(voters) == 0 || !n.view.MayElect(record.MetadataGroup); takeOver {
		if s.picture, err = n.wholeMetadata(); err != nil {
			return nil, false, err
		}
		s.current = len(voters) <= 2 && slices.Contains(voters, n.view.Self())
	} else if n.view.MetadataLeader() == record.NoNode || !n.view.CaughtUp() {
		return nil, false, fmt.Errorf("a majority of the cluster is connected and elects a leader: %w", record.ErrNotReady)
	}
	if s.picture.Node(n.view.Self()) == nil || s.picture.ClusterID().IsZero() {
		return nil, false, refusedRecovery("this node had not finished joining; run the command on another node, or restore a backup")
	}
	if !slices.ContainsFunc(s.picture.NodesSorted(), func(m *metadata.Node) bool { return s.left[m.ID] && !m.Witness }) {
		return nil, false, refusedRecovery("only a witness is left, which holds no records; start a node that does, or restore a backup")
	}
	s.number = s.picture.RecoveryCount() + 1
	return s, takeOver, n.collectReports(ctx, s)
}

// termOfTakeOver returns the term in which this node continues the metadata. The other survivors keep their copies, so
// none may be ahead of this one.
func (n *Node) termOfTakeOver(s *recoverySurvey) (term record.Epoch, err error) {
	reports := s.reports[record.MetadataGroup]
	own := slices.IndexFunc(reports, func(r replicaReport) bool { return r.Replica.Node() == n.view.Self() })
	if own < 0 || reports[own].Damaged {
		return 0, refusedRecovery("this node's copy of the metadata is damaged; run the command on another node, or restore a backup")
	}
	if newest := slices.MaxFunc(reports, compareLogs); compareLogs(newest, reports[own]) > 0 {
		return 0, refusedRecovery("%s has newer metadata than this node; run the command there", n.view.NodeText(newest.Replica.Node()))
	}
	for _, r := range reports {
		term = max(term, r.Term)
	}
	return term + metadata.TermSkip, nil
}

// runRecovery carries out the recovery of the note, and each later one.
func (n *Node) runRecovery() {
	loop := n.progress.Loop(progress.Repair, "the recovery of the cluster",
		"start the other surviving nodes, or run `edgectl node recover` again")
	defer loop.Progress()
	for {
		for n.recovering() {
			if err := n.tryRecovery(n.recovery.note.Load()); err != nil && !loop.Retry(n.ctx, err) {
				return
			}
		}
		loop.Progress()
		select {
		case <-n.recovery.wakeup:
		case <-n.ctx.Done():
			return
		}
	}
}

func (n *Node) tryRecovery(note *recoveryNote) error {
	ctx, cancel := context.WithTimeout(n.ctx, recoveryStepTimeout)
	defer cancel()
	if n.view.Host() == nil {
		return record.ErrNotReady
	}
	if note.Term > 0 {
		order := metadata.Recovery{Group: record.MetadataGroup, Replica: metadata.MetadataReplica(note.Node), Term: note.Term}
		if err := n.carryOut(ctx, []metadata.Recovery{order})[0]; err != nil {
			return fmt.Errorf("the metadata: %w", err)
		}
	}
	led := func(*metadata.Picture) bool { return n.view.CaughtUp() && n.view.MetadataLeader() != record.NoNode }
	if err := n.view.Await(ctx, led); err != nil {
		return n.view.NoLeader(record.MetadataGroup)
	}
	if err := n.banLost(ctx, note); err != nil {
		return err
	}
	if err := n.orderResyncs(ctx, note); err != nil {
		return err
	}
	if err := n.orderRecoveries(ctx, note); err != nil {
		return err
	}
	n.recovery.mu.Lock()
	defer n.recovery.mu.Unlock()
	if n.recovery.note.Load() != note { // confirmed again meanwhile
		return nil
	}
	done := *note
	done.Done, done.Orders = true, nil
	if err := n.saveRecovery(done); err != nil {
		return err
	}
	n.infoEvent(recoveryEvent, "the recovery is finished")
	n.wake()
	return nil
}

func (n *Node) banLost(ctx context.Context, note *recoveryNote) error {
	banned := func(p *metadata.Picture) bool {
		return p.RecoveryCount() >= note.Number && !slices.ContainsFunc(note.Lost, func(id record.NodeID) bool { return p.Node(id) != nil })
	}
	if banned(n.view.Picture()) {
		return nil
	}
	if err := n.split.Record(n.splitOf(note)); err != nil { // before the counters advance
		return err
	}
	if _, err := n.propose(ctx, &metadata.RecoverCluster{Number: note.Number, Lost: note.Lost}); err != nil {
		return err
	}
	return n.view.Await(ctx, banned)
}

// orderRecoveries gives each partition without a majority its order, and waits until all are carried out. Only removed
// nodes count as lost here: after a power cut the other survivors may start later than this node.
func (n *Node) orderRecoveries(ctx context.Context, note *recoveryNote) error {
	if note.Resync {
		return nil
	}
	s := &recoverySurvey{picture: n.view.Picture(), left: map[record.NodeID]bool{}, number: note.Number, current: note.Current}
	for _, node := range s.picture.NodesSorted() {
		s.left[node.ID] = true
	}
	if err := n.collectReports(ctx, s); err != nil {
		return err
	}
	rescues := slices.DeleteFunc(s.rescues(), func(r rescue) bool { return r.missing == wire.MissingDamaged })
	for _, id := range holders(rescues) {
		answered := slices.Contains(cluster.NodesOf(reportedReplicas(s.reports[record.MetadataGroup])), id)
		if s.left[id] && !answered {
			return fmt.Errorf("it waits for %s, which has replicas", n.view.NodeText(id))
		}
	}
	if err := n.recordEnds(note, rescues); err != nil {
		return err
	}
	cmds, _ := s.pauses(rescues)
	for _, r := range rescues {
		cmds = append(cmds, &r.order)
	}
	for _, cmd := range cmds {
		if _, err := n.propose(ctx, cmd); err != nil {
			return err
		}
	}
	var open []metadata.Recovery
	err := n.view.Await(ctx, func(p *metadata.Picture) bool {
		open = p.Recoveries()
		return len(open) == 0 && !slices.ContainsFunc(rescues, func(r rescue) bool {
			at, exists := p.Group(r.order.Group)
			return exists && at.Partition == r.Partition // this copy does not have the order yet
		})
	})
	if err != nil && len(open) > 0 {
		return fmt.Errorf("it waits for %s to continue %s", n.view.NodeText(open[0].Replica.Node()), n.view.GroupText(open[0].Group))
	}
	return err
}

func reportedReplicas(reports []replicaReport) (ids []record.ReplicaID) {
	for _, r := range reports {
		ids = append(ids, r.Replica)
	}
	return ids
}

// carryOut makes local replicas the only members of their groups, with shared fsyncs. It returns the result of each order.
func (n *Node) carryOut(ctx context.Context, orders []metadata.Recovery) []error {
	results := make([]chan error, len(orders))
	for i, o := range orders {
		results[i] = make(chan error, 1)
		n.view.Host().Recover(&partition.Recover{Group: o.Group, Replica: o.Replica, Term: uint64(o.Term), Resume: o.Resume,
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

// recoverReplicas carries out the orders for this node's replicas. An older copy of the metadata may have orders that
// have ended, so it must have caught up.
func (r *reconciler) recoverReplicas(p *metadata.Picture) (more bool) {
	n := r.n
	if self := p.Node(n.view.Self()); self == nil || self.Boot != n.boot {
		return false
	}
	open := p.Recoveries()
	r.recovered = slices.DeleteFunc(r.recovered, func(o metadata.Recovery) bool { return !slices.Contains(open, o) })
	orders := slices.DeleteFunc(open, func(o metadata.Recovery) bool {
		return o.Replica.Node() != n.view.Self() || slices.Contains(r.recovered, o)
	})
	if len(orders) == 0 {
		return false
	}
	ctx, cancel := context.WithTimeout(n.ctx, recoveryStepTimeout)
	defer cancel()
	for i, err := range n.carryOut(ctx, orders) {
		if o := orders[i]; err != nil {
			more = true
			r.report("the recovery of "+n.view.GroupText(o.Group), err, askDoctor)
		} else if r.recovered = append(r.recovered, o); o.Resume > 0 {
			n.log.Warn("the partition is recovered", "partition", n.view.GroupText(o.Group), "next_offset", o.Resume)
		}
	}
	return more
}
