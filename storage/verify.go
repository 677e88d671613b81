package storage

import (
	"fmt"
	"slices"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"

	"edged/record"
)

// Report is what Verify found.
type Report struct {
	Groups  int
	Entries int64 // of all logs
	Batches int64 // those among them with offsets
	Points  int64 // of the sparse index
	Bytes   int64 // of the entries' data
	Buckets int   // of all classes, that hold anything
	// Dead are stored entries that no log leads to any more: before a base, of a group that
	// was removed, or replaced. They are no fault.
	Dead int64
	// Problems are the broken invariants, the first maxProblems of them. Empty is good.
	Problems []string
	More     int // problems beyond those
}

const maxProblems = 100

func (r *Report) problem(format string, args ...any) {
	if len(r.Problems) >= maxProblems {
		r.More++
		return
	}
	r.Problems = append(r.Problems, fmt.Sprintf(format, args...))
}

// Verify reads all that is stored in dir, the directory of a node that does not run, and
// checks every invariant of it. It changes nothing. The error is for a store that cannot be opened
// at all; broken invariants are in the report.
func Verify(fs vfs.FS, dir string) (Report, error) {
	s, err := Open(dir, fs, Options{ReadOnly: true})
	if err != nil {
		return Report{}, err
	}
	var r Report
	for _, st := range s.Groups() {
		r.Groups++
		if st.Err != nil {
			r.problem("%v", st.Err)
			continue
		}
		if err := s.verifyGroup(&r, st); err != nil {
			r.problem("%v", err)
		}
	}
	if err := s.verifyKeys(&r, &pebble.IterOptions{UpperBound: []byte{prefixLog}}); err != nil {
		r.problem("%v", err)
	}
	// The walks above have read each live entry. So a damaged block that they did not meet is one that a patch replaces.
	if err := s.verifyKeys(&r, &pebble.IterOptions{LowerBound: []byte{prefixLog}}); err != nil &&
		(!isDamage(err) || len(s.patching.files) == 0) {
		r.problem("%v", err)
	}
	r.Dead = max(r.Dead-r.Entries-r.Points, 0)
	return r, s.Close()
}

func (s *Store) verifyGroup(rep *Report, st GroupState) error {
	return s.read(st.Group, func(r *reader) error { return r.verify(rep, st) })
}

// verify checks one group. Store.read calls it only once, because no table is swapped in a read-only store.
func (r *reader) verify(rep *Report, st GroupState) error {
	g := &r.g
	c := &st.Checkpoint
	switch {
	case c.Applied < g.base.Index || c.Applied > g.last:
		rep.problem("group %d: the checkpoint is of entry %d, the log goes from base %d to %d",
			g.id, c.Applied, g.base.Index, g.last)
	case len(c.Confs) > 0 && c.Confs[0].Index > g.base.Index:
		rep.problem("group %d: the first configuration is of entry %d, after base %d", g.id, c.Confs[0].Index, g.base.Index)
	}
	if g.compacted != nil {
		if err := r.verifySegment(rep); err != nil {
			return err
		}
	}
	v := verifier{rep: rep, r: r, end: logEnd{g.base.Index, g.base.Term, g.base.NextOffset}}
	for i := range g.dirs.len() {
		if err := v.bucketRange(i); err != nil {
			return err
		}
	}
	if v.end.last != g.last || v.end.next != g.next {
		rep.problem("group %d: the log ends with entry %d and offset %d instead of %d and %d",
			g.id, v.end.last, v.end.next, g.last, g.next)
	}
	if v.runs != len(g.runs) && g.last > g.base.Index {
		rep.problem("group %d: %d term runs are stored, the log has %d", g.id, len(g.runs), v.runs)
	}
	if v.bytes != g.size {
		rep.problem("group %d: the log has %d bytes, counted were %d", g.id, v.bytes, g.size)
	}
	return nil
}

// verifySegment reads the whole compacted segment, and what its footer says of it.
func (r *reader) verifySegment(rep *Report) error {
	k := Kept{LastTombstone: -1}
	end := record.Offset(0)
	_, err := r.scanSegment(0, func(h *storedEntry) (bool, error) {
		if h.Pos < end || h.end() > r.g.base.NextOffset {
			rep.problem("group %d: the kept batch at offset %d is not between %d and the base, %d",
				r.g.id, h.Pos, end, r.g.base.NextOffset)
		}
		end = h.end()
		return true, k.count(record.Batch(h.Data))
	})
	if err == nil && k != *r.g.compacted {
		rep.problem("group %d: the kept section has %+v, its foot says %+v", r.g.id, k, *r.g.compacted)
	}
	return err
}

// verifier walks one log.
type verifier struct {
	rep   *Report
	r     *reader
	end   logEnd
	runs  int // met so far
	bytes int64
}

