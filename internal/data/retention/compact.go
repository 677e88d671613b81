package retention

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"maps"
	"sync/atomic"
	"time"

	"edged/internal/progress"
	"edged/metadata"
	"edged/node/board"
	"edged/node/serve"
	"edged/partition"
	"edged/record"
	"edged/storage"
)

// compactInterval is the pause between two sweeps. A sweep that finds nothing due reads memory only.
const compactInterval = 2 * Interval

// While the store takes other writes, a pass works 1/compactShare of the time, so producers hardly notice it. Its pauses
// shrink to a half with compactBacklog uncompacted bytes, to a third with twice as many, and so on: it always catches
// up. On an idle node it does not pause.
const compactShare, compactBacklog = 20, 64 << 20

// maxFutilePause bounds the pause after a pass that was futile.
const maxFutilePause = 5 * time.Minute

// idleAfter is the time without commits after which a node counts as idle.
const idleAfter = time.Second

// followerWait is how long a finished pass waits for followers that still need the log, and crampedWait how long if a
// replica lacks room. Then such followers have to copy the compacted segment.
const followerWait, crampedWait = 10 * time.Second, 2 * time.Second

// compactor compacts this node's replicas of compacted topics, one after the other.
type compactor struct {
	m         *Manager
	minBytes  int64 // fewer bytes are not worth a pass
	keyMemory int64

	lock       chan struct{}             // capacity 1: a mutex, held during a sweep
	wake       chan struct{}             // capacity 1: sweep now
	fetchSlots chan struct{}             // a semaphore for the segments that are being fetched
	pauseEnd   atomic.Pointer[time.Time] // never nil
	passes     atomic.Int64
	worked     atomic.Bool  // a pass has made progress since the last call of CompactionBlocked
	written    atomic.Int64 // bytes of the running pass, until the space of what it replaces is free
	space      atomic.Int64 // free bytes plus written, at the last call of measure

	failedPasses, failedCopies failures
	copies                     segmentCopies

	// lock guards the rest.
	futile     map[record.GroupID]futilePass
	tombstones *tombstones
	saves      progress.Saves
}

// maxFetches bounds the segments that a node fetches at one time.
const maxFetches = 2

func newCompactor(m *Manager, cfg Config) *compactor {
	c := &compactor{
		m: m, minBytes: cfg.MemTable / 4, keyMemory: cfg.KeyMemory,
		lock: make(chan struct{}, 1), wake: make(chan struct{}, 1), fetchSlots: make(chan struct{}, maxFetches),
		futile: map[record.GroupID]futilePass{}, tombstones: openTombstones(cfg.Dir),
	}
	c.space.Store(unknownSpace)
	c.pauseEnd.Store(new(time.Time))
	return c
}

// RunCompactor compacts what is due until the node stops.
func (m *Manager) RunCompactor() {
	for {
		select {
		case <-time.After(compactInterval):
		case <-m.compactor.wake:
		case <-m.ctx.Done():
			return
		}
		m.Compact()
	}
}

// Compact compacts what is due and reports whether it made a pass. It returns at once if a sweep is under way.
func (m *Manager) Compact() (compacted bool) {
	c := m.compactor
	select {
	case c.lock <- struct{}{}:
		defer func() { <-c.lock }()
	default:
		return false
	}
	for c.sweep() { // a pass may have stopped early for lack of memory or disk space
		compacted = true
	}
	return compacted
}

// maxPause bounds the pause that one request can ask for.
const maxPause = time.Hour

// PauseCompaction serves the request of a backup: for a time, only a lack of space begins a pass.
func (m *Manager) PauseCompaction(_ context.Context, d time.Duration) (struct{}, error) {
	m.compactor.pauseEnd.Store(new(time.Now().Add(min(d, maxPause))))
	return struct{}{}, nil
}

// Compacting reports whether a sweep is under way.
func (m *Manager) Compacting() bool { return len(m.compactor.lock) > 0 }

// CompactionDue reports whether a replica is due for a pass.
func (m *Manager) CompactionDue(t *metadata.Topic, g record.GroupID) bool {
	_, err := m.compactor.due(t, g)
	return err == nil
}

// Passes returns the number of completed passes.
func (m *Manager) Passes() int64 { return m.compactor.passes.Load() }

// UncompactedBytes returns the bytes of compacted topics on this node that no pass has seen.
func (m *Manager) UncompactedBytes() (sum int64) {
	for _, g := range m.compactor.replicas() {
		sum += m.store.Size(g) - m.store.Kept(g).Bytes
	}
	return sum
}

