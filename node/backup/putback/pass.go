package putback

import (
	"context"
	"errors"
	"fmt"

	"edged/client"
	"edged/node/backup"
	"edged/node/history/summary"
	"edged/node/history/truetime"
	"edged/node/metadata"
	"edged/node/repair/stranded"
	"edged/record"
	"edged/transport/mqtt"
)

const (
	// batchBytes is the size of the batches that are written, unless the topic takes only smaller ones.
	batchBytes = 256 << 10
	// markBytes is about what the marks add to a record.
	markBytes = 12
	// endOfAll is above all offsets.
	endOfAll = stranded.ToTheEnd
)

// pass reads a source once, and compares it with the topic.
type pass struct {
	*job
	producer *client.Producer // producer is nil in the pass that only counts.
	targets  []*target

	counts Counts
	added  []int64 // added has the bytes that each partition of the topic gets.
	damage error
	// firstLacking has the first offset that the cluster lacks, for each log of the source that has such an offset.
	firstLacking map[record.GroupID]record.Offset
	receipts     map[record.GroupID]backup.Receipt
	// oldestExpired is the age in ms of the oldest record that retention.ms keeps out.
	oldestExpired int64
	// forwardedBefore counts the written records that upstream has got, or may have got from this cluster.
	forwardedBefore int64
	// spreadsKeys is true once the hash of a key has chosen among several partitions.
	spreadsKeys bool
}

func (j *job) newPass(producer *client.Producer) *pass {
	p := &pass{job: j, producer: producer, added: make([]int64, j.topic.partitions)}
	p.firstLacking = map[record.GroupID]record.Offset{}
	p.receipts = map[record.GroupID]backup.Receipt{}
	for number := range j.topic.partitions {
		p.targets = append(p.targets, &target{
			TopicPartition: record.TopicPartition{Topic: j.source.Topic, Partition: number},
			topicID:        j.topic.id, client: j.client, timeout: j.timeout, claimed: offsetSet{},
		})
	}
	return p
}

// run returns an error of the cluster. Damage of the source does not end the pass.
func (p *pass) run(ctx context.Context) error {
	for _, l := range p.source.logs {
		if err := p.readLog(ctx, l); err != nil {
			return err
		}
	}
	return nil
}

// logState is what a pass has found out about the log that it reads. It lowers partedAt if content proves that.
type logState struct {
	log
	gone removed
	// moves is the result of earlierMoves, until content disproves it.
	moves []backup.Move
}

// keepsLastValues reports whether the topic is compacted, or will be with its former settings. An old value must then
// not be written behind a newer value of its key.
func (p *pass) keepsLastValues() bool {
	return p.topic.configs.Cleanup != metadata.CleanupDelete || (p.topic.isRemade && p.source.wasCompacted())
}

func (p *pass) readLog(ctx context.Context, l log) error {
	compacted := p.keepsLastValues()
	gone, err := p.removedOf(ctx, l)
	if err != nil {
		return err
	}
	moves, err := p.earlierMoves(ctx, l)
	if err != nil {
		return err
	}
	state := &logState{log: l, gone: gone, moves: moves}
	w := newWindow(compacted)
	var failure error
	damage := l.batches(func(b record.Batch) error {
		for r, err := range b.ScanAlone(scanOptions) {
			if err == nil && r.Omitted {
				err = record.ErrTooLarge
			}
			if err != nil {
				p.noteDamage(l, fmt.Errorf("the batch at offset %d cannot be decoded: %w", b.BaseOffset(), err))
				continue
			}
			selected := p.source.Match == nil || p.source.Match(r.Key)
			if !selected || r.Offset < l.from {
				continue
			}
			isDeleted := r.Offset < max(gone.deletedBefore, l.trimmed)
			if isDeleted && !p.source.Named { // In a window it could claim a later, equal record.
				p.counts.Records++
				p.counts.Deleted++
				continue
			}
			w.add(entry{
				Record: r.Record, trueTime: p.trueTime(l, &r.Record), inTransaction: b.InTransaction(),
				codec: b.Codec(), storedBytes: int64(len(b)) / int64(max(b.Count(), 1)),
				at: nowhere, putAt: movedTo(state.moves, r.Offset),
			})
			if w.full() {
				failure = p.finish(ctx, state, w)
				w = w.next()
			}
			if failure != nil {
				return failure
			}
		}
		return ctx.Err()
	})
	if err := errors.Join(failure, ctx.Err()); err != nil {
		return err
	}
	if damage != nil {
		p.noteDamage(l, damage)
	}
	return p.finish(ctx, state, w)
}

// trueTime returns the timestamp of a record, corrected if a node has stamped it before its clock was set.
func (p *pass) trueTime(l log, r *record.Record) int64 {
	if corrected := l.corrections.Time(r.Offset, r.Timestamp); corrected != r.Timestamp {
		return corrected
	}
	return p.clock.Of(truetime.Log{TopicID: p.source.topicID, Partition: l.partition}).Time(r.Offset, r.Timestamp)
}

// noteDamage keeps the first damage.
func (p *pass) noteDamage(l log, err error) {
	if p.damage == nil {
		p.damage = fmt.Errorf("%s/%d: %w", p.source.Topic, l.partition, err)
	}
}

// keepsPartitions reports whether each record goes to the partition that it had. In a topic with another number of
// partitions, a key belongs elsewhere.
func (p *pass) keepsPartitions() bool {
	if p.source.Set != nil {
		return p.source.Partitions <= p.topic.partitions
	}
	return p.source.Partitions == p.topic.partitions
}

