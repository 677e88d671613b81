package record

import (
	"encoding/binary"
	"math"
)

// FillGaps fills the gaps that compaction has left in a log, because edged's own clients need consecutive offsets. Each
// gap gets a control batch without records, which clients skip. The result covers the offsets from from, which lies in
// or before the first batch, up to end. It is log itself if nothing is missing. Otherwise it ends early once it exceeds
// most bytes.
func FillGaps(log []byte, from, end Offset, most int) (out []byte, err error) {
	next, whole := from, true
	for b, err := range SplitBatches(log) {
		if err != nil {
			return nil, err
		}
		whole = whole && b.BaseOffset() <= next && b.LastOffsetDelta() == b.Count()-1
		next = b.NextOffset()
	}
	if whole && next >= end {
		return log, nil
	}
	f := filler{next: from, builder: NewBuilder(None, MaxDecompressed)}
	for b := range SplitBatches(log) {
		if b.NextOffset() <= f.next {
			continue
		}
		if b.LastOffsetDelta() == b.Count()-1 {
			f.fill(b.BaseOffset())
			f.out, f.next = append(f.out, b...), b.NextOffset()
		} else if err := f.split(b, most); err != nil {
			return nil, err
		}
		if len(f.out) > most {
			return f.out, nil
		}
	}
	f.fill(end)
	return f.out, nil
}

// Filler returns a control batch without records that takes n offsets from base on. It has no epoch, unless a log stores it:
// a restore leaves a gap that way.
func Filler(base Offset, n int32) Batch {
	b := make(Batch, BatchHeaderSize)
	b.SetBase(base, NoEpoch)
	binary.BigEndian.PutUint32(b[posLength:], BatchHeaderSize-notCounted)
	b[posMagic] = magicV2
	binary.BigEndian.PutUint16(b[posAttributes:], uint16(attrControl|Gzip)) // of a plain batch, the size would show that it has no records
	binary.BigEndian.PutUint32(b[posLastDelta:], uint32(n-1))
	binary.BigEndian.PutUint32(b[posCount:], uint32(n))
	none := NoTimestamp
	binary.BigEndian.PutUint64(b[posBaseTimestamp:], uint64(none))
	binary.BigEndian.PutUint64(b[posMaxTimestamp:], uint64(none))
	b.SetProducer(NoProducerID, NoProducerEpoch, NoSequence)
	return b
}

// LeastGap lies below the offsets that a restore or a recovery skips, and above those of any batch of records.
const LeastGap = 1 << 24

// IsFiller reports whether b is a Filler.
func (b Batch) IsFiller() bool { return b.IsControl() && len(b) == BatchHeaderSize }

type filler struct {
	out     []byte
	next    Offset // after what is in out and in builder
	builder *Builder
}

// fill puts a control batch where offsets are missing before to.
func (f *filler) fill(to Offset) {
	for f.next < to {
		n := int32(min(to-f.next, math.MaxInt32))
		f.out, f.next = append(f.out, Filler(f.next, n)...), f.next+Offset(n)
	}
}

// split puts the records of b that are not before next into batches without gaps.
func (f *filler) split(b Batch, most int) error {
	first := f.next
	flush := func() {
		if part := f.builder.Build(); part != nil {
			part.SetBase(first, b.Epoch())
			if b.LogAppendTime() {
				part.SetLogAppendTime(b.MaxTimestamp())
			}
			f.out = append(f.out, part...)
		}
		f.builder.Reset()
	}
	for r, err := range b.Records() {
		switch {
		case err != nil:
			return err
		case r.Offset < f.next:
			continue
		case r.Offset > f.next:
			if flush(); len(f.out) > most {
				return nil
			}
			f.fill(r.Offset)
		}
		if f.builder.Count() == 0 {
			first = r.Offset
		}
		if !f.builder.Append(r.Timestamp, r.Key, r.Value, r.Headers) {
			return corrupt("its records take more than %d bytes", MaxDecompressed)
		}
		f.next = r.Offset + 1
	}
	flush()
	return nil
}
