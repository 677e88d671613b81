package storage

import "edged/record"

// A restore ends each log with one entry of many offsets and no records, and raises the term widely. No batch has as many
// records as gapOffsets, and no election adds gapTerms.
const gapOffsets, gapTerms = 1 << 24, 1 << 16

// gapsIn counts the offsets in [from, until) that such entries take. It reads the disk only where the term jumps.
func (r *reader) gapsIn(from, until record.Offset) (n int64, err error) {
	from = max(from, r.g.base.NextOffset)
	for i, run := range r.g.runs {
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
