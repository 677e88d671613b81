package client

import (
	"cmp"
	"slices"
	"sync"
	"time"

	"edged/record"
)

// This file lets the waiting batches of a shared queue travel as one batch. A partition remembers only five batches of
// a producer, so only five may be under way, and on an SD card that is about a hundred a second.
//
// For example, 100 sensors post at once, and the last answer has taken 60 ms. Two batches leave as they are. The other
// 98 are merged 12 ms later, in time for the card's next sync, and each sensor gets the offset of its own records.

const (
	// mergedBytes bounds a merged batch before compression.
	mergedBytes = 256 << 10
	// A leader that answers within fastAnswer takes batches faster than they can be merged, except for uncompressed
	// batches of up to smallPart bytes.
	fastAnswer = 10 * time.Millisecond
	smallPart  = 4 << 10
	// standsAfter is how long after the last acknowledgement a queue counts as standing. Its batches then stay apart, so
	// that each keeps its own deadline.
	standsAfter = time.Second
	// promptBatches is how many batches enter the window without a pause, and longestPause bounds the pause of the rest.
	promptBatches = 2
	longestPause  = 20 * time.Millisecond
)

// gathersFor returns how much longer the next batch waits for others. Behind a slow disk, the places of the window are
// spread over the time of an answer. Otherwise the first requests of a burst would take them all, and the other
// requests would miss a sync.
func (s *sender) gathersFor(next *batch) time.Duration {
	isBusy := len(s.window.batches) >= promptBatches && s.pace.took >= fastAnswer
	isSmall := next.isShared() && len(next.forward.Batch) <= smallPart
	if !isBusy || !isSmall || !s.pace.gainsBy(next) {
		return 0
	}
	return min(s.pace.took/maxInFlight, longestPause) - time.Since(s.pace.admittedAt)
}

// mergeWaiting returns a batch with the records of first and of the batches that wait behind it, as far as they fit.
func (s *sender) mergeWaiting(first *batch) *batch {
	if !s.pace.gainsBy(first) {
		return first
	}
	mayJoin := func(b *batch) bool { return b != nil && b.travelsLike(first) && s.pace.gainsBy(b) }
	next := s.nextWaiting()
	if !mayJoin(next) {
		return first
	}
	m := newMerger(s.p.c.batchBytes(s.tp.Topic, mergedBytes))
	if !m.add(first) {
		return first
	}
	for mayJoin(next) && m.add(next) {
		s.dequeue()
		next = s.nextWaiting()
	}
	return m.merged()
}

// travelsLike reports whether a batch may become one with a shared batch.
func (b *batch) travelsLike(other *batch) bool {
	return b.isShared() && b.topic == other.topic && b.until() == other.until() && b.forward.Era == other.forward.Era
}

// gainsBy reports whether the queue moves, and merging a batch saves more time than it takes.
func (p pace) gainsBy(b *batch) bool {
	data := b.forward.Batch
	switch {
	case time.Since(p.storedAt) > standsAfter:
		return false
	case p.took < fastAnswer:
		return data.Codec() == record.None && len(data) <= smallPart
	}
	return len(data) <= mergedBytes/2
}

// merger collects the records of several batches, in their order and with their timestamps.
type merger struct {
	records *record.Builder
	parts   []*batch
}

func newMerger(maxBytes int) *merger {
	return &merger{records: record.NewBuilder(record.None, maxBytes)}
}

// add takes all records of a batch or none, and reports which.
func (m *merger) add(part *batch) bool {
	before := *m.records
	if !copyRecords(m.records, part.forward.Batch) {
		*m.records = before
		return false
	}
	m.parts = append(m.parts, part)
	return true
}

// copyRecords appends the records of a batch, and reports whether all have arrived unchanged.
func copyRecords(to *record.Builder, from record.Batch) bool {
	for r, err := range from.Scan(record.ScanOptions{MaxRecord: mergedBytes, MaxExpanded: mergedBytes}) {
		isWhole := err == nil && !r.Omitted && r.Timestamp >= record.NoTimestamp
		if !isWhole || !to.Append(r.Timestamp, r.Key, r.Value, r.Headers) {
			return false
		}
	}
	return true
}

// merged returns the batch that stands for all parts. It has their strongest acks and their latest deadline.
func (m *merger) merged() *batch {
	parts := m.parts
	if len(parts) == 1 {
		return parts[0]
	}
	f := *parts[0].forward
	whole := &batch{forward: &f, parts: parts, topic: parts[0].topic}
	codec := record.None
	for _, part := range parts {
		f.Acks = min(f.Acks, part.forward.Acks)
		f.AwaitCommit = f.AwaitCommit || part.forward.AwaitCommit
		whole.timeout = max(whole.timeout, part.timeout)
		whole.extendTo(part.deadline)
		codec = cmp.Or(codec, part.forward.Batch.Codec()) // The topic's consumers need that codec anyway.
	}
	whole.acks = f.Acks.wire()
	f.Batch = compressed(m.records.Build(), codec)
	f.Done = func(result Forwarded) {
		for _, part := range parts {
			part.forward.Done(result)
			if result.BaseOffset >= 0 {
				result.BaseOffset += record.Offset(part.count())
			}
		}
	}
	return whole
}

// compressing lets one partition at a time compress, because an encoder takes megabytes.
var compressing sync.Mutex

// compressed returns a batch with the records of an uncompressed batch.
func compressed(plain record.Batch, codec record.Codec) record.Batch {
	records := record.NewBuilder(codec, len(plain))
	if codec == record.None || !copyRecords(records, plain) {
		return plain
	}
	compressing.Lock()
	defer compressing.Unlock()
	return records.Build()
}

// hasBadPart reports whether a merged batch is certainly not stored, for a reason that may spare some of its parts.
func (b *batch) hasBadPart() bool {
	return b.parts != nil && isAboutContent(b.refused) && !b.maybeAppended() && !b.reported
}

// halves returns the batches that replace a refused batch. Further refusals halve those, until the bad part is alone.
func (b *batch) halves() (batches []*batch) {
	for half := range slices.Chunk(b.parts, (len(b.parts)+1)/2) {
		batches = append(batches, mergeAgain(half)...)
	}
	return batches
}

// mergeAgain returns the batches that stand for some parts of a merged batch: one batch, if the parts can be merged.
func mergeAgain(parts []*batch) []*batch {
	m := newMerger(record.MaxDecompressed)
	isLeftOut := func(part *batch) bool { return !m.add(part) }
	if len(parts) == 0 || slices.ContainsFunc(parts, isLeftOut) {
		return parts
	}
	return []*batch{m.merged()}
}
