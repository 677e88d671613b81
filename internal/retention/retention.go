package retention

import (
	"errors"
	"fmt"
	"math"
	"time"

	"edged/internal/progress"
	"edged/metadata"
	"edged/node/board"
	"edged/node/serve"
	"edged/partition"
	"edged/record"
)

// What an operator can do about blocked retention or compaction.
const (
	checkReplicas = "check the nodes and disks of its replicas"
	checkClock    = "synchronise the clock, or set clock-trust to always if something else sets it"
	checkDisk     = "check the disk of the data directory"
)

var errNotForwarded = errors.New("the disk is full, and the records to delete have not gone upstream")

// Apply moves the log start of partitions whose oldest records are past the limits of their topic. The leader
// decides that by an entry in the log, so that all replicas agree. A leader that cannot commit decides too: its decision
// frees the full followers that it needs; see shareShortage.
func (m *Manager) Apply(now time.Time) {
	h, picture, ages := m.view.Host(), m.view.Picture(), m.ages
	if m.board.Clock.MayDelete() {
		ages.AddDowntime(now, time.Since(m.started))
	}
	if m.view.CaughtUp() {
		exists := func(g record.GroupID) bool { _, ok := picture.Group(g); return ok }
		ages.Retain(exists)
		m.growth.retain(exists)
	}
	smallest := int64(math.MaxInt64)
	for _, t := range picture.Topics() {
		c := serve.ConfigsInForce(t)
		if c.Cleanup == metadata.CleanupCompact {
			continue // only compaction deletes its records
		}
		for i, p := range t.Partitions {
			part := h.Lookup(p.Group)
			if part == nil {
				continue
			}
			if c.RetentionBytes != metadata.Unlimited {
				smallest = min(smallest, c.RetentionBytes)
			}
			m.growth.note(p.Group, m.sampleSize(p.Group))
			if c.RetentionMs != metadata.Unlimited {
				ages.Note(p.Group, time.Since(m.started), part.HighWatermark(), c.RetentionMs)
			}
			if part.View().Role == partition.RoleLeader && part.HighWatermark() > part.LogStart() {
				m.retain(t, i, part, now)
			}
		}
	}
	m.pace.limit.Store(smallest)
}

// retain applies the limits of a topic to one partition that this node leads.
func (m *Manager) retain(t *metadata.Topic, number int, part *partition.Partition, now time.Time) {
	c, g, start := serve.ConfigsInForce(t), part.Group, part.LogStart()
	bySize, sizeErr := m.keepBySize(part, c.RetentionBytes)
	byTime, timeErr := m.keepByTime(part, now, c.RetentionMs)
	aged := min(byTime, m.node.ArrivedUpstream(t, number))
	if aged > start {
		aged = min(aged, m.node.SentByBridges(t, number))
	}
	keep := aged
	if bySize > start {
		keep = max(keep, m.sizeLimitUpTo(t, number, bySize))
	}
	switch err := errors.Join(sizeErr, timeErr); {
	case keep > start:
		m.moveLogStart(g, keep, c.RetentionBytes)
	case err != nil:
		m.reportBlocked(g, err, checkDisk)
	case max(bySize, byTime) > start && m.board.Disk.Full(): // with room, waiting for the upstream is what the topic asks for
		m.reportBlocked(g, errNotForwarded, "restore the upstream or the bridge, or free space")
	case !m.board.Clock.Trusted() && m.expiredByArrival(g, c.RetentionMs) > start:
		m.reportBlocked(g, fmt.Errorf("records are older than retention.ms, but %w", m.clockError()), checkClock)
	}
}

func (m *Manager) reportBlocked(g record.GroupID, err error, advice string) {
	m.failedMoves.add(g, progress.Blocked{Task: "retention of " + m.view.GroupText(g), Err: err, Advice: advice})
}

func (m *Manager) clockError() error {
	_, status := m.board.Clock.Status()
	return errors.New("the clock is " + status)
}

// expiredByArrival returns the offset before which records are known to have arrived at least retention (ms) ago, -1 if
// there is none. It needs no wall clock.
func (m *Manager) expiredByArrival(g record.GroupID, retention int64) record.Offset {
	if retention == metadata.Unlimited {
		return -1
	}
	age := time.Since(m.started)
	unknown := m.ages.OldBefore(g, age, math.MaxInt64)
	if old := m.ages.OldBefore(g, age, retention); old > unknown {
		return old
	}
	return -1
}

// keepBySize returns the first offset to keep within limit bytes, -1 if everything stays.
func (m *Manager) keepBySize(part *partition.Partition, limit int64) (record.Offset, error) {
	if limit == metadata.Unlimited {
		return -1, nil
	}
	keep, ok, err := m.store.FindRetentionPoint(part.Group, 0, limit, part.HighWatermark())
	if !ok {
		return -1, err
	}
	return keep, nil
}

// keepByTime returns the first offset to keep by age, -1 if nothing is old. Age is what the timestamps say, unless they
// cannot be right. With a clock that is not trusted, or has just stepped, nothing is old. A record with a timestamp of a
// clock that was never set is not old before a later record is. Records that arrived less than the retention ago stay,
// whatever happened to the clocks.
func (m *Manager) keepByTime(part *partition.Partition, now time.Time, retention int64) (record.Offset, error) {
	if retention == metadata.Unlimited || !m.board.Clock.MayDelete() {
		return -1, nil
	}
	g, high := part.Group, part.HighWatermark()
	keep, ok, err := m.store.FindRetentionPoint(g, max(now.UnixMilli()-retention, 0), -1, high)
	if !ok {
		return -1, err
	}
	stamped, _, ok, err := m.store.OffsetForTime(g, board.EarliestTime.UnixMilli(), high)
	if err != nil || !ok || keep <= stamped {
		return -1, err
	}
	return min(keep, m.ages.OldBefore(g, time.Since(m.started), retention)), nil
}

// moveLogStart proposes a new log start. It waits for followers that are in sync and still need the records, unless the
// partition has grown to twice its limit or this disk is full.
func (m *Manager) moveLogStart(g record.GroupID, keep record.Offset, limit int64) {
	base, err := m.store.BaseAt(g, keep)
	if err != nil {
		m.reportBlocked(g, err, checkDisk)
		return
	}
	m.view.Host().MoveLogStart(&partition.LogStartRequest{
		Group: g, Index: base.Index + 1, Base: base.NextOffset, Offset: keep,
		Force: limit > 0 && m.store.Size(g)/2 > limit || m.board.Disk.Full(),
		Done: func(err error) {
			if err != nil {
				m.reportBlocked(g, err, checkReplicas)
			} else {
				m.failedMoves.clear(g)
			}
		},
	})
}

// sizeLimitUpTo returns the offset up to which a size limit may delete: keep, or less if the topic retains records
// until they are forwarded.
func (m *Manager) sizeLimitUpTo(t *metadata.Topic, number int, keep record.Offset) record.Offset {
	if serve.ConfigsInForce(t).UpstreamKeeps {
		keep = min(keep, m.node.ArrivedUpstream(t, number))
	}
	if m.node.KeepsForBridges(t) {
		keep = min(keep, m.node.SentByBridges(t, number))
	}
	return keep
}

// RetentionBlocked returns the partitions whose log start could not be moved lately.
func (m *Manager) RetentionBlocked() []progress.Blocked { return m.failedMoves.blocked() }
