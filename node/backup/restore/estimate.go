package restore

import (
	"errors"

	"github.com/golang/snappy"
	"github.com/klauspost/compress/s2"

	"edged/node/backup"
	"edged/record"
)

// This file estimates the room that the records take in a store. A backup holds batches as clients get them, and a store
// compresses them. So the estimate compresses them in the same way. A test compares it with real stores.

const (
	// A batch of largeBatch bytes or more is compressed alone. Smaller batches share blocks of blockBytes.
	largeBatch = 16 << 10
	blockBytes = 32 << 10
	// A store adds a key, a checksum and a position to each batch. These take less room in a compressed block.
	plainEntryBytes, compressedEntryBytes = 38, 29
	// After a large batch that does not shrink, a store leaves up to maxSkipped large batches as they are.
	maxSkipped = 15
)

// estimator adds up the stored size of batches.
type estimator struct {
	bytes int64
	// logged counts the bytes that pass through the write-ahead logs.
	logged int64

	block, scratch []byte
	entries        int // in block
	backoff, skip  int
}

func (e *estimator) add(b record.Batch) {
	if len(b) >= largeBatch {
		e.bytes += int64(e.largeSize(b))
		b = b[:record.BatchHeaderSize] // The header is in a block too.
	}
	e.logged += int64(len(b) + plainEntryBytes)
	e.block = append(e.block, b...)
	e.entries++
	if len(e.block)+e.entries*plainEntryBytes >= blockBytes {
		e.endBlock()
	}
}

// shrinks reports whether compression saves an eighth. Otherwise a store keeps the plain bytes.
func shrinks(plain, compressed int) bool { return compressed <= plain-plain/8 }

func (e *estimator) largeSize(b record.Batch) int {
	if b.Codec() != record.None {
		return len(b)
	}
	if e.skip > 0 {
		e.skip--
		return len(b)
	}
	//lint:ignore SA1019 The estimate must compress as the store does.
	e.scratch = s2.Encode(e.scratch[:cap(e.scratch)], b) //nolint:staticcheck // The line above has the reason.
	if shrinks(len(b), len(e.scratch)) {
		e.backoff = 0
		return len(e.scratch)
	}
	e.backoff = min(2*e.backoff+1, maxSkipped)
	e.skip = e.backoff
	return len(b)
}

func (e *estimator) endBlock() {
	e.scratch = snappy.Encode(e.scratch[:cap(e.scratch)], e.block)
	size := len(e.block) + e.entries*plainEntryBytes
	if compressed := len(e.scratch) + e.entries*compressedEntryBytes; shrinks(size, compressed) {
		size = compressed
	}
	e.bytes += int64(size)
	e.block = e.block[:0]
	e.entries = 0
}

// total returns the stored size of all batches so far.
func (e *estimator) total() int64 {
	e.endBlock()
	return e.bytes
}

// storedSize is the estimate for one partition.
type storedSize struct {
	total, logged int64
	// before has the part of total that lies before each backup.Trim. Deleted records may compress unlike the others.
	before map[record.Offset]int64
}

// from returns the size of a log that begins at the partition's start, or at one of its trims.
func (s storedSize) from(start record.Offset) int64 { return s.total - s.before[start] }

// estimate verifies all records, and fills r.stored. Of a damaged partition it counts the intact records.
func (r *run) estimate() (damaged bool, err error) {
	salvage := func(p backup.Partition, use func(record.Batch) error) error {
		_, err := r.backup.Salvage(p, use)
		return err
	}
	r.stored = map[*backup.Partition]storedSize{}
	for _, t := range r.backup.Topics {
		for i, p := range t.Partitions {
			doneBefore := r.done
			size, err := r.estimateLog(p, r.backup.Batches)
			if errors.As(err, new(*backup.DamageError)) {
				damaged = true
				r.done = doneBefore
				size, err = r.estimateLog(p, salvage)
			}
			if err != nil {
				return false, err
			}
			r.stored[&t.Partitions[i]] = size
		}
	}
	return damaged, nil
}

type logReader func(p backup.Partition, use func(record.Batch) error) error

func (r *run) estimateLog(p backup.Partition, read logReader) (storedSize, error) {
	var e estimator
	before := map[record.Offset]int64{}
	trims := p.Trims
	err := read(p, func(b record.Batch) error {
		for len(trims) > 0 && trims[0].Before < b.NextOffset() {
			before[trims[0].Before] = e.total()
			trims = trims[1:]
		}
		e.add(b)
		return r.advance(int64(len(b)))
	})
	for _, trim := range trims {
		before[trim.Before] = e.total()
	}
	return storedSize{total: e.total(), logged: e.logged, before: before}, err
}