// sweep makes a pass over each replica that is due, and reports whether it made one.
func (c *compactor) sweep() (compacted bool) {
	m := c.m
	if m.view.Host() == nil || !m.view.Picture().Enabled(record.CompactedTopics) {
		return false
	}
	for t, g := range c.replicas() {
		if m.ctx.Err() == nil && m.node.Failure() == nil {
			compacted = c.compact(t, g) || compacted
		}
	}
	c.forgetRemoved()
	c.saves.Save("the age of tombstones", true, c.saveTombstones)
	for _, b := range c.saves.Blocked() {
		c.failedPasses.add(record.MetadataGroup, b) // which is never compacted
	}
	return compacted
}

// replicas returns the groups of compacted topics of which this node stores something.
func (c *compactor) replicas() iter.Seq2[*metadata.Topic, record.GroupID] {
	return func(yield func(*metadata.Topic, record.GroupID) bool) {
		for _, t := range c.m.view.Picture().Topics() {
			if !isCompacted(t) {
				continue
			}
			for _, p := range t.Partitions {
				if c.m.store.Size(p.Group) > 0 && !yield(t, p.Group) {
					return
				}
			}
		}
	}
}

// forgetRemoved drops what the compactor knows of replicas that the store no longer has.
func (c *compactor) forgetRemoved() {
	store := c.m.store
	maps.DeleteFunc(c.futile, func(g record.GroupID, _ futilePass) bool { return store.Size(g) == 0 })
	maps.DeleteFunc(c.tombstones.of, func(g record.GroupID, _ tombstoneAge) bool { return store.Size(g) == 0 })
	c.copies.retain(func(g record.GroupID, index uint64) bool {
		base, _, _, ok := store.Bounds(g)
		return ok && base.Index == index
	})
}

// compact makes a pass over a replica if one is due, and reports whether it did.
func (c *compactor) compact(t *metadata.Topic, g record.GroupID) bool {
	j, err := c.due(t, g)
	if err == nil {
		err = c.attempt(t, g, j)
	}
	switch {
	case err == nil, errors.Is(err, storage.ErrNothingToCompact), errors.Is(err, storage.ErrCompacted), c.m.ctx.Err() != nil:
		c.failedPasses.clear(g)
	default:
		c.failedPasses.add(g, progress.Blocked{Task: c.task(g), Err: err, Advice: adviceFor(err, checkDisk)})
	}
	return err == nil
}

func (c *compactor) task(g record.GroupID) string { return "compaction of " + c.m.view.GroupText(g) }

// attempt makes a pass, unless the last one was futile and nothing has changed. A futile pass reads the whole replica,
// so the backoff limits such passes to a tenth of the time.
func (c *compactor) attempt(t *metadata.Topic, g record.GroupID, j job) error {
	began := time.Now()
	if last, ok := c.futile[g]; ok && last.blocks(j, began) {
		return last.err
	}
	err := c.pass(t, g, j)
	delete(c.futile, g)
	if err != nil {
		c.futile[g] = futilePass{j, err, time.Now().Add(min(9*time.Since(began), maxFutilePause))}
	}
	return err
}

// isCompacted reports whether the compactor works on a topic.
func isCompacted(t *metadata.Topic) bool {
	return serve.ConfigsInForce(t).Cleanup != metadata.CleanupDelete
}

// due returns the pass that a replica is due for, or storage.ErrNothingToCompact.
func (c *compactor) due(t *metadata.Topic, g record.GroupID) (job, error) {
	m, o := c.m, t.Configs.Compaction
	part := m.view.Host().Lookup(g)
	if part == nil || part.View().Err != nil {
		return job{}, storage.ErrNothingToCompact
	}
	segment, now := m.store.Kept(g).Bytes, m.wall().UnixMilli()
	r := replicaState{
		log: m.store.Size(g) - segment, segment: segment, minBytes: min(c.minBytes, limitIn(t.Settings, "segment.bytes")), dirtyRatio: o.DirtyRatio,
		cramped: c.cramped(t, g), urgent: c.urgent(t, g), beingCopied: c.copies.advancing(g),
		shortFollower: part.View().Role == partition.RoleLeader && m.shortVoter(g) != record.NoNode,
		paused:        time.Now().Before(*c.pauseEnd.Load()),
	}
	o.MaxLag = min(o.MaxLag, r.rollAfter(t.Settings))
	r.mayBeOld = o.MaxLag <= now && m.board.Clock.MayDelete()
	if !r.mayBeDue() {
		return job{}, storage.ErrNothingToCompact
	}
	limit, err := c.limit(t, part, r.cramped || r.forFollower())
	if err != nil {
		return job{}, err
	}
	oldest, err := m.store.OldestInLog(g, limit)
	if err != nil {
		return job{}, err
	}
	gain, due := r.plan(oldest < now-o.MaxLag)
	if !due {
		return job{}, storage.ErrNothingToCompact
	}
	return job{limit: limit, room: roomForPass(m.freeSpace()), gain: gain}, nil
}

