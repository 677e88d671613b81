package wiring

import (
	"context"
	"errors"
	"time"

	"edged/internal/finding"
	"edged/internal/progress"
	"edged/node/board"
	"edged/node/cluster"
	"edged/node/membership/placement"
	"edged/node/metadata"
	"edged/node/proposer"
	"edged/node/repair/split"
	"edged/record"
)

// reconcileEvery is the longest pause between two rounds.
const reconcileEvery = placement.RoundEvery

// busyInterval is the pause between rounds while a change is under way.
const busyInterval = 200 * time.Millisecond

// restPerHundredPartitions is how long the reconciler rests after a round, for each hundred partitions of the cluster.
const restPerHundredPartitions = 5 * time.Millisecond

// restAfterRound returns the time after a round in which a change starts no further round. A round visits every
// partition several times, so without a rest a burst of new topics would cost the square of their number.
func restAfterRound(partitions int) time.Duration {
	hundreds := time.Duration(partitions / 100)
	return min(hundreds*restPerHundredPartitions, busyInterval)
}

// reconcileSignals holds what other goroutines pass to the reconcile goroutine.
type reconcileSignals struct {
	changed chan struct{} // capacity 1: run a round now
	reports reportQueue   // for the metadata
	addrs   addresses     // of the other nodes
}

// reconciler makes the replicas and connections of this node match the metadata. The reconcile goroutine owns it.
type reconciler struct {
	n                *Node
	assigned         map[record.GroupID]assignedVersion // last assignment that the Core got
	assignedFrom     *metadata.Picture                  // of the last call of assignReplicas
	removing         map[metadata.Tombstone]bool        // being removed
	known            map[record.NodeID]string           // names of the nodes at the last round
	replacedIn       *metadata.Picture                  // of the last call of reportReplaced
	retries          assignRetries
	deleted          deletedEpochs
	removalCheckedAt time.Time // when checkRemoved last asked
	removalChecks    int       // how often it has
	unanswered       bool      // gossip hears a node that is not connected, so checkRemoved asks again soon
	aloneReported    bool
	hasReadState     bool               // see Node.hasReadItsState
	refusal          string             // of this node's registration, as logged last
	blocked          []progress.Blocked // in the current round
}

func (n *Node) runReconcile(ctx context.Context) {
	r := &reconciler{n: n, assigned: map[record.GroupID]assignedVersion{}, removing: map[metadata.Tombstone]bool{}}
	timer := time.NewTimer(reconcileEvery)
	defer timer.Stop()
	var restEnds time.Time
	for {
		select {
		case <-n.signals.changed:
		case <-n.gossip.Events():
		case <-timer.C:
		case <-ctx.Done():
			n.health.deferred.flush(n, true)
			return
		}
		pause := reconcileEvery
		if n.view.Host() != nil && !n.shutdown.stopping.Load() {
			if rest := time.Until(restEnds); rest > 0 {
				r.followChange()
				timer.Reset(rest)
				continue
			}
			r.blocked = nil
			if r.reconcile() {
				pause = busyInterval
			} else if len(r.blocked) > 0 {
				pause = janitorEvery
			}
			if r.unanswered {
				pause = min(pause, removalCheckInterval)
			}
			n.progress.Set(progress.Metadata, r.blocked)
			restEnds = time.Now().Add(restAfterRound(n.view.Picture().PartitionCount()))
		}
		timer.Reset(pause)
	}
}

// report records the error of a task in the current round. nil means that the task is done.
func (r *reconciler) report(task string, err error, advice string) {
	if err != nil {
		r.blocked = append(r.blocked, progress.Blocked{Task: task, Err: err, Advice: advice})
	}
}

// followChange does the steps of a round for which clients and other nodes wait. It runs during the rest after a round,
// and a whole round follows when that rest ends.
func (r *reconciler) followChange() {
	n := r.n
	asOf := n.view.Host().Partition(record.MetadataGroup).Applied() // The picture is read later, and includes it.
	p := n.view.Picture()
	if p.Banned(n.ident.Get().Node) {
		return
	}
	r.connect(p)
	n.placement.PublishLeaders()
	r.noteDeleted(p)
	r.assignReplicas(p, asOf, r.assignedFrom)
	n.mqtt.server().TopicsChanged()
	n.ports.router.TopicsChanged()
}

