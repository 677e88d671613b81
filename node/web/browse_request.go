package web

import (
	"fmt"
	"math"
	"strconv"
	"strings"

	"edged/node/history/keys"
	"edged/record"
	"edged/transport/wire"
)

// offsets has an offset for each of some partitions. As a parameter it is written 0:120,1:87,2:-. The dash stands for a
// partition in which the reader has no place yet, because the partition had no leader. A partition that the parameter
// does not name was added later, so all its records lie behind the place.
type offsets map[int32]record.Offset

// noPlace is written for the offset of a partition in which the reader has no place.
const noPlace = "-"

// pageRequest asks for the newest or the oldest records of a range. In each partition, the range begins at from, or
// else at offset or time. The range ends at before, or else with the log.
type pageRequest struct {
	partitions []partitionView
	selection  keys.Selection
	oldest     bool
	// from and before are nil if the request lacks them.
	from, before offsets
	offset       record.Offset
	hasOffset    bool
	time         int64 // time is in ms since 1970, or wire.AtStart.
	isOne        bool  // isOne is true if the range is a single offset of a single partition.
}

// isPinned reports whether the request names both ends of its range, as the address of a page does.
func (want pageRequest) isPinned() bool { return want.from != nil && want.before != nil }

// lacks reports whether a page was pinned without a partition. That page stays without the partition.
func (want pageRequest) lacks(partition int32) bool {
	_, hasFrom := want.from[partition]
	_, hasBefore := want.before[partition]
	return want.isPinned() && (!hasFrom || !hasBefore)
}

// keptPlace returns the bounds of the page in a partition that cannot be read, so that the pages on both sides go on
// where the reader was. isKnown is false if only the partition's leader could tell the place.
func (want pageRequest) keptPlace(partition int32) (from, before record.Offset, isKnown bool) {
	from, hasFrom := want.from[partition]
	before, hasBefore := want.before[partition]
	switch {
	case hasFrom && hasBefore:
		return from, before, true
	case hasFrom:
		return from, from, true
	case hasBefore:
		return before, before, true
	}
	return want.offset, want.offset, want.oldest && want.time == wire.AtStart
}

// edge returns the offset of a partition that the reader has asked for, or has come from, or else -1.
func (want pageRequest) edge(partition int32) record.Offset {
	if from, isSet := want.from[partition]; isSet {
		return from
	}
	if before, isSet := want.before[partition]; isSet {
		return before
	}
	if want.hasOffset {
		return want.offset
	}
	return -1
}

// pageRequest reads the parameters of a page of records.
func (q *query) pageRequest(all []partitionView) pageRequest {
	want := pageRequest{
		partitions: all, oldest: q.Has("oldest"), from: q.offsets("from", all), before: q.offsets("before", all),
		offset: record.Offset(q.natural("offset", 0)), time: q.natural("time", wire.AtStart),
		hasOffset: q.Get("offset") != "", selection: q.pageSelection(),
	}
	if want.selection.Filter != "" { // As in any search by key, late records from before the time are left out.
		want.selection.From = max(want.selection.From, q.natural("time", 0))
	}
	if want.selection.From > 0 {
		want.time = max(want.time, want.selection.From)
	}
	switch p := q.natural("partition", -1); {
	case p >= int64(len(all)):
		q.invalid("partition", fmt.Sprintf("0 to %d", len(all)-1))
	case p >= 0:
		want.partitions = all[p : p+1]
	case len(all) > maxCursorPartitions:
		q.invalid("partition", fmt.Sprintf("needed for a topic of more than %d partitions", maxCursorPartitions))
	}
	if q.Get("record") != "" {
		return q.recordRequest(want.partitions)
	}
	return want
}

// pageSelection reads the parameters that choose among the records of a range. since and until are in ms since 1970.
func (q *query) pageSelection() keys.Selection {
	filter := q.key()
	text, err := keys.NewShownText(q.Get("contains"))
	if err != nil {
		q.refuse("the text %w", err)
	}
	return keys.Selection{
		Filter: filter, Match: keys.Filter(filter), Contains: text,
		From: q.natural("since", 0), To: q.natural("until", 0), Cut: cutValueBytes,
	}
}

// recordRequest reads the parameter record, which is an offset.
func (q *query) recordRequest(partitions []partitionView) pageRequest {
	if len(partitions) != 1 {
		q.invalid("partition", "given with record")
		return pageRequest{partitions: partitions}
	}
	// The last offset is left out, so that the end of the range is a number too.
	offset := record.Offset(min(q.natural("record", 0), math.MaxInt64-1))
	p := partitions[0].Partition
	return pageRequest{
		partitions: partitions, isOne: true, time: wire.AtStart,
		offset: offset, from: offsets{p: offset}, before: offsets{p: offset + 1},
		selection: keys.Selection{Cut: cutValueBytes},
	}
}

// natural returns a parameter that is a number from 0 on, or unset.
func (q *query) natural(name string, unset int64) int64 {
	if q.Get(name) == "" {
		return unset
	}
	n, err := strconv.ParseInt(q.Get(name), 10, 64)
	if err != nil || n < 0 {
		q.invalid(name, "a number from 0 on")
		return unset
	}
	return n
}

// offsets reads a place in the given partitions. The result is nil if the request lacks the parameter.
func (q *query) offsets(name string, partitions []partitionView) offsets {
	if q.Get(name) == "" {
		return nil
	}
	all := offsets{}
	for _, p := range partitions {
		all[p.Partition] = 0
	}
	for i, pair := range strings.SplitN(q.Get(name), ",", maxCursorPartitions+1) {
		first, second, _ := strings.Cut(pair, ":")
		partition, partitionErr := strconv.ParseUint(first, 10, 31)
		offset, offsetErr := strconv.ParseUint(second, 10, 63)
		isPlace := offsetErr == nil || second == noPlace
		if partitionErr != nil || !isPlace || i == maxCursorPartitions {
			q.invalid(name, "a list of partitions with offsets, such as 0:120,1:87")
			return nil
		}
		if second == noPlace {
			delete(all, int32(partition))
		} else {
			all[int32(partition)] = record.Offset(offset)
		}
	}
	return all
}
