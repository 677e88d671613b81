package retention

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"edged/internal/base/parts"
	"edged/internal/progress"
	"edged/partition"
	"edged/record"
	"edged/storage"
)

// SegmentRequest asks another node for a part of a compacted segment: the row at From without its first Skip bytes,
// and the following rows if they are small.
type SegmentRequest struct {
	Group record.GroupID
	Index uint64
	From  record.Offset
	Skip  int
}

// SegmentPart holds rows of a segment. Left bytes of the last row are still to follow.
type SegmentPart struct {
	Rows  []storage.KeptRow
	Left  int
	Bytes int64 // of the whole segment; older software sends 0
}

const (
	// maxPartBytes bounds a SegmentPart: heartbeats share the connection.
	maxPartBytes = 64 << 10
	// partTries is how often a part is asked for. The leader may be about to commit the segment's snapshot.
	partTries = 10
	// partTimeout bounds the wait for one part.
	partTimeout = 5 * time.Second
)

// HandleSegment returns a part of a compacted segment to a node that copies it.
func (m *Manager) HandleSegment(call SegmentRequest) (SegmentPart, error) {
	key, cache := SegmentRequest{Group: call.Group, Index: call.Index, From: call.From}, &m.compactor.copies.rows
	if call.Skip == 0 {
		cache.Drop(key)
	}
	whole, err := cache.Get(key, func() ([]storage.KeptRow, error) {
		return m.store.KeptRows(call.Group, call.Index, call.From, maxPartBytes)
	})
	if err != nil {
		return SegmentPart{}, err
	}
	rows := slices.Clone(whole)
	first := &rows[0].Value
	if call.Skip < 0 || call.Skip >= len(*first) {
		return SegmentPart{}, record.ErrInvalidRequest
	}
	if call.Skip > 0 {
		rows = rows[:1]
	}
	*first = (*first)[call.Skip:]
	left := max(len(*first)-maxPartBytes, 0)
	*first = (*first)[:len(*first)-left]
	cache.Served(key, whole, left > 0)
	m.compactor.copies.record(call)
	return SegmentPart{rows, left, m.store.Kept(call.Group).Bytes}, nil
}

// FetchSegment fetches the compacted segment that goes with a snapshot, on a goroutine of its own.
func (m *Manager) FetchSegment(w partition.KeptWanted) {
	m.node.Go(func() {
		err := m.copySegment(w)
		if failed := &m.compactor.failedCopies; err == nil {
			failed.clear(w.Group)
		} else {
			task := fmt.Sprintf("the copy of the compacted records of %s from %s", m.view.GroupText(w.Group),
				m.view.NodeText(w.From))
			failed.add(w.Group, progress.Blocked{Task: task, Err: err, Advice: adviceFor(err, checkReplicas)})
		}
		m.view.Host().KeptArrived(partition.KeptArrived{KeptWanted: w, Err: err})
	})
}

func (m *Manager) copySegment(w partition.KeptWanted) error {
	select { // few at a time: a new node may have hundreds of replicas to fill
	case m.compactor.fetchSlots <- struct{}{}:
		defer func() { <-m.compactor.fetchSlots }()
	case <-m.ctx.Done():
		return m.ctx.Err()
	}
	out, err := m.store.NewKept(w.Group, w.Index)
	if err != nil {
		return err
	}
	from := record.Offset(0)
	for {
		rows, err := m.fetchRows(w, from)
		if err != nil {
			out.Abort()
			return err
		}
		for _, r := range rows {
			done, err := out.Copy(r)
			if err != nil {
				out.Abort()
				return err
			}
			if done {
				return out.Finish()
			}
			from = r.Last + 1
		}
	}
}

// fetchRows returns whole rows from an offset on, at least one.
func (m *Manager) fetchRows(w partition.KeptWanted, from record.Offset) ([]storage.KeptRow, error) {
	var rows []storage.KeptRow
	for tries, skip := 0, 0; ; {
		part, err := m.fetchPart(w.From, SegmentRequest{w.Group, w.Index, from, skip})
		if err == nil && (len(part.Rows) == 0 || skip > 0 && (len(part.Rows) > 1 || part.Rows[0].Last != rows[0].Last)) {
			return nil, fmt.Errorf("node %v answered with a wrong part of a kept section: %w", w.From, record.ErrInvalidRequest)
		}
		if err != nil {
			if tries++; tries == partTries || errors.Is(err, context.DeadlineExceeded) || m.sleep(retryPause) != nil {
				return nil, err
			}
			continue
		}
		need := int64(0)
		if from == 0 { // before the first byte is written
			need = part.Bytes + TightFree
		}
		if err := m.roomForSegment(need); err != nil {
			return nil, err
		}
		if skip == 0 {
			rows = part.Rows
		} else {
			rows[0].Value = append(rows[0].Value, part.Rows[0].Value...)
		}
		if part.Left == 0 {
			return rows, nil
		}
		skip = len(rows[0].Value)
	}
}

// fetchPart asks for one part of a compacted segment.
func (m *Manager) fetchPart(from record.NodeID, call SegmentRequest) (SegmentPart, error) {
	ctx, cancel := context.WithTimeout(m.ctx, partTimeout)
	defer cancel()
	return callSegment.Send(ctx, m.peers, from, call)
}

// roomForSegment returns an error unless the disk has room for so many more bytes of a compacted segment.
func (m *Manager) roomForSegment(bytes int64) error {
	if need := bytes + lastFree; m.freeSpace() < need {
		return noSpace("its newest records need %d MiB of free space", need>>20+1)
	}
	return nil
}

// segmentCopies tracks how far other nodes have copied the compacted segments of this node. A pass would replace the
// segment, and the copy would start again. So the compactor waits for a copy that advances, but not for one that
// repeats itself.
type segmentCopies struct {
	mu sync.Mutex
	of map[record.GroupID]copyProgress

	rows parts.Cache[SegmentRequest, []storage.KeptRow] // a row that takes several parts
}

type copyProgress struct {
	index uint64
	to    record.Offset // the highest that was asked for
	skip  int           // the same within that row
	at    time.Time
}

func (c *segmentCopies) record(call SegmentRequest) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.of == nil {
		c.of = map[record.GroupID]copyProgress{}
	}
	if was := c.of[call.Group]; was.index != call.Index || call.From > was.to || call.From == was.to && call.Skip > was.skip {
		c.of[call.Group] = copyProgress{call.Index, call.From, call.Skip, time.Now()}
	}
}

func (c *segmentCopies) advancing(g record.GroupID) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return time.Since(c.of[g].at) < partTimeout
}

// retain drops the segments for which exists returns false.
func (c *segmentCopies) retain(exists func(g record.GroupID, index uint64) bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	maps.DeleteFunc(c.of, func(g record.GroupID, e copyProgress) bool { return !exists(g, e.index) })
}
