package partition

import (
	"fmt"
	"slices"

	"edged/record"
	"edged/storage"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/tracker"
)

// moveLogStart proposes the entry that advances a partition's log start. Unless forced, it refuses to drop entries that
// an in-sync follower still needs.
func (c *Core) moveLogStart(r *LogStartRequest) {
	g := c.find(r.Group)
	if g == nil || g.damaged != nil || c.failed != nil {
		r.Done(c.unavailableError(g))
		return
	}
	c.refresh(g)
	if r.Base == g.pos.high && r.Index <= g.log.last+1 { // the log may end with uncommitted entries that hold no records
		r.Index = min(r.Index, g.pos.committed+1)
	}
	switch {
	case g.raft.role != RoleLeader:
		r.Done(c.notLeader(g))
		return
	case r.Offset > g.pos.logStart && r.Offset <= g.decidedLogStart():
		r.Done(fmt.Errorf("a majority of the replicas has not stored the new log start: %w", record.ErrBusy))
		return
	case r.Offset > g.pos.logStart && r.Offset < g.log.base.NextOffset: // inside the compacted segment: no entry is dropped
		r.Index, r.Base = 1, 0
		c.proposeLogStart(g, r)
		return
	case r.Index > g.pos.committed+1 || r.Offset > g.pos.high || r.Base > r.Offset || r.Index <= g.log.base.Index:
		r.Done(fmt.Errorf("log start %d at entry %d, the log is committed up to %d: %w",
			r.Offset, r.Index, g.pos.high, record.ErrOffsetOutOfRange))
		return
	case r.Offset <= g.pos.logStart:
		r.Done(nil)
		return
	case !r.Force && r.Index > c.neededFrom(g):
		r.Done(fmt.Errorf("a live follower still needs entry %d: %w", c.neededFrom(g), record.ErrBusy))
		return
	}
	if err := c.checkLogStart(g, r); err != nil {
		r.Done(err)
		return
	}
	c.proposeLogStart(g, r)
}

func (c *Core) proposeLogStart(g *group, r *LogStartRequest) {
	data := logStart{keep: r.Index, base: r.Base, offset: r.Offset}.encode()
	c.enqueue(g, proposal{data: data, kind: storage.KindControl, stamp: stamp{id: -1}, start: r})
}

// checkLogStart verifies the request against the log: a wrong base offset would reach every replica and every snapshot.
func (c *Core) checkLogStart(g *group, r *LogStartRequest) error {
	wrong := fmt.Errorf("entry %d does not begin at offset %d and hold %d: %w",
		r.Index, r.Base, r.Offset, record.ErrInvalidRequest)
	if r.Index == g.pos.committed+1 {
		if r.Base != g.pos.high || r.Offset != g.pos.high {
			return wrong
		}
		return nil
	}
	if r.Index > g.log.durable {
		return fmt.Errorf("entry %d is on its way to the store: %w", r.Index, record.ErrBusy)
	}
	return c.cfg.Store.Headers(g.id, r.Index, r.Index+1, func(e storage.Entry, _ int64) error {
		if e.Kind != storage.KindBatch || e.BaseOffset != r.Base || r.Offset >= e.End() {
			return wrong
		}
		return nil
	})
}

// neededFrom returns the lowest index that a follower still needs; see retainsLogFor.
func (c *Core) neededFrom(g *group) uint64 {
	need := g.log.last + 1
	g.raft.node.WithProgress(func(id uint64, _ raft.ProgressType, pr tracker.Progress) {
		if r := record.ReplicaID(id); r != g.replica && c.retainsLogFor(g, r) {
			need = min(need, pr.Match+1)
		}
	})
	return need
}

// retainsLogFor reports whether a leader keeps its log for a follower. It does not for one that is dead, silent, full
// or out of sync: one node must not stop retention and compaction on the others. Such a follower gets a snapshot later.
func (c *Core) retainsLogFor(g *group, r record.ReplicaID) bool {
	return c.live(r.Node()) && !c.unresponsive(g, r) && !c.session(r.Node()).fullDisk &&
		!slices.Contains(g.part.View().Lagging, r)
}

// decidedLogStart is the highest log start that this leader has applied or appended to its log.
func (g *group) decidedLogStart() record.Offset {
	start := g.pos.logStart
	for i := range g.requests.waiters {
		if r := g.requests.waiters[i].start; r != nil {
			start = max(start, r.Offset)
		}
	}
	return start
}

// LogStartsFor returns the log starts of at most limit groups led here that a node may not learn from the log. A full
// node takes no batches, and so misses the entry behind them that would free its disk. If a majority is full, that entry
// is not even committed. The leader itself gets none: its readers may only see a log start that is committed (law 4).
func (c *Core) LogStartsFor(node record.NodeID, limit int) map[record.GroupID]record.Offset {
	starts := map[record.GroupID]record.Offset{}
	for _, g := range c.order {
		if g.raft.role != RoleLeader || node == c.cfg.Node || !g.onNode(node) || len(starts) >= limit {
			continue
		}
		start := g.decidedLogStart()
		if start > g.pos.logStart || (start > 0 && g.behindOn(node)) {
			starts[g.id] = start
		}
	}
	return starts
}

// behindOn reports whether a follower on a node lacks entries of this leader.
func (g *group) behindOn(node record.NodeID) (behind bool) {
	g.raft.node.WithProgress(func(id uint64, _ raft.ProgressType, pr tracker.Progress) {
		r := record.ReplicaID(id)
		behind = behind || (r != g.replica && r.Node() == node && pr.Match < g.log.last)
	})
	return behind
}

// Trim moves the log start of this replica alone, to an offset that a leader has decided; see LogStartsFor. b is the
// store's base for that offset. Only applied entries are dropped, so Trim changes no vote and no commit.
func (c *Core) Trim(id record.GroupID, b storage.Base) error {
	g := c.find(id)
	if g == nil || g.damaged != nil || c.failed != nil {
		return c.unavailableError(g)
	}
	c.refresh(g)
	index := min(b.Index, g.pos.applied) // the entries between the two hold no records
	switch {
	case g.damaged != nil:
		return c.unavailableError(g)
	case b.LogStart <= g.pos.logStart:
		return nil
	case b.LogStart > g.pos.appliedNext || index > g.log.durable:
		return fmt.Errorf("offset %d is not applied and stored yet: %w", b.LogStart, record.ErrBusy)
	}
	base := g.log.base
	if index > base.Index {
		base = storage.Base{Index: index, Term: g.log.term(index), NextOffset: b.NextOffset}
	}
	base.LogStart, g.pos.logStart = b.LogStart, b.LogStart
	c.moveBase(g, base)
	c.writeCheckpoint(g, true)
	c.markDirty(g, true)
	return nil
}
