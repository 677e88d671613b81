package putback

import (
	"bytes"
	"cmp"
	"crypto/sha256"
	"encoding/binary"
	"math"
	"slices"
	"strings"

	"edged/node/history/summary"
	"edged/record"
	"edged/transport/mqtt"
)

// A window is full at either of these bounds.
const (
	maxWindowRecords = 1 << 16
	maxWindowBytes   = 16 << 20
	// Each window of a compacted topic is compared with the whole topic. Other windows are compared only with the
	// records of their time, so they are this many times smaller.
	smallWindowShare = 3
	// headerBytes is the memory of a header without its key and value.
	headerBytes = 40
)

// digest stands for the time, key, value and headers of a record.
type digest [16]byte

// isMark reports whether a header is one that put-back adds. Such headers are no part of a record's content.
func isMark(h record.Header) bool {
	return h.Key == mqtt.OldHeader || h.Key == summary.CountedHeader || h.Key == record.ForwardedHeader
}

func digestOf(r *record.Record, timestamp int64) digest {
	hash := sha256.New()
	var number [8]byte
	writeNumber := func(n int64) {
		binary.BigEndian.PutUint64(number[:], uint64(n))
		hash.Write(number[:])
	}
	writeBytes := func(b []byte) {
		if b == nil {
			writeNumber(-1)
			return
		}
		writeNumber(int64(len(b)))
		hash.Write(b)
	}
	writeNumber(timestamp)
	writeBytes(r.Key)
	writeBytes(r.Value)
	for _, h := range r.Headers {
		if !isMark(h) {
			writeBytes([]byte(h.Key))
			writeBytes(h.Value)
		}
	}
	return digest(hash.Sum(nil))
}

// verdict says whether the topic needs a record.
type verdict int

const (
	lacking verdict = iota
	held
	// superseded means that the topic is compacted, and its value of the key is not from the source. Timestamps
	// cannot tell which value is newer, because a clock may have been wrong.
	superseded
)

// entry is a record of the source, without marks.
type entry struct {
	record.Record
	// trueTime is the timestamp with which the record is written. It differs from Timestamp after a correction.
	trueTime int64
	// forwarded is true if upstream has got the record.
	forwarded bool
	codec     record.Codec
	// storedBytes is the record's share of its batch.
	storedBytes int64
	verdict     verdict
	// inTransaction is true if the source has the record in a transaction.
	inTransaction bool
	place         place
	// at is where the cluster has got the record, and putAt where an earlier run has put it. Either may be nowhere.
	at, putAt record.Offset
}

// place is what the partition from which an entry comes has at the entry's offset now. It is 0 if the partition has
// the entry there, or if no such batch was read.
type place int

const (
	// placeTaken means that the partition has another record there.
	placeTaken place = iota + 1
	// placeEmpty means that the partition has a filler there.
	placeEmpty
	// placeLost means that the offset is damaged on every replica.
	placeLost
)

// times is a range of timestamps that includes both ends.
type times struct{ first, last int64 }

var (
	noTimes  = times{math.MaxInt64, math.MinInt64}
	allTimes = times{math.MinInt64, math.MaxInt64}
)

func (t times) with(timestamp int64) times {
	return times{min(t.first, timestamp), max(t.last, timestamp)}
}

func (t times) overlaps(other times) bool { return t.first <= other.last && other.first <= t.last }

// window decides which of some consecutive records of a source the topic lacks. It is pure. The caller adds the records
// of the source, offers those of the topic, and then calls settle.
type window struct {
	entries []entry
	bytes   int64
	times   times
	// unmatched is read only through unmatchedEntries.
	unmatched map[digest][]int
	// keys is nil unless the topic is compacted.
	keys map[string]*keyState
	// sharesOffsets is true while the offered records are of the partition from which the entries come.
	sharesOffsets bool
	// isOwnPartition is true while the offered records are of the partition with the number that the entries had.
	isOwnPartition bool
	// putAt has the putAt of the entries. hasForeignRecord is true if put-back has not written a record there.
	putAt            map[record.Offset]bool
	hasForeignRecord bool
}

// keyState is what a window knows of one key of a compacted topic.
type keyState struct {
	lastEntry int
	// hasOtherValue is true if the topic's last record of the key matches no entry.
	hasOtherValue bool
	// lastOffset is the offset of the key's last record in the partition from which the entries come, or endOfAll.
	lastOffset record.Offset
}

func newWindow(compacted bool) *window {
	w := &window{times: noTimes, putAt: map[record.Offset]bool{}}
	if compacted {
		w.keys = map[string]*keyState{}
	}
	return w
}

// add copies a record of the source into the window.
func (w *window) add(e entry) {
	e.Timestamp = max(e.Timestamp, record.NoTimestamp)
	e.trueTime = max(e.trueTime, record.NoTimestamp)
	e.Key = bytes.Clone(e.Key)
	e.Value = bytes.Clone(e.Value)
	w.bytes += int64(len(e.Key) + len(e.Value))
	var headers []record.Header
	for _, h := range e.Headers {
		e.forwarded = e.forwarded || h.Key == record.ForwardedHeader
		if !isMark(h) {
			headers = append(headers, record.Header{Key: strings.Clone(h.Key), Value: bytes.Clone(h.Value)})
			w.bytes += int64(headerBytes + len(h.Key) + len(h.Value))
		}
	}
	e.Headers = headers

	// The topic has the stored time if it has taken the record itself, and the true time after an earlier run.
	w.times = w.times.with(e.Timestamp).with(e.trueTime)
	if w.keys != nil && e.Key != nil {
		w.keys[string(e.Key)] = &keyState{lastEntry: len(w.entries), lastOffset: endOfAll}
	}
	if e.putAt != nowhere {
		w.putAt[e.putAt] = true
	}
	w.entries = append(w.entries, e)
}

