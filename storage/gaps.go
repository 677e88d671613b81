package storage

import "edged/record"

// A restore ends each log with one entry of many offsets and no records, and raises the term widely. No batch has as many
// records as gapOffsets, and no election adds gapTerms.
const gapOffsets, gapTerms = 1 << 24, 1 << 16

// gapsIn counts the offsets in [from, until) that such entries take. It reads the disk only where the term jumps.
func (r *reader) gapsIn(from, until record.Offset) (n int64, err error) {
	from = max(from, r.g.base.NextOffset)
	for i, run := range r.g.runs {
		if run.Term >= gapTerms && (i == 0 || run.Term-r.g.runs[i-1].Term >= gapTerms) && run.Offset < until {
			gap, err := r.leadingGap(run.Index, from, until)
			if n += gap; err != nil {
				return 0, err
			}
			if gap > 0 { // an entry before it may be the gap of an earlier recovery, which is counted
				continue
			}
		}
		if i == 0 || run.Term-r.g.runs[i-1].Term < gapTerms || run.Offset <= from || run.Offset > until {
			continue
		}
		index, err := r.seekOffset(run.Offset - 1)
		if err == nil {
			err = r.scanHeads(index, run.Index-1, func(_ uint64, h *storedEntry) (bool, error) {
				if h.Kind == KindBatch && h.Count > gapOffsets && h.end() == run.Offset {
					n += int64(h.end() - max(h.Pos, from))
				}
				return true, nil
			})
		}
		if err != nil {
			return 0, err
		}
	}
	return n, nil
}

// leadingGap counts the offsets in [from, until) of the gap with which a recovery begins its term, at an index.
func (r *reader) leadingGap(index uint64, from, until record.Offset) (n int64, err error) {
	if index = max(index, r.g.base.Index+1); index > r.g.last {
		return 0, nil
	}
	err = r.scanHeads(index, r.g.last, func(_ uint64, h *storedEntry) (bool, error) {
		isGap := h.Kind == KindBatch && h.Count > gapOffsets
		if isGap {
			n += int64(max(min(h.end(), until)-max(h.Pos, from), 0))
		}
		return isGap, nil
	})
	return n, err
}
