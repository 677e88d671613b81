// Package summary keeps hourly summaries of a log topic in an ordinary topic.
// docs/reference/summaries.md has the format.
//
// The Writer reads the source in the order of offsets, in rounds. A round ends with one batch for each partition of the
// summary topic, called a shard here. So late and imported records only add summaries, which readers merge.
//
//   - A batch ends with its Checkpoint, so both are stored or neither is.
//   - A batch's producer id names the offset that it is meant for. Of two writers with one checkpoint, one is refused.
//   - A key is in a round with all of its records, or with none and a Gap.
//   - The first record of a batch has its least timestamp, so a reader skips batches by their headers.
package summary

import (
	"encoding/json"
	"fmt"
	"hash/crc32"
	"strings"

	"edged/internal/base/resource"
	"edged/record"
)

const (
	// Hour is the length of an hour in ms.
	Hour = 3_600_000
	// Shards is the number of partitions of a summary topic. The chart of a key reads one.
	Shards = 8
	// maxTopicBytes is Kafka's limit for a topic's name.
	maxTopicBytes = 249
)

// Topic returns the name of the topic with the summaries of a source.
func Topic(source string) string {
	name := resource.SummaryPrefix + source
	if len(name) > maxTopicBytes {
		name = fmt.Sprintf("%s%08x", name[:maxTopicBytes-8], crc32.ChecksumIEEE([]byte(source)))
	}
	return name
}

// NamesSource reports whether Topic has the whole name of a source. Two sources may share a shortened name.
func NamesSource(source string) bool { return len(resource.SummaryPrefix)+len(source) < maxTopicBytes }

// Shard returns the partition with the summaries of a key.
func Shard(key []byte) int32 { return int32(crc32.ChecksumIEEE(key) % Shards) }

// Range is the offsets [From, Next) of a partition of the source.
type Range struct {
	Partition int32         `json:"partition"`
	From      record.Offset `json:"from"`
	Next      record.Offset `json:"next"`
}

// Summary is the value of a record with a key. It covers all records of that key and hour in its Range.
type Summary struct {
	Hour int64 `json:"hour"` // its start, in ms since 1970
	Range
	Fields    map[string]Row `json:"fields"`
	Truncated bool           `json:"truncated,omitempty"` // a bound left fields out
}

// Row is a Stat as it is stored. A later release may append numbers.
type Row [16]float64

// MarshalJSON leaves out the jumps that a row does not have.
func (r Row) MarshalJSON() ([]byte, error) {
	n := len(r)
	for n > 12 && r[n-2] == 0 && r[n-1] == 0 {
		n -= 2
	}
	return json.Marshal(r[:n])
}

func rowOf(s *Stat, hour int64) Row {
	state := 0.0
	if s.State {
		state = 1
	}
	jumps := s.jumps
	if s.State || s.Falls > 2+s.Rises/4 { // it is no meter
		jumps = [2]step{}
	}
	mean := min(max(roundTo(s.Mean, s.Most-s.Least, 6), s.Least), s.Most)
	return Row{s.Least, s.Most, mean, s.Last, float64(s.Count), roundTo(s.Increase, s.Most, 13), s.First,
		float64(s.FirstAt - hour), float64(s.LastAt - hour), float64(s.Rises), float64(s.Falls), state,
		jumps[0].from, jumps[0].to, jumps[1].from, jumps[1].to}
}

// Stat returns the Stat of a row of an hour.
func (r Row) Stat(hour int64) Stat {
	within := func(v, most float64) int64 { return int64(min(max(v, 0), most)) }
	return Stat{Least: r[0], Most: r[1], Mean: r[2], Count: within(r[4], 1<<32), State: r[11] == 1,
		FirstAt: hour + within(r[7], Hour-1), LastAt: hour + within(r[8], Hour-1),
		course: course{Last: r[3], Increase: r[5], First: r[6], jumps: [2]step{{r[12], r[13]}, {r[14], r[15]}},
			Rises: uint32(within(r[9], 1<<31)), Falls: uint32(within(r[10], 1<<31))}}
}

// note is the value of a record without a key.
type note struct {
	Gaps       []Gap       `json:"gaps,omitempty"`
	Checkpoint *Checkpoint `json:"checkpoint,omitempty"`
}

// Checkpoint says how far a shard covers the source.
type Checkpoint struct {
	TopicID string `json:"topic_id"`
	// Since is the offset in the shard at which the summaries of this TopicID begin.
	Since record.Offset `json:"since"`
	// Next is the first offset without summaries, for each partition of the source.
	Next []record.Offset `json:"next"`
	// Time is the timestamp of the last record that was read.
	Time int64 `json:"time"`
}

// At returns Next of a partition, and 0 for one that is newer than the checkpoint.
func (c Checkpoint) At(partition int32) record.Offset {
	if int(partition) < len(c.Next) {
		return c.Next[partition]
	}
	return 0
}

// Gap is records that a batch leaves out.
type Gap struct {
	Range
	FirstAt int64 `json:"first_ms"`
	LastAt  int64 `json:"last_ms"`
	// Lost is set if the records could not be read; the times are then estimates. Otherwise their keys were not admitted.
	Lost bool `json:"lost,omitempty"`
	// The keys share a prefix. Only its length and checksum are stored, because a deny rule may hide it.
	PrefixBytes uint16 `json:"prefix_bytes"`
	PrefixCRC   uint32 `json:"prefix_crc"`
}

// MayHold reports whether a key or a filter may match keys of the gap.
func (g Gap) MayHold(filter string) bool {
	n := int(g.PrefixBytes)
	if wildcard := strings.IndexAny(filter, "+#"); wildcard >= 0 && wildcard < n {
		return true
	}
	return len(filter) >= n && crc32.ChecksumIEEE([]byte(filter[:n])) == g.PrefixCRC
}

// Contents is what Decode finds in a batch.
type Contents struct {
	Summaries map[string][]Summary // by key
	note
	Unreadable int64 // records
}

// Decode returns the notes of a batch, and the summaries of the keys that match.
func Decode(b record.Batch, match func(key []byte) bool) Contents {
	c := Contents{Summaries: map[string][]Summary{}}
	for r, err := range b.Scan(record.ScanOptions{MaxRecord: batchBytes, MaxExpanded: batchBytes}) {
		switch {
		case err != nil:
		case r.Key == nil:
			err = json.Unmarshal(r.Value, &c.note)
		case match(r.Key):
			var s Summary
			if err = json.Unmarshal(r.Value, &s); err == nil {
				c.Summaries[string(r.Key)] = append(c.Summaries[string(r.Key)], s)
			}
		}
		if err != nil {
			c.Unreadable++
		}
	}
	return c
}

func encode(v any) []byte {
	text, _ := json.Marshal(v) // strings and finite numbers never fail
	return text
}
