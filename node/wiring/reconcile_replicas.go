package wiring

import (
	"errors"
	"slices"
	"sync"
	"time"

	"edged/node/board"
	"edged/node/metadata"
	"edged/node/serve"
	"edged/partition"
	"edged/record"
)

// assignRetry is the pause before an assignment that came too early is repeated. It is short because other nodes wait
// for the replica.
const assignRetry = 50 * time.Millisecond

// assignRetries holds the groups whose assignment the Core refused, because the copy of the metadata may be older than
// the replica's own state. The next round repeats them. The Core adds to it, so it has a lock.
type assignRetries struct {
	mu     sync.Mutex
	groups []record.GroupID // at most one for each replica of this node
}

// add reports whether it is the first one.
func (y *assignRetries) add(g record.GroupID) (first bool) {
	y.mu.Lock()
	defer y.mu.Unlock()
	y.groups = append(y.groups, g)
	return len(y.groups) == 1
}

func (y *assignRetries) take() []record.GroupID {
	y.mu.Lock()
	defer y.mu.Unlock()
	groups := y.groups
	y.groups = nil
	return groups
}

// assignedVersion is compared by pointer: the metadata replaces a partition or topic when it changes.
type assignedVersion struct {
	partition *metadata.Partition
	topic     *metadata.Topic
	maxBatch  int32
}

// assignReplicas gives the Core the assignments of this node, from a picture that includes the log entry asOf. If
// since is set, it may leave out the topics that have not changed since that picture.
func (r *reconciler) assignReplicas(p *metadata.Picture, asOf uint64, since *metadata.Picture) {
	h, self := r.n.view.Host(), r.n.ident.Get().Node
	refused := r.retries.take()
	for _, g := range refused {
		delete(r.assigned, g)
	}
	var replicas []metadata.Held
	if since == nil || len(refused) > 0 {
		replicas = p.ReplicasOn(self)
	} else {
		replicas = p.ChangedReplicasOn(self, since)
	}
	r.assignedFrom = p
	for _, held := range replicas {
		if displacedByRecovery(p, held) {
			continue
		}
		now := assignedVersion{held.Partition, held.Topic, serve.LargestBatch(p, held.Topic)}
		if r.assigned[held.Partition.Group] == now {
			continue
		}
		r.assigned[held.Partition.Group] = now
		h.Configure(&partition.Assignment{
			Group: held.Partition.Group, Class: held.Topic.Class,
			Voters: held.Partition.Replicas, Initial: held.Partition.Initial, Machine: machineKind(held.Topic),
			Relaxed:    held.Topic.Configs.Durability == metadata.Relaxed,
			MaxBatch:   now.maxBatch,
			AboveEpoch: r.deleted.highest,
			AsOf:       max(asOf, 1), // 0 would create the replica in any case
			Done:       func(err error) { r.onAssigned(held.Partition.Group, err) },
		})
	}
}

// displacedByRecovery reports whether a recovery continues a partition without this replica. Such a replica must get no
// assignment: as a leader it would begin a move, and depose the recovered replica, whose log is a different one.
func displacedByRecovery(p *metadata.Picture, held metadata.Held) bool {
	_, recovering := p.RecoveryOf(held.Partition.Group)
	return recovering && held.Removing
}

// machineKind returns what the partitions of a topic hold.
func machineKind(t *metadata.Topic) partition.MachineKind {
	if t.Internal() {
		return partition.GroupsLog
	}
	return partition.DataPartition
}

// onAssigned handles the result of an assignment.
func (r *reconciler) onAssigned(g record.GroupID, err error) {
	// An outdated node does not retry, because its copy of the metadata stays as old as it is.
	if errors.Is(err, record.ErrNotReady) && r.retries.add(g) && r.n.health.outdated.text() == "" {
		time.AfterFunc(assignRetry, r.n.wake)
	}
}

// deleteTombstoned removes the replicas that a tombstone names, and only those (law 7). Each passes the gate first (law 18).
func (r *reconciler) deleteTombstoned(p *metadata.Picture) {
	n, h := r.n, r.n.view.Host()
	self := n.ident.Get().Node
	for _, t := range p.Tombstones(self) {
		if r.removing[t] || len(r.removing) >= metadata.MaxChanged {
			continue
		}
		if !n.gate.MayDelete(p, t) {
			continue
		}
		r.removing[t] = true
		delete(r.assigned, t.Group)
		h.Remove(t.Group, t.Replica, func(err error) {
			if err != nil {
				text := "a replica could not be deleted; restart this node: " + inLine(err)
				if n.ctx.Err() == nil && n.problems.add(text) {
					n.warnEvent(board.EventDisk, text, "group", t.Group)
				}
				return
			}
			n.serve.Forget(t.Group)
			n.view.ReplicaDeleted(t.Group)
			n.signals.reports.add(&metadata.TombstoneDone{Node: self, Done: []metadata.Tombstone{t}})
		})
	}
	for t := range r.removing {
		if !slices.Contains(p.Tombstones(self), t) {
			delete(r.removing, t)
		}
	}
}
