package summary

import (
	"fmt"
	"hash/crc32"
	"math"
	"sort"

	"edged/internal/history/fields"
	"edged/internal/history/keys"
	"edged/record"
)

const (
	// grace is how long after its end an hour is written, in ms.
	grace = 10 * 60_000
	// maxRecords ends a round. It bounds the records without summaries that a chart has to read.
	maxRecords = 1_000_000
	// backlogHours is the number of past hours that count as an import, which is written at once.
	backlogHours = 24

	// Sizes are upper bounds of the stored bytes before compression, and about twice the memory.
	cellBytes  = 200 // a summary without key and fields
	fieldBytes = 200 // a field without its name
	jumpBytes  = 104 // the jumps of a field
	gapBytes   = 250
	// maxCellBytes bounds one summary, and maxWidthBytes one summary of each key of a shard.
	maxCellBytes  = 64 << 10
	maxWidthBytes = 512 << 10
	// maxPassingBytes of a summary are open to sensors that may only be passing by.
	maxPassingBytes = maxCellBytes / 4 * 3
	// fullBytes in one shard end a round. The rest of batchBytes is for one more summary and the checkpoint.
	fullBytes  = 768 << 10
	batchBytes = 1 << 20
)

// round sums up the records that follow the heads of the shards. It is pure.
type round struct {
	shards [Shards]shard
	next   []record.Offset // of each partition of the source
	time   int64           // see Checkpoint
	closes int64           // the end of the hour that the round waits for

	admission *admission
	splitter  fields.Splitter
	records   int
	full      bool
	// passedCounted makes the round due, because a chart reads all records that follow the checkpoint.
	passedCounted bool
}

type shard struct {
	head        Head
	cells       map[cellID]*cell
	order       []*cell
	keys        map[string]bool
	gaps        []openGap
	size, width int
}

type cellID struct {
	key       string
	hour      int64
	partition int32
}

// cell is a Summary that is being made.
type cell struct {
	cellID
	from, next record.Offset
	stats      map[string]*Stat
	size       int
	truncated  bool
}

type openGap struct {
	Gap
	prefix string
}

// closing returns the end of the oldest hour that is not yet due.
func closing(now int64) int64 { return (now-grace)/Hour*Hour + Hour }

// newRound begins at the oldest head. They differ if a writer has stopped between two batches.
func newRound(heads [Shards]Head, partitions int32, a *admission, now int64) *round {
	r := &round{next: make([]record.Offset, partitions), closes: closing(now), admission: a, time: heads[0].Time}
	for i, h := range heads {
		r.shards[i] = shard{head: h, cells: map[cellID]*cell{}, keys: map[string]bool{}}
		for p := range partitions {
			if i == 0 || h.At(p) < r.next[p] {
				r.next[p] = h.At(p)
			}
		}
	}
	return r
}

// waitsAt reports whether a timestamp is of the hour after the round's. Reading pauses there, so that an hour usually
// has one summary. A timestamp in the future holds nothing up.
func (r *round) waitsAt(timestamp, now int64) bool { return r.closes <= timestamp && timestamp <= now }

func (r *round) add(partition int32, rec *record.Record) {
	s := &r.shards[Shard(rec.Key)]
	r.records, r.time = r.records+1, max(rec.Timestamp, 0)
	if IsCounted(rec) {
		r.passedCounted = true
	} else if len(rec.Key) > 0 && rec.Timestamp >= 0 && rec.Offset >= s.head.At(partition) {
		r.addTo(s, partition, rec)
	}
	r.full = r.full || s.size >= fullBytes || r.records >= maxRecords || r.admission.returned
}

func (r *round) addTo(s *shard, partition int32, rec *record.Record) {
	hour := rec.Timestamp - rec.Timestamp%Hour
	if c := s.cells[cellID{string(rec.Key), hour, partition}]; c != nil {
		s.size -= c.size
		r.fill(c, rec)
		s.size += c.size
		return
	}
	c := &cell{cellID: cellID{string(rec.Key), hour, partition}, from: rec.Offset, stats: map[string]*Stat{}, size: cellBytes}
	if r.fill(c, rec); len(c.stats) == 0 {
		return
	}
	if c.size += len(c.key); !s.keys[c.key] {
		if len(c.key) > keys.MaxKeyBytes || s.width >= maxWidthBytes || !r.admission.admit(rec.Key, c.size, hour) {
			gap := Gap{Range: Range{partition, rec.Offset, rec.Offset + 1}, FirstAt: rec.Timestamp, LastAt: rec.Timestamp}
			s.leaveOut(gap, c.key[:min(len(c.key), keys.MaxKeyBytes)])
			return
		}
		s.keys[c.key], s.width = true, s.width+c.size
	}
	s.cells[c.cellID], s.order, s.size = c, append(s.order, c), s.size+c.size
}