func (w *window) full() bool {
	share := 1
	if w.keys == nil {
		share = smallWindowShare
	}
	return len(w.entries) >= maxWindowRecords/share || w.bytes >= int64(maxWindowBytes/share)
}

// next returns an empty window that takes over the memory of this one.
func (w *window) next() *window {
	next := newWindow(w.keys != nil)
	clear(w.entries)
	next.entries = w.entries[:0]
	return next
}

// unmatchedEntries returns the indexes of the entries that no record of the topic has matched yet. They are computed at
// the first call, so a topic that has no records of the window's time spares that work.
func (w *window) unmatchedEntries() map[digest][]int {
	if w.unmatched != nil {
		return w.unmatched
	}
	w.unmatched = make(map[digest][]int, len(w.entries))
	for i := range w.entries {
		e := &w.entries[i]
		for _, timestamp := range slices.Compact([]int64{e.Timestamp, e.trueTime}) {
			sum := digestOf(&e.Record, timestamp)
			w.unmatched[sum] = append(w.unmatched[sum], i)
		}
	}
	return w.unmatched
}

// concerns returns the timestamps of the topic's records that can change a verdict.
func (w *window) concerns() times {
	if w.keys != nil {
		return allTimes
	}
	return w.times
}

// offer takes a record of the topic, and reports whether the record stands for an entry from now on.
// The records of a partition must come in the order of their offsets.
func (w *window) offer(r *record.Record) bool {
	matched := w.match(r)
	if key := w.keys[string(r.Key)]; key != nil && r.Key != nil {
		key.hasOtherValue = !matched
	}
	return matched
}

// from returns the entries from an offset on.
func (w *window) from(offset record.Offset) []entry {
	byOffset := func(e entry, o record.Offset) int { return cmp.Compare(e.Offset, o) }
	i, _ := slices.BinarySearchFunc(w.entries, offset, byOffset)
	return w.entries[i:]
}

// noteOffset takes a record of the topic, also if that record stands for an entry of another window.
func (w *window) noteOffset(r *record.Record) {
	if w.isOwnPartition && w.putAt[r.Offset] && !slices.ContainsFunc(r.Headers, isMark) {
		w.hasForeignRecord = true
	}
	if !w.sharesOffsets {
		return
	}
	if key := w.keys[string(r.Key)]; key != nil && r.Key != nil {
		key.lastOffset = r.Offset
	}
	later := w.from(r.Offset)
	if len(later) == 0 || later[0].Offset != r.Offset {
		return
	}
	if !bytes.Equal(later[0].Key, r.Key) || !bytes.Equal(later[0].Value, r.Value) {
		later[0].place = placeTaken
	}
}

// noteGap takes offsets at which the topic has no records.
func (w *window) noteGap(first, next record.Offset, gap place) {
	later := w.from(first)
	for i := 0; w.sharesOffsets && i < len(later) && later[i].Offset < next; i++ {
		later[i].place = gap
	}
}

// partedAt returns the first offset at which content proves that the topic has never had an entry, or endOfAll.
// A single node that has started from an old image knows of no split, so nothing else shows that. The topic was
// compacted before an offset when the comparison began.
func (w *window) partedAt(compactedBefore record.Offset) record.Offset {
	for i := range w.entries {
		e := &w.entries[i]
		key := w.keys[string(e.Key)]
		// Compaction never removes a record, and leaves an earlier record of the same key.
		hasOnlyOlderValue := key != nil && e.Key != nil && key.lastOffset < e.Offset && e.Offset < compactedBefore
		if e.place == placeTaken || (hasOnlyOlderValue && e.place != placeLost) {
			return e.Offset
		}
	}
	return endOfAll
}

// isReplacedBefore reports whether the last entry of a key follows an entry of that key, and lies before an offset.
func (w *window) isReplacedBefore(e *entry, offset record.Offset) bool {
	key := w.keys[string(e.Key)]
	if key == nil || e.Key == nil {
		return false
	}
	last := w.entries[key.lastEntry].Offset
	return e.Offset < last && last < offset
}

// match marks the first unmatched entry that equals a record as held, and reports whether there is such an entry.
func (w *window) match(r *record.Record) bool {
	timestamp := max(r.Timestamp, record.NoTimestamp)
	if !w.times.overlaps(times{timestamp, timestamp}) {
		return false
	}
	unmatched, sum := w.unmatchedEntries(), digestOf(r, timestamp)
	for len(unmatched[sum]) > 0 {
		e := &w.entries[unmatched[sum][0]]
		unmatched[sum] = unmatched[sum][1:]
		if e.verdict != held { // A record with the entry's other timestamp may have matched it.
			e.verdict = held
			if w.isOwnPartition {
				e.at = r.Offset
			}
			return true
		}
	}
	return false
}

// settle completes the verdicts for a compacted topic. There the last record of a key wins, whatever its time. So no
// record of a key may be written unless the key's last entry follows it.
func (w *window) settle() {
	for i := range w.entries {
		e := &w.entries[i]
		key := w.keys[string(e.Key)]
		if key == nil || e.Key == nil || e.verdict == held {
			continue
		}
		last := &w.entries[key.lastEntry]
		switch {
		case last.verdict == held: // Compaction has removed the earlier record.
			e.verdict = held
			e.at = last.at
		case key.hasOtherValue:
			e.verdict = superseded
		}
	}
}
