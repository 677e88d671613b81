package storage

import "edged/record"

// A restore ends each log with entries of many offsets and no records, and raises the term widely. A recovery begins its term
// with such entries. No batch has as many records as gapOffsets, and no election adds gapTerms.
const gapOffsets, gapTerms = 1 << 24, 1 << 16

// gapsIn counts the offsets in [from, until) that such entries take. It reads the disk only where the term jumps.
func (r *reader) gapsIn(from, until record.Offset) (n int64, err error) {
	from = max(from, r.g.base.NextOffset)
	for i, run := range r.g.runs {
		if run.Term < gapTerms || (i > 0 && run.Term-r.g.runs[i-1].Term < gapTerms) {
			continue
		}
		first, end := run.Offset, run.Offset
		if i > 0 && r.g.runs[i-1].Offset < until {
			first, err = r.gapBefore(run.Offset, from)
		}
		if err == nil && run.Offset < until {
			end, err = r.gapAfter(run.Index, run.Offset)
		}
		if err != nil {
			return 0, err
		}
		n += int64(max(min(end, until)-max(first, from), 0))
		from = max(from, end) // one gap can end at a jump and begin at another
	}
	return n, nil
}

func isGap(h *storedEntry) bool { return h.Kind == KindBatch && h.Count > gapOffsets }

// gapBefore returns the start of the gap that ends at an offset, or that offset. It reads no entry that ends before from.
func (r *reader) gapBefore(at, from record.Offset) (record.Offset, error) {
	for at > from {
		end := at
		index, err := r.seekOffset(end - 1)
		if err == nil {
			err = r.scanHeads(index, r.g.last, func(_ uint64, h *storedEntry) (bool, error) {
				if isGap(h) && h.end() == end {
					at = h.Pos
				}
				return h.end() < end, nil
			})
		}
		if err != nil || at == end {
			return at, err
		}
	}
	return at, nil
}

// gapAfter returns the end of the gap that begins with the entry at an index and an offset, or that offset.
func (r *reader) gapAfter(index uint64, at record.Offset) (record.Offset, error) {
	if index = max(index, r.g.base.Index+1); index > r.g.last {
		return at, nil
	}
	err := r.scanHeads(index, r.g.last, func(_ uint64, h *storedEntry) (bool, error) {
		if isGap(h) {
			at = h.end()
		}
		return isGap(h), nil
	})
	return at, err
}