func (p *pass) destination(own int32, key []byte) int32 {
	if key == nil || p.keepsPartitions() {
		return own % p.topic.partitions
	}
	p.spreadsKeys = p.topic.partitions > 1
	return client.PartitionForKey(key, p.topic.partitions)
}

// compare settles the verdicts of a window of a partition.
func (p *pass) compare(ctx context.Context, l log, w *window) error {
	for _, t := range p.targets {
		w.isOwnPartition = t.Partition == l.partition
		w.sharesOffsets = w.isOwnPartition && p.isSameLog(l)
		// A remade topic may have had fewer partitions during an earlier run.
		mayHold := w.isOwnPartition || !p.keepsPartitions() || p.topic.isRemade
		if !mayHold || !p.topic.exists() {
			continue
		}
		if err := t.offerTo(ctx, w); err != nil {
			return err
		}
	}
	w.settle()
	return nil
}

// finish counts the records of a window, and writes those that the topic lacks and can keep.
func (p *pass) finish(ctx context.Context, l *logState, w *window) error {
	if len(w.entries) == 0 {
		return nil
	}
	if err := p.compare(ctx, l.log, w); err != nil {
		return err
	}
	l.partedAt = min(l.partedAt, w.partedAt(l.gone.compactedBefore))
	gone, err := p.removedOf(ctx, l.log) // Retention and compaction have gone on during the comparison.
	if err != nil {
		return err
	}
	l.gone = l.gone.with(gone).upTo(l.partedAt)
	if w.hasForeignRecord {
		l.moves = nil
	}
	var goneSincePut removed
	if len(l.moves) > 0 {
		goneSincePut, err = p.removedFrom(ctx, l.partition)
		if err != nil {
			return err
		}
	}
	wanted := make([][]*entry, p.topic.partitions)
	for i := range w.entries {
		e := &w.entries[i]
		p.counts.Records++
		onceHeld := l.gone.includes(e)
		if e.verdict == held {
			p.counts.Held++
			continue
		}
		if e.putAt != nowhere && e.putAt < goneSincePut.compactedBefore {
			onceHeld = true
			e.at = e.putAt
		}
		isRemoved := onceHeld || w.isReplacedBefore(e, l.compacted)
		if isRemoved && !p.source.Named {
			p.counts.Deleted++
			continue
		}
		if _, noted := p.firstLacking[l.group]; !noted {
			p.firstLacking[l.group] = e.Offset
		}
		switch {
		case e.verdict == superseded:
			p.counts.Superseded++
		case isExpired(p.topic.configs, e.trueTime, p.now):
			p.counts.Expired++
			p.oldestExpired = max(p.oldestExpired, p.now.UnixMilli()-e.trueTime)
		default:
			p.mark(l.log, e, onceHeld)
			to := p.destination(l.partition, e.Key)
			wanted[to] = append(wanted[to], e)
		}
	}
	for to, entries := range wanted {
		if err := p.write(ctx, p.targets[to], entries); err != nil {
			return err
		}
	}
	p.noteReceipt(l.log, w)
	p.Progress(p.counts)
	return nil
}

// mark adds the headers that say which readers do not get a record. onceHeld is true if the cluster has had the record.
func (p *pass) mark(l log, e *entry, onceHeld bool) {
	old := "1"
	if p.ToBridges {
		old = mqtt.OldForBridges
	}
	e.Headers = append(e.Headers, record.Header{Key: mqtt.OldHeader, Value: []byte(old)})
	// Within one topic, the summaries may know the same offset as that of another record.
	isServed := onceHeld || (p.topic.id != p.source.topicID && e.Offset < p.sharedEnd(l))
	if isServed && e.Offset < p.summarised[summary.Shard(e.Key)].At(l.partition) {
		e.Headers = append(e.Headers, record.Header{Key: summary.CountedHeader, Value: []byte("1")})
	}
	e.forwarded = e.forwarded || e.Offset < l.forwarded || (onceHeld && p.hadUpstream())
	if e.forwarded && !p.UpstreamAgain {
		e.Headers = append(e.Headers, record.Header{Key: record.ForwardedHeader, Value: []byte("1")})
	}
}

// write appends records to a partition, one batch at a time.
func (p *pass) write(ctx context.Context, t *target, entries []*entry) error {
	limit := int(p.topic.configs.MaxMessageBytes)
	for len(entries) > 0 {
		builder, taken := fill(entries, min(limit, batchBytes))
		if taken == 0 { // A large record gets a batch of its own, and may fit when it is compressed.
			builder, taken = fill(entries[:1], record.MaxDecompressed)
			if taken == 0 || len(builder.Build()) > limit {
				p.counts.TooLarge++
				entries = entries[1:]
				continue
			}
		}
		if err := ctx.Err(); err != nil {
			return err
		}
		if p.producer != nil {
			first, err := t.write(p.producer, builder.Build())
			if err != nil {
				return err
			}
			for i, e := range entries[:taken] {
				e.at = first + record.Offset(i)
			}
		}
		for _, e := range entries[:taken] {
			p.added[t.Partition] += e.storedBytes + markBytes
			if e.forwarded {
				p.forwardedBefore++
			}
		}
		p.counts.Written += int64(taken)
		entries = entries[taken:]
	}
	return nil
}

// fill puts the first entries into a batch that is compressed as the first entry was, and returns their number.
func fill(entries []*entry, maxBytes int) (*record.Builder, int) {
	builder := record.NewBuilder(entries[0].codec, maxBytes)
	for _, e := range entries {
		if !builder.Append(e.trueTime, e.Key, e.Value, e.Headers) {
			break
		}
	}
	return builder, int(builder.Count())
}
