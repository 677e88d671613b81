package web

import (
	"context"
	"net/http"
	"unicode/utf8"

	"edged/client"
	"edged/record"
)

const (
	// wholeValueBytes is how much of its value a single record has.
	wholeValueBytes = 1 << 20
	// cutValueBytes is how much is read of a value that is too large to decompress. The further bytes show whether
	// wholeValueBytes ends within a character.
	cutValueBytes = wholeValueBytes + utf8.UTFMax
)

// writeOne answers with the record at one offset, or says why there is none. The search covers only that offset, so
// a later record never stands in for a record that is gone.
func (b *browser) writeOne(ctx context.Context, want pageRequest) {
	p := want.partitions[0].Partition
	if want.partitions[0].Leader == record.NoNode {
		refuse(b, http.StatusServiceUnavailable, "partition %d has no leader", p)
		return
	}
	if err := b.open(ctx, p, want); err != nil {
		b.s.fail(b, b.topic, err)
		return
	}
	if held := b.held[p]; held.from <= want.offset && want.offset < held.end {
		const waits = "offset %d of partition %d waits for an open transaction"
		refuse(b, http.StatusServiceUnavailable, waits, want.offset, p)
		return
	}
	search := b.searches[0]
	b.at.next[p] = search.Start
	isFound := false
	err := b.each(ctx, func(m *client.Message) error {
		isFound = true
		b.beginRecords()
		b.writeSized(m, wholeValueBytes)
		b.printf("]}\n")
		return b.err
	}, b.noteGap)
	if isFound {
		return
	}
	if err != nil {
		b.s.fail(b, b.topic, silenceOf(someLeader, err))
		return
	}
	refuse(b, http.StatusGone, "offset %d of partition %d %s", want.offset, p, b.whyMissing(want.offset, search.End))
}

// whyMissing ends the sentence about an offset at which a search up to end has found no record.
func (b *browser) whyMissing(offset, end record.Offset) string {
	switch {
	case len(b.page.Deleted) > 0:
		return "is deleted"
	case offset >= end:
		return "lies behind the end of the log"
	case b.page.Skipped > 0:
		return "is damaged, or too large for this page; try edgectl consume"
	case b.readableKeys() != nil:
		// The answer must not tell whether a hidden key has a record here.
		return "has no record that your user may read; the record is gone, or its key is not allowed"
	}
	return "has no record; compaction has removed the record, a restore or a power cut has lost it, " +
		"or it was never committed"
}