// reconcile runs one round. more is true if the next one should follow after busyInterval.
func (r *reconciler) reconcile() (more bool) {
	n := r.n
	asOf := n.view.Host().Partition(record.MetadataGroup).Applied() // read before the picture, which then includes it
	p := n.view.Picture()
	if p.Banned(n.ident.Get().Node) {
		n.split.Removed(split.Member{Node: n.view.Self()})
		return false
	}
	n.split.Wake()
	r.reportRemoved(p)
	r.reportReplaced(p)
	r.connect(p)
	r.checkRemoved(p)
	n.placement.PublishLeaders()
	r.noteDeleted(p)
	n.placement.ForgetDeletedLeaders(p)
	if text := n.member.Alone(); text != "" && !r.aloneReported {
		r.aloneReported = true
		n.warnEvent(board.EventConfig, text)
	}
	more = n.health.deferred.flush(n, false)
	more = r.register(p) || more
	r.assignReplicas(p, asOf, nil)
	more = n.recovery.RecoverReplicas(n.ctx, p, r.report) || more
	n.marker.Wake() // a new replica may lack its fellow voter from the start
	n.uplink.Round(p)
	n.placement.ReportPair()
	if n.site.Awaited() == nil { // A bridge would create its log topic without the settings of the site file.
		more = n.bridges.Round(n.ctx, p, r.report) || more
	}
	n.ports.trust.Look() // The rules for links depend on which nodes are connected.
	n.mqtt.server().TopicsChanged()
	n.ports.router.TopicsChanged()
	notify(n.timesDue)
	r.deleteTombstoned(p)
	if !r.hasReadState && n.hasReadItsState(p) {
		r.hasReadState = true
		n.endReadWaits()
	}
	more = n.heal.Round(n.ctx, p) || more
	if err := n.features.Save(p.Features()...); err != nil { // a node that joined after they were enabled
		r.report("the saving of the enabled features", err, "check this node's disk")
	}
	more = r.completeBaseline(p) || more
	if n.health.outdated.text() != "" {
		n.view.Host().Resign() // at each round, because a node that can take over may come later
		return more
	}
	return n.placement.Autopilot(n.ctx, p, r.report) || more
}

// reportRemoved adds an event for each node that was removed since the last round.
func (r *reconciler) reportRemoved(p *metadata.Picture) {
	for id, name := range r.known {
		if p.Banned(id) {
			r.n.eventLog().Nameless().Info(board.EventMembership, name+" was permanently removed from the cluster")
		}
	}
	r.known = map[record.NodeID]string{}
	names := cluster.NamesIn(p)
	for _, node := range p.NodesSorted() {
		r.known[node.ID] = names.WithID(node.ID)
	}
}

// reportReplaced adds an event for each node that a spare has replaced since the last round, or that is a member again.
func (r *reconciler) reportReplaced(p *metadata.Picture) {
	before := r.replacedIn
	if before == p || !r.n.view.CaughtUp() { // A starting node replays old replacements.
		return
	}
	r.replacedIn = p
	if before == nil {
		return
	}
	events := r.n.eventLog().Nameless()
	for _, node := range p.NodesSorted() {
		was := before.Node(node.ID)
		switch {
		case was == nil || was.ReplacedBy == node.ReplacedBy:
		case node.ReplacedBy != 0:
			names := cluster.NamesIn(before)
			events.Info(board.EventMembership, names.Of(node.ReplacedBy)+" takes the place of "+names.WithID(node.ID))
		case !node.Leaving:
			events.Info(board.EventMembership, r.n.view.NodeText(node.ID)+" was replaced, and is a member again")
		}
	}
}

// register keeps the record of this node in the metadata up to date.
func (r *reconciler) register(p *metadata.Picture) (more bool) {
	n := r.n
	info := n.info()
	if known := p.Node(info.ID); known != nil && known.NodeInfo == info || p.Banned(info.ID) {
		return false
	}
	if known := p.Node(info.ID); known != nil && len(p.NodesSorted()) == 1 && known.Instance == info.Instance &&
		known.Boot != info.Boot && known.BootCounter >= info.BootCounter {
		n.repairBootCounter(known.BootCounter)
		return false
	}
	const task = "the registration of this node"
	if n.view.MetadataLeader() == record.NoNode {
		r.report(task, n.view.NoLeader(record.MetadataGroup), "")
		return true // waiting here would keep this node from connecting with the nodes that elect one
	}
	ctx, cancel := context.WithTimeout(n.ctx, callTimeout)
	defer cancel()
	_, err := n.proposer.Propose(ctx, &metadata.RegisterNode{NodeInfo: info})
	r.report(task, err, finding.AskDoctor)
	if errors.Is(err, metadata.ErrHoldsRecords) {
		n.stopAsHolder(err)
	} else if errors.Is(err, metadata.ErrNodeStale) {
		n.onTwin(n.view.MetadataLeader(), err)
	} else if err != nil && !proposer.MayRetry(err) && ctx.Err() == nil {
		if err.Error() != r.refusal {
			r.refusal = err.Error()
			n.log.Error("this node is not let in", "err", err)
		}
		n.stopUnregistered(err)
	}
	return true
}
