package web

import (
	"fmt"
	"strconv"
	"strings"

	"edged/record"
	"edged/transport/wire"
)

// offsets has an offset for each of some partitions. As a parameter it is written 0:120,1:87.
type offsets map[int32]record.Offset

// pageRequest asks for the newest or the oldest records of a range. The range begins at the latest of from, offset and
// time, and ends at before or with the log.
type pageRequest struct {
	partitions   []partitionView
	key          string
	oldest       bool
	from, before offsets
	offset       record.Offset
	hasOffset    bool
	time         int64 // time is in ms since 1970, or wire.AtStart.
}

// edge returns the offset of a partition that the reader has asked for, or has come from, or else -1.
func (want pageRequest) edge(partition int32) record.Offset {
	if from, isSet := want.from[partition]; isSet {
		return max(from, want.offset)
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
		partitions: all, key: q.key(), oldest: q.Has("oldest"), from: q.offsets("from"), before: q.offsets("before"),
		offset: record.Offset(q.natural("offset", 0)), time: q.natural("time", wire.AtStart),
		hasOffset: q.Get("offset") != "",
	}
	switch p := q.natural("partition", -1); {
	case p >= int64(len(all)):
		q.invalid("partition", fmt.Sprintf("0 to %d", len(all)-1))
	case p >= 0:
		want.partitions = all[p : p+1]
	case len(all) > maxCursorPartitions:
		q.invalid("partition", fmt.Sprintf("needed for a topic of more than %d partitions", maxCursorPartitions))
	}
	return want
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

func (q *query) offsets(name string) offsets {
	all := offsets{}
	for pair := range strings.FieldsFuncSeq(q.Get(name), func(r rune) bool { return r == ',' }) {
		first, second, _ := strings.Cut(pair, ":")
		partition, partitionErr := strconv.ParseUint(first, 10, 31)
		offset, offsetErr := strconv.ParseUint(second, 10, 63)
		if partitionErr != nil || offsetErr != nil || len(all) == maxCursorPartitions {
			q.invalid(name, "a list of partitions with offsets, such as 0:120,1:87")
			return nil
		}
		all[int32(partition)] = record.Offset(offset)
	}
	return all
}
