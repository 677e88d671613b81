package retention

import (
	"context"
	"errors"
	"fmt"

	"edged/internal/base/resource"
	"edged/internal/data/keep"
	"edged/internal/mqtt/queue"
	"edged/internal/progress"
	"edged/metadata"
	"edged/partition"
	"edged/record"
)

// excessBytes returns how many bytes of records to delete for retention-percent. Records above that share of the disk
// go. More go when little space is free, well before the node would refuse records. These go in steps, because space
// comes back late. A quarter of the share always stays, so another program that fills the disk cannot cost all records.
func excessBytes(live, free, total, percent, reserved int64) int64 {
	share := total / 100 * percent
	return max(live-share, min(leastFree(total, reserved)-free, total/50, live-share/4))
}

// leastFree returns the free space below which the disk counts as nearly full.
func leastFree(total, reserved int64) int64 { return total/20 + reserved + ReserveSize(total) }

// spareBytes returns by how much the records may grow until the disk is nearly full, or retention-percent is reached.
func spareBytes(live, free, total, percent, reserved int64) int64 {
	spare := free - leastFree(total, reserved)
	if percent > 0 {
		return min(spare, total/100*percent-live)
	}
	return spare
}

// crowded returns the offsets before which the disk needs the space of records. With retention-percent all topics give
// space. Without it only those do whose automatic limit is lifted, down to that limit.
func (m *Manager) crowded(percent int64) (map[record.GroupID]record.Offset, error) {
	picture, floors := m.view.Picture(), map[record.GroupID]int64{}
	for _, t := range picture.Topics() {
		if p := policyOf(m.node, t); percent == 0 && p.Lifted() {
			for _, part := range t.Partitions {
				if m.store.Size(part.Group) > p.Automatic+p.Automatic/8 { // one at its floor must not stand in for the others
					floors[part.Group] = p.Automatic
				}
			}
		}
	}
	if percent == 0 && len(floors) == 0 {
		return nil, nil
	}
	free, total, err := m.store.FreeSpace()
	reserved := MinFree + m.compactor.room()
	over := min(leastFree(total, reserved)-free, max(total/50, MinFree))
	if percent > 0 {
		over = excessBytes(m.store.LiveBytes(), free, total, percent, reserved)
	}
	if err != nil || over <= 0 {
		return nil, err
	}
	oldest := m.store.Oldest(over, func(g record.GroupID) bool { return floors[g] > 0 || percent > 0 && mayTrim(picture, g) })
	for g, floor := range floors {
		var failed error
		oldest[g], _, failed = m.store.FindRetentionPoint(g, 0, floor, oldest[g])
		err = errors.Join(err, failed)
	}
	return oldest, err
}

// TrimOldest deletes the records whose space the disk of this node needs. It deletes the oldest first, over all topics,
// in steps of about a memtable.
func (m *Manager) TrimOldest(percent int64) {
	oldest, err := m.crowded(percent)
	if err != nil { // the limit concerns no group, so it is filed under one that has no retention
		m.failedMoves.add(record.MetadataGroup, progress.Blocked{Task: "retention by disk space", Err: err, Advice: checkDisk})
	}
	unreachable := map[record.NodeID]error{} // each leader costs one timeout at most
	for g, start := range oldest {
		part := m.view.Host().Lookup(g)
		if part == nil || part.LogStart() >= start {
			continue
		}
		leader, _ := m.view.Leader(g)
		if leader == m.view.Self() {
			m.trim(g, keep.Log{Crowded: start})
			continue
		}
		err := unreachable[leader]
		if err == nil {
			err = m.askToTrim(leader, g, start)
		}
		if errors.Is(err, context.DeadlineExceeded) {
			unreachable[leader] = err
		}
		if err != nil {
			m.reportBlocked(g, fmt.Errorf("its leader was asked to free disk space: %w", err), checkReplicas)
		}
	}
}

func (m *Manager) askToTrim(leader record.NodeID, g record.GroupID, start record.Offset) error {
	if leader == record.NoNode {
		return record.ErrNoLeader
	}
	ctx, cancel := context.WithTimeout(m.ctx, callTimeout)
	defer cancel()
	_, err := callTrim.Send(ctx, m.peers, leader, TrimRequest{g, start})
	return err
}

// mayTrim reports whether a limit of the node may delete records of a group: not those of compacted topics, nor of the
// cluster's own, such as the sessions of MQTT clients. Summaries are always the oldest, and have a limit of their own.
func mayTrim(p *metadata.Picture, g record.GroupID) bool {
	at, ok := p.Group(g)
	return ok && !at.Topic.Internal() && !queue.IsOwn(at.Topic.Name) && !resource.IsSummaries(at.Topic.Name) &&
		at.Topic.Configs.Cleanup != metadata.CleanupCompact
}

// Trim moves the log start of a partition that this node leads, at most to the end of what is readable.
// Newer records must have replaced those before start.
func (m *Manager) Trim(g record.GroupID, start record.Offset) { m.trim(g, keep.Log{Superseded: start}) }

func (m *Manager) trim(g record.GroupID, l keep.Log) {
	at, ok := m.view.Picture().Group(g)
	part := m.view.Host().Lookup(g)
	if !ok || part == nil || part.View().Role != partition.RoleLeader {
		return
	}
	l.Start, l.End = part.LogStart(), part.Readable()
	m.enforce(at.Topic, int(at.Number), policyOf(m.node, at.Topic), l)
}

// TrimRequest asks the leader of a partition to move its log start: a node with a small disk needs the room.
type TrimRequest struct {
	Group record.GroupID
	Keep  record.Offset
}

// HandleTrim serves the TrimRequest of another node.
func (m *Manager) HandleTrim(req TrimRequest) error {
	if m.view.Host() == nil || !mayTrim(m.view.Picture(), req.Group) {
		return fmt.Errorf("%s is not trimmed: %w", m.view.GroupText(req.Group), record.ErrRefused)
	}
	m.trim(req.Group, keep.Log{Crowded: req.Keep})
	return nil
}
