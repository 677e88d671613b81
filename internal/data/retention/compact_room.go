package retention

import (
	"errors"
	"fmt"
	"math"
	"slices"

	"edged/internal/progress"
	"edged/metadata"
	"edged/partition"
	"edged/record"
)

// A pass writes the newest records of a replica beside the old ones. A replica is cramped if the disk might not hold that
// copy. Its partition then takes tombstones but no values, so the replica stops growing while a pass still fits. Other
// topics are not concerned.

const (
	// compactMargin is how many bytes stay free beside the copy.
	compactMargin = 2 * TightFree
	// compactStep is how many bytes of a log a pass takes at least, to be worth its writes.
	compactStep = 32 << 20
	// maxRewrite bounds the wear of passes that only lack of space makes due: such a pass rewrites at most this many
	// bytes for each byte that it compacts or drops.
	maxRewrite = 64
	// A leader makes a pass for a follower that lacks room only if the segment shrinks by 1/minShrink.
	minShrink = 16
	// unknownSpace stands for the free bytes of a file system that cannot tell.
	unknownSpace = math.MaxInt64 / 2
)

const makeRoom = "free space on the disk, or delete keys of the topic"

var errCramped = errors.New("the disk lacks the space to rewrite its newest records, so this replica takes no new values")

func (m *Manager) freeSpace() int64 {
	free, _, err := m.store.FreeSpace()
	if err != nil {
		return unknownSpace
	}
	return free
}

// roomForPass returns how many of the free bytes a pass may write.
func roomForPass(free int64) int64 { return max(free-min(TightFree, free/4), 1) }

// step returns the bytes that a pass writes to make progress on a replica: the compacted segment and a part of the log.
func (c *compactor) step(g record.GroupID) int64 {
	return min(c.m.store.Size(g), c.m.store.Kept(g).Bytes+compactStep)
}

// room returns how many bytes compaction needs beside MinFree to make progress on any replica.
func (c *compactor) room() (most int64) {
	for _, g := range c.replicas() {
		most = max(most, c.step(g))
	}
	return most
}

// headroom returns the bytes that would be left if a pass rewrote all of a replica. Only such a pass is sure to reach the
// newest tombstones. With min.compaction.lag.ms the log is meant to be long, and only a step of it counts.
func (c *compactor) headroom(t *metadata.Topic, g record.GroupID) int64 {
	need := c.m.store.Size(g)
	if t.Configs.Compaction.MinLag > 0 {
		need = c.step(g)
	}
	return c.space.Load() - compactMargin - need
}

func (c *compactor) cramped(t *metadata.Topic, g record.GroupID) bool {
	return isCompacted(t) && c.headroom(t, g) < 0 && c.m.store.Size(g) > 0
}

// urgent reports whether lack of space makes a pass due, whatever the dirty ratio.
func (c *compactor) urgent(t *metadata.Topic, g record.GroupID) bool {
	log := c.m.store.Size(g) - c.m.store.Kept(g).Bytes
	soonCramped := c.headroom(t, g) < log || c.m.board.Disk.Full()
	return log > 0 && c.cramped(t, g) || log >= c.minBytes && soonCramped
}

func (c *compactor) crampedGroups() (groups []record.GroupID) {
	for t, g := range c.replicas() {
		if c.cramped(t, g) {
			groups = append(groups, g)
		}
	}
	return groups
}

// measure records the free space, wakes the compactor if a pass is urgent, and reports whether a replica is cramped.
func (c *compactor) measure() (cramped bool) {
	written := c.written.Load()
	c.space.Store(written + c.m.freeSpace())
	for t, g := range c.replicas() {
		cramped = cramped || c.cramped(t, g)
		if written == 0 && c.urgent(t, g) && !c.m.Compacting() {
			select {
			case c.wake <- struct{}{}:
			default:
			}
		}
	}
	if need := c.room(); need > MinFree { // the store closes buckets early where room is short, so that a pass frees them
		c.m.store.Room(compactMargin + need - written)
	}
	return cramped
}

// CompactionBlocked returns the passes and copies that failed. It adds the cramped replicas, unless a pass is at work
// or the whole disk is full, which is reported by itself.
func (m *Manager) CompactionBlocked() []progress.Blocked {
	c := m.compactor
	all := slices.Concat(c.failedPasses.blocked(), c.failedCopies.blocked())
	if c.worked.Swap(false) || c.m.board.Disk.Full() {
		return all
	}
	var cramped []progress.Blocked
	for _, g := range c.crampedGroups() {
		cramped = append(cramped, progress.Blocked{Task: c.task(g), Err: errCramped, Advice: makeRoom})
	}
	return append(cramped, all...) // of two reports of a task the later one counts
}

// RoomForValues returns why a partition that is led here takes only tombstones: the leader or a majority is cramped.
func (m *Manager) RoomForValues(t *metadata.Topic, part *partition.Partition) error {
	if part.View().Role != partition.RoleLeader {
		return nil
	}
	g, where := part.Group, m.view.Self()
	if !m.compactor.cramped(t, g) {
		if where = m.shortVoter(g); where == record.NoNode {
			return nil
		}
		if _, majority := m.votersWithRoom(g); majority {
			return nil
		}
	}
	return noSpace("the disk of %s lacks the space to compact %s, which takes no new values now but still takes tombstones; %s",
		m.view.NodeText(where), m.view.GroupText(g), makeRoom)
}

// noSpace returns record.ErrDiskFull with another text: its own advises a lower retention, which is no help here.
func noSpace(format string, args ...any) error {
	err := *record.ErrDiskFull
	err.Message = fmt.Sprintf(format, args...)
	return &err
}