// limit returns the offset up to which a pass may go, at most the stable offset. The last batch stays in the log,
// unless a replica is short of space: that batch may hold the tombstones that make room.
func (c *compactor) limit(t *metadata.Topic, part *partition.Partition, short bool) (record.Offset, error) {
	m, limit := c.m, part.Readable()
	if !short {
		limit--
	}
	limit = min(limit, part.StableOffset())
	if lag := t.Configs.Compaction.MinLag; lag > 0 {
		if !m.board.Clock.Trusted() {
			return 0, fmt.Errorf("%w, but %w", errNeedsClock, m.clockError())
		}
		if !m.board.Clock.MayDelete() {
			return 0, storage.ErrNothingToCompact
		}
		young, _, some, err := m.store.OffsetForTime(part.Group, m.wall().UnixMilli()-lag, limit)
		if err != nil {
			return 0, err
		}
		if some {
			limit = young
		}
	}
	if base, _, _, ok := m.store.Bounds(part.Group); !ok || limit <= base.NextOffset {
		return 0, storage.ErrNothingToCompact
	}
	return limit, nil
}

// pace returns what a pass calls after each piece of work. An urgent pass does not pause.
func (c *compactor) pace(t *metadata.Topic, g record.GroupID) func(int64) error {
	m, faster := c.m, time.Duration(1+c.m.UncompactedBytes()/compactBacklog)
	commits, last, worked := m.store.Commits(), time.Now(), time.Now()
	var planned int64
	return func(left int64) (err error) {
		c.worked.Store(true)
		if planned = max(planned, left); planned > 0 {
			c.written.Store(planned - left)
			if m.freeSpace() < lastFree {
				return noSpace("other writes took the space that the pass needs")
			}
		}
		if now := m.store.Commits(); now != commits {
			commits, last = now, time.Now()
		}
		if time.Since(last) < idleAfter && !c.urgent(t, g) {
			err = m.sleep((compactShare - 1) * time.Since(worked) / faster)
		}
		worked = time.Now()
		return errors.Join(err, m.ctx.Err(), m.node.Failure())
	}
}

// pass compacts one replica.
func (c *compactor) pass(t *metadata.Topic, g record.GroupID, j job) error {
	m, began := c.m, time.Now()
	defer func() {
		c.written.Store(0)
		m.view.Host().LookForRoom()
	}()
	base, err := m.store.Compact(g, storage.Compaction{
		Limit: j.limit, Forget: c.expiredTombstones(t, g), Memory: c.keyMemory, Room: j.room, Gain: j.gain,
		Pace: c.pace(t, g), Unreadable: c.unreadable(g),
	})
	if err != nil {
		return err
	}
	if err := c.install(t, g, base); err != nil {
		return err
	}
	c.passes.Add(1)
	m.log.Info("compacted", "topic", t.Name, "group", g, "to", base.NextOffset, "kept", m.store.Kept(g).Bytes,
		"took", time.Since(began).Round(time.Millisecond))
	if c.headroom(t, g) < c.written.Load()+MinFree { // else the next run of the janitor is soon enough
		m.reclaimNow()
	}
	return nil
}

// maxUnreadableEvents bounds the events of one pass about records that it cannot read.
const maxUnreadableEvents = 3

// unreadable returns what a pass calls for such records. The node's log names them all.
func (c *compactor) unreadable(g record.GroupID) func(from, to record.Offset, err error) {
	events := 0
	return func(from, to record.Offset, err error) {
		text := fmt.Sprintf("%s cannot decode offsets %d to %d, and continues: %v", c.task(g), from, to-1, err)
		if events++; events <= maxUnreadableEvents {
			c.m.board.Events.Add(board.EventLimit, text)
		}
		c.m.log.Warn(text)
	}
}

// install makes the log of a replica begin after a new compacted segment.
func (c *compactor) install(t *metadata.Topic, g record.GroupID, base storage.Base) error {
	m, began := c.m, time.Now()
	for {
		force := time.Since(began) >= followerWait ||
			time.Since(began) >= crampedWait && (c.cramped(t, g) || m.shortVoter(g) != record.NoNode)
		done := make(chan error, 1)
		m.view.Host().Compacted(&partition.Compacted{Group: g, Base: base, Force: force, Done: func(err error) { done <- err }})
		var err error
		select {
		case err = <-done:
		case <-m.ctx.Done():
			return m.ctx.Err()
		}
		if err == nil {
			return nil
		}
		now, _, _, _ := m.store.Bounds(g)
		if force || !errors.Is(err, record.ErrBusy) || now.Index >= base.Index || m.sleep(4*retryPause) != nil {
			m.store.ForgetKept(g, base.Index)
			return err
		}
	}
}

var errNeedsClock = errors.New("min.compaction.lag.ms needs the time")

// adviceFor returns what an operator can do about an error of compaction.
func adviceFor(err error, otherwise string) string {
	switch {
	case errors.Is(err, record.ErrDiskFull):
		return makeRoom
	case errors.Is(err, errNeedsClock):
		return checkClock
	}
	return otherwise
}
