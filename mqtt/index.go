package mqtt

import (
	"context"
	"errors"
	"slices"
	"time"

	"edged/internal/logs"
	"edged/record"
)

// An index spares an idle session the messages for others. The leader of the state log reads each partition once for
// all of them, and stores where their messages are. So a client that returns reads those, and at most about indexBytes
// more, on any node and after any restart.
const (
	// indexBytes is how much a followed partition grows before it is indexed. A record counts as its value and
	// recordWeight.
	indexBytes   = 1 << 20
	recordWeight = 100
	// indexAllEvery is how often all partitions are indexed in which a session is behind by indexLag records.
	indexAllEvery = 10 * time.Second
	indexLag      = 4096
	// idleAfter is how long a connected session has to be unchanged to count as idle. Others save their own progress.
	idleAfter = 2 * checkpointEvery
	// maxIndexBytes bounds the record of an index, and maxIndexTime the reading for one.
	maxIndexBytes = 512 << 10
	maxIndexTime  = 2 * time.Second
)

// takeUnindexed returns the followed partitions that have grown by indexBytes since the last call.
func (h *hub) takeUnindexed() (due []partition) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, t := range h.topics {
		for _, tl := range t.tails {
			if tl.unindexed >= indexBytes {
				due, tl.unindexed = append(due, tl.partition), 0
			}
		}
	}
	return due
}

// idleFrom returns for each partition the first offset that an idle session has not read.
func (t *table) idleFrom(now time.Time) map[partition]record.Offset {
	from := map[partition]record.Offset{}
	note := func(next []checkpoint) {
		for _, at := range next {
			if old, ok := from[at.partition]; at.TopicID != "" && at.TopicID != noTopic && (!ok || at.next() < old) {
				from[at.partition] = at.next()
			}
		}
	}
	for _, e := range t.active {
		if e.Expiry > 0 && (e.Ended || now.Sub(e.changedAt) >= idleAfter) {
			note(e.Next)
		}
	}
	var next []checkpoint
	for _, p := range t.away {
		next = t.packer.unpackNext(next[:0], p.next)
		note(next)
	}
	return from
}

// indexAll indexes the partitions that are due, and with all every one that needs it.
func (s *Server) indexAll(ctx context.Context, due []partition, all bool) (err error) {
	if len(due) == 0 && !all || !s.cfg.Enabled(record.SessionUpdates) {
		return nil
	}
	s.hub.mu.Lock()
	idle := s.hub.table.idleFrom(time.Now())
	s.hub.mu.Unlock()
	for p, from := range idle {
		if slices.Contains(due, p) {
			err = errors.Join(err, s.indexPartition(ctx, position{p, from}, 1))
		} else if all && !s.deleted(ctx, p) {
			err = errors.Join(err, s.indexPartition(ctx, position{p, from}, indexLag))
		}
	}
	return err
}

// indexPartition indexes a partition from a position up to its present end, if that is at least lag records away.
func (s *Server) indexPartition(ctx context.Context, from position, lag record.Offset) error {
	ask, cancel := context.WithTimeout(ctx, syncTimeout)
	end, err := s.endOf(ask, from.partition)
	cancel()
	for ; err == nil && end-from.Offset >= lag; lag = 1 {
		from.Offset, err = s.indexOnce(ctx, from, end)
	}
	if logs.IsGone(err) {
		return nil
	}
	return err
}

// endOf returns an offset that a partition has reached.
func (s *Server) endOf(ctx context.Context, p partition) (record.Offset, error) {
	s.hub.mu.Lock()
	end := record.Offset(-1)
	if tl := s.hub.tailOf(p.TopicPartition); tl != nil && tl.partition == p {
		end = tl.next
	}
	s.hub.mu.Unlock()
	if end >= 0 {
		return end, nil
	}
	_, end, err := s.bounds(ctx, p)
	return end, err
}

// indexOnce writes one index, and returns where it ends.
func (s *Server) indexOnce(ctx context.Context, from position, end record.Offset) (record.Offset, error) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	s.hub.mu.Lock()
	b := newIndexBuilder(s.hub.table, from)
	s.hub.mu.Unlock()
	for began := time.Now(); b.Until < end && !b.full() && time.Since(began) < maxIndexTime; {
		at := position{from.partition, b.Until}
		resp, err := s.fetch(ctx, at, searchBytes, 0)
		if errors.Is(err, record.ErrOffsetOutOfRange) && at.Offset < resp.LogStart {
			b.trimmed(resp.LogStart)
			continue
		} else if err != nil {
			return -1, err
		}
		records, next, err := s.decode(resp.Batches, at)
		if err != nil || next == at.Offset {
			return -1, errors.Join(err, record.ErrOffsetUnavailable)
		}
		for i := range records {
			b.add(&records[i].Record)
		}
		b.Until = next
	}
	_, err := s.state.put(ctx, keyIndex, b.encode())
	return b.Until, err
}