// bucketRange checks one bucket's part: every entry against the one before it and against what the
// directory, the term runs and the index say of it.
func (v *verifier) bucketRange(i int) error {
	g := &v.r.g
	br := g.bucketRange(i)
	points := map[uint64]indexed{}
	err := v.r.points(br, func(o record.Offset, p point) bool {
		points[p.Index] = indexed{o, p}
		return true
	})
	if err != nil {
		return err
	}
	v.rep.Points += int64(len(points))
	start := max(br.first, g.base.Index+1)
	bytes, maxTs := uint64(0), int64(noTimestamp)
	if i == 0 {
		bytes = g.headBytes
	}
	whole := start == br.first // else what was before start is not known
	if whole && v.end.next != br.offset {
		v.rep.problem("group %d: bucket %d begins at offset %d, not %d", g.id, br.slot.bucket(), v.end.next, br.offset)
	}
	err = v.r.scan(start, br.last, func(index uint64, h *storedEntry) (bool, error) {
		patched := g.patchAt(index)
		if patched != nil && patched.lost {
			return false, fmt.Errorf("group %d: entries %d to %d are damaged, and no other replica had them",
				g.id, patched.First, patched.Last)
		}
		v.entry(index, h)
		if index == start && !whole && bytes == 0 { // headBytes is 0 also if the entry at the base was damaged
			bytes = h.BucketBytes - uint64(len(h.Data))
			v.bytes += int64(bytes) // the log's size then includes them
		}
		if p, ok := points[index]; ok {
			delete(points, index)
			if p.offset != h.Pos || p.BytesBefore != bytes || h.Kind != KindBatch || whole && p.MaxTsBefore != maxTs {
				v.rep.problem("group %d entry %d: its point of the index is wrong", g.id, index)
			}
		}
		bytes += uint64(len(h.Data))
		if h.Kind == KindBatch {
			maxTs = max(maxTs, h.MaxTs)
		}
		// A patch has the counts of another replica, whose buckets end elsewhere.
		if patched == nil && (h.BucketBytes != bytes || h.BucketMaxTs < maxTs || whole && h.BucketMaxTs != maxTs) {
			v.rep.problem("group %d entry %d: it counts %d bytes in its bucket, not %d, or its newest time is wrong",
				g.id, index, h.BucketBytes, bytes)
		}
		return true, nil
	})
	if err != nil {
		return err
	}
	if br.bytes != bytes || whole && br.maxTs != maxTs {
		v.rep.problem("group %d: bucket %d has %d bytes, the directory says %d, or its newest time is wrong",
			g.id, br.slot.bucket(), bytes, br.bytes)
	}
	for index := range points {
		v.rep.problem("group %d: a point of the index leads to entry %d, which is not there", g.id, index)
	}
	return nil
}

type indexed struct {
	offset record.Offset
	point
}

func (v *verifier) entry(index uint64, h *storedEntry) {
	g := &v.r.g
	e := h.entry(index)
	if reason := checkEntry(&e, v.end); reason != "" {
		v.rep.problem("group %d entry %d: %s", g.id, index, reason)
	}
	if h.Pos != v.end.next {
		v.rep.problem("group %d entry %d: it stands at offset %d, not %d", g.id, index, h.Pos, v.end.next)
	}
	if i := slices.IndexFunc(g.runs, func(r TermRun) bool { return r.Index == index }); v.runs == 0 || h.Term != v.end.term {
		v.runs++
		if i < 0 && v.runs > 1 || i >= 0 && (g.runs[i].Term != h.Term || g.runs[i].Offset != h.Pos) {
			v.rep.problem("group %d entry %d: term %d begins, the term runs say otherwise", g.id, index, h.Term)
		}
	}
	if g.term(index) != h.Term {
		v.rep.problem("group %d entry %d: its term is %d, the term runs say %d", g.id, index, h.Term, g.term(index))
	}
	v.end = logEnd{index, h.Term, h.end()}
	v.bytes += int64(len(h.Data))
	v.rep.Entries++
	v.rep.Bytes += int64(len(h.Data))
	if h.Kind == KindBatch {
		v.rep.Batches++
	}
}

// verifyKeys checks every key within bounds.
func (s *Store) verifyKeys(rep *Report, bounds *pebble.IterOptions) error {
	it, err := s.db.NewIter(bounds)
	if err != nil {
		return err
	}
	var at slot
	for ok := it.First(); ok; ok = it.Next() {
		k := it.Key()
		switch {
		case k[0] == prefixLog:
			sl, _, _, ok := parseLogKey(k)
			if !ok {
				rep.problem("key %x is none of ours", k)
				continue
			}
			if sl != at || rep.Buckets == 0 {
				at = sl
				rep.Buckets++
			}
			if sl.bucket() >= s.mu.openBucket {
				rep.problem("key %x is of a bucket that was never begun", k)
			}
			rep.Dead++ // what lives is taken off at the end
		case k[0] == prefixMeta:
			if _, _, _, ok := parseMetaKey(k); !ok {
				rep.problem("key %x is none of ours", k)
			}
		case k[0] == prefixSegment:
			if _, _, _, ok := parseSegmentKey(k); !ok {
				rep.problem("key %x is none of ours", k)
			}
		case k[0] == prefixDir:
			if bucket, _, _, ok := parseDirKey(k); !ok || bucket >= s.mu.openBucket {
				rep.problem("key %x is none of ours", k)
			}
		case string(k) != string(formatKey()):
			rep.problem("key %x is none of ours", k)
		}
	}
	return join(it.Error(), it.Close())
}