func (r *round) fill(c *cell, rec *record.Record) {
	whole := r.splitter.Split(rec.Value, func(f fields.Field) {
		v, ok := f.Level()
		if !ok {
			return
		}
		stat := c.stats[string(f.Name)]
		if stat == nil {
			name := string(f.Name)
			size := c.size + fieldBytes + len(encode(name))
			sensor := r.splitter.Sensor()
			if sensor != nil && !r.admission.resident(sensor, rec.Timestamp) && size > maxPassingBytes || size > maxCellBytes {
				c.truncated = true
				return
			}
			stat = new(Stat)
			c.stats[name], c.size = stat, size
		}
		jumped := stat.jumps[0] != step{}
		stat.Merge(Reading(rec.Timestamp, v, f.IsState()))
		if jumps := (stat.jumps[0] != step{}); jumps && !jumped {
			c.size += jumpBytes
		} else if jumped && !jumps {
			c.size -= jumpBytes
		}
	})
	c.next, c.truncated = rec.Offset+1, c.truncated || !whole
}

// leaveOut widens the shard's gap of the same partition and kind, or adds it.
func (s *shard) leaveOut(g Gap, prefix string) {
	for i := range s.gaps {
		if o := &s.gaps[i]; o.Partition == g.Partition && o.Lost == g.Lost {
			n := 0
			for n < min(len(prefix), len(o.prefix)) && prefix[n] == o.prefix[n] {
				n++
			}
			o.Next, o.FirstAt, o.LastAt, o.prefix = g.Next, min(o.FirstAt, g.FirstAt), max(o.LastAt, g.LastAt), prefix[:n]
			return
		}
	}
	s.gaps, s.size = append(s.gaps, openGap{g, prefix}), s.size+gapBytes
}

// lose notes records that cannot be read.
func (r *round) lose(lost Range, now int64) {
	for i := range r.shards {
		if s := &r.shards[i]; lost.Next > s.head.At(lost.Partition) {
			s.leaveOut(Gap{Range: lost, FirstAt: min(r.time, now), LastAt: now, Lost: true}, "")
		}
	}
}

func (r *round) hasSummaries() bool {
	for i := range r.shards {
		if len(r.shards[i].order) > 0 {
			return true
		}
	}
	return false
}

// due reports whether a round that has read all it may is to be written: its hour is over, or it is mostly a backlog.
// One device with a wrong clock is no backlog. After a start, or after a full round, a single past hour is.
func (r *round) due(now int64, catchingUp bool) bool {
	if r.full || r.passedCounted || closing(now) != r.closes {
		return true
	}
	all, past, hours := 0, 0, map[int64]bool{}
	for i := range r.shards {
		for _, c := range r.shards[i].order {
			if all++; c.hour < r.closes-Hour {
				past, hours[c.hour] = past+1, true
			}
		}
	}
	return past*2 > all && (catchingUp || len(hours) >= backlogHours)
}

// batch returns the batch of a shard, or nil if its checkpoint has not moved.
func (r *round) batch(number int32) (record.Batch, error) {
	s, moved := &r.shards[number], false
	checkpoint := Checkpoint{TopicID: s.head.TopicID, Since: s.head.Since, Time: r.time}
	for p := range int32(max(len(r.next), len(s.head.Next))) {
		next := max(Checkpoint{Next: r.next}.At(p), s.head.At(p))
		checkpoint.Next, moved = append(checkpoint.Next, next), moved || next > s.head.At(p)
	}
	if !moved {
		return nil, nil
	}
	sort.SliceStable(s.order, func(i, j int) bool { return s.order[i].hour < s.order[j].hour })
	least, most := int64(math.MaxInt64), min(r.time, r.closes)
	if n := len(s.order); n > 0 {
		least, most = s.order[0].hour, s.order[n-1].hour
	}
	var gaps []Gap
	for _, g := range s.gaps {
		g.PrefixBytes, g.PrefixCRC = uint16(len(g.prefix)), crc32.ChecksumIEEE([]byte(g.prefix))
		gaps, least, most = append(gaps, g.Gap), min(least, g.FirstAt), max(most, g.LastAt)
	}
	b := record.NewBuilder(record.Zstd, batchBytes)
	b.SetProducer(record.FirstKeyedProducer|int64(s.head.End), 0, 0)
	fits := gaps == nil || b.Append(least, nil, encode(note{Gaps: gaps}), nil)
	for _, c := range s.order {
		sum := Summary{Hour: c.hour, Range: Range{c.partition, c.from, c.next}, Fields: map[string]Row{}, Truncated: c.truncated}
		for name, stat := range c.stats {
			sum.Fields[name] = rowOf(stat, c.hour)
		}
		fits = fits && b.Append(c.hour, []byte(c.key), encode(sum), nil)
	}
	if !fits || !b.Append(most, nil, encode(note{Checkpoint: &checkpoint}), nil) {
		return nil, fmt.Errorf("%w: the checkpoint of %d partitions does not fit a batch", record.ErrLimit, len(r.next))
	}
	return b.Build(), nil
}
