package retention

import (
	"errors"
	"fmt"
	"math"
	"time"

	"edged/internal/data/keep"
	"edged/internal/progress"
	"edged/metadata"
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
		m.appends.retain(exists)
	}
	m.watchReach()
	smallest := int64(math.MaxInt64)
	for _, t := range picture.Topics() {
		policy := policyOf(m.node, t)
		if policy.CompactOnly {
			continue // only compaction deletes its records
		}
		for i, p := range t.Partitions {
			part := h.Lookup(p.Group)
			if part == nil {
				continue
			}
			if policy.Bytes != keep.Unlimited {
				smallest = min(smallest, policy.Bytes)
			}
			m.growth.note(p.Group, m.sampleSize(p.Group))
			m.appends.note(p.Group, m.sampleEnd(part))
			if policy.Ms != keep.Unlimited {
				ages.Note(p.Group, time.Since(m.started), part.HighWatermark(), policy.Ms)
			}
			if part.View().Role == partition.RoleLeader && part.HighWatermark() > part.LogStart() {
				m.retain(t, i, policy, part, now)
			}
		}
	}
	m.pace.limit.Store(smallest)
}

// retain applies the limits of a topic to one partition that this node leads.
func (m *Manager) retain(t *metadata.Topic, number int, p keep.Policy, part *partition.Partition, now time.Time) {
	g := part.Group
	l, err := measure(m.store, g, p, keep.Log{
		Start: part.LogStart(), End: part.HighWatermark(),
		Settled: m.ages.OldBefore(g, time.Since(m.started), p.Ms), ClockTrusted: m.board.Clock.MayDelete(),
	}, now.UnixMilli())
	switch wanted, moved := m.enforce(t, number, p, l); {
	case moved:
	case err != nil:
		m.reportBlocked(g, err, checkDisk)
	case wanted && m.board.Disk.Full(): // with room, waiting for the upstream is what the topic asks for
		m.reportBlocked(g, errNotForwarded, "restore the upstream or the bridge, or free space")
	case !m.board.Clock.Trusted() && m.expiredByArrival(g, p.Ms) > l.Start:
		m.reportBlocked(g, fmt.Errorf("records are older than retention.ms, but %w", m.clockError()), checkClock)
	}
}

// enforce does what keep.Decide says. It reports whether a limit wants records to go, and whether any do.
func (m *Manager) enforce(t *metadata.Topic, number int, p keep.Policy, l keep.Log) (wanted, moved bool) {
	want := keep.Decide(p, l, keep.NoHolds())
	if want.By == keep.NoLimit {
		return false, false // to ask for the holds may cost requests
	}
	holds := holdsOn(m.node, t, number)
	if want = keep.Decide(p, l, keep.Holds{Upstream: holds.Upstream, Readers: l.End}); want.By != keep.NoLimit {
		if saved, ok := m.node.Queued(t, number, l.Start, want.Start); ok && m.roomForQueues(t.Partitions[number].Group) {
			holds.Readers, p.WaitsForReaders = saved, true
		}
	}
	d := keep.Decide(p, l, holds)
	if d.By == keep.NoLimit {
		return true, false
	}
	if m.progress.Assert(progress.Retention, m.taskOf(t.Partitions[number].Group), checkDecision(d, p, l, holds)) != nil {
		return false, false
	}
	if p.AsksForTime() && (d.By == keep.BySize || d.By == keep.ByDisk) { // a burst can outrun watchReach
		m.warn(keep.Reach{Topic: t.Name, Policy: p, FitsMs: keep.Unlimited, Binds: d.By, Trims: m.node.RetentionPercent() > 0, Early: true})
	}
	m.moveLogStart(t.Partitions[number].Group, d, p.Bytes)
	return true, true
}

// checkDecision returns the invariant that a deletion would break, or nil.
func checkDecision(d keep.Decision, p keep.Policy, l keep.Log, h keep.Holds) error {
	switch byTime := d.By == keep.ByTime; {
	case d.Start < l.Start || d.Start > l.End:
		return fmt.Errorf("the new log start %d is outside the log, %d to %d", d.Start, l.Start, l.End)
	case d.Start > h.Upstream && (byTime || p.WaitsForUpstream):
		return fmt.Errorf("the new log start %d is past offset %d, which upstream holds", d.Start, h.Upstream)
	case d.Start > h.Readers && (byTime || p.WaitsForReaders):
		return fmt.Errorf("the new log start %d is past offset %d, which a reader holds", d.Start, h.Readers)
	}
	return nil
}

func (m *Manager) taskOf(g record.GroupID) string { return "retention of " + m.view.GroupText(g) }

// roomForQueues reports whether retention can wait for copies. Full disks take none, and only retention frees them.
func (m *Manager) roomForQueues(g record.GroupID) bool {
	_, majority := m.votersWithRoom(g)
	return majority || !m.board.Disk.Full() && m.shortVoter(g) == record.NoNode
}

func (m *Manager) reportBlocked(g record.GroupID, err error, advice string) {
	m.failedMoves.add(g, progress.Blocked{Task: m.taskOf(g), Err: err, Advice: advice})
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

// moveLogStart proposes a new log start. It waits for followers that are in sync and still need the records, unless the
// partition has grown to twice its limit or this disk is full.
func (m *Manager) moveLogStart(g record.GroupID, d keep.Decision, limit int64) {
	base, err := m.store.BaseAt(g, d.Start)
	if err != nil {
		m.reportBlocked(g, err, checkDisk)
		return
	}
	m.drop(d.By, &partition.LogStartRequest{
		Group: g, Index: base.Index + 1, Base: base.NextOffset, Offset: d.Start,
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

// RetentionBlocked returns the partitions whose log start could not be moved lately.
func (m *Manager) RetentionBlocked() []progress.Blocked { return m.failedMoves.blocked() }
