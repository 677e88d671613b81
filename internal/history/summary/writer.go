package summary

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strconv"
	"time"

	"edged/anywhere"
	"edged/client"
	"edged/internal/history/keys"
	"edged/internal/logs"
	"edged/internal/progress"
	"edged/record"
	"edged/transport/wire"
)

const (
	// readEvery is the time between two reads of a source, and retryAfter that after an error. Reading long before the
	// hour ends finds the records in the cache, and ahead of a short retention.
	readEvery  = time.Minute
	retryAfter = 5 * time.Second
	// After burst of work the writer rests restFactor times as long as each step took, up to maxRest.
	burst      = 2 * time.Second
	restFactor = 9
	maxRest    = 2 * time.Second
	// diskShare: all summary topics together get this part of the disk.
	diskShare   = 16
	assumedDisk = 8 << 30
	// recallRecords is how many summaries of each shard a new leader reads for their keys.
	recallRecords = 2048
)

// Writer writes the summaries of the sources that this node leads. It has no goroutine but that of Run.
type Writer struct {
	Cluster *anywhere.Cluster
	Sources []string
	// Leads reports whether this node is to summarise a source. It is safe if two nodes do.
	Leads     func(source string) bool
	DiskBytes func() int64 // 0: unknown
	Wall      func() time.Time

	walker *keys.Walker
	worked time.Duration // since the last pause of Run
}

// job is the state of one source.
type job struct {
	*Writer
	source, sourceID string
	topicID          string // of the summary topic; empty if there is none
	round            *round // nil: the next turn begins one
	sealed           bool   // the round is being written
	closes           int64  // of the previous round
	caughtUp         bool   // the previous round was written before it was full
	admission        admission
}

// Run works until ctx ends.
func (w *Writer) Run(ctx context.Context) {
	w.walker = keys.NewWalker(w.Cluster.Client)
	jobs, loops := make([]job, len(w.Sources)), make([]*progress.Loop, len(w.Sources))
	for i, source := range w.Sources {
		loops[i] = w.Cluster.Progress.Loop(progress.Writer, "writing the hourly summaries of "+source, logs.Advice(Topic(source)))
		defer loops[i].Progress()
	}
	for pause := readEvery; progress.Sleep(ctx, pause); {
		if pause == readEvery {
			w.worked = 0
		}
		pause = readEvery
		for i, source := range w.Sources {
			more, err := w.turn(ctx, &jobs[i], source)
			if err != nil {
				loops[i].Blocked(err)
				pause = min(pause, retryAfter)
			} else if loops[i].Progress(); more {
				pause = time.Millisecond
			}
		}
	}
}

// turn reads what is new, and writes at most one round. It reports whether more records wait.
func (w *Writer) turn(ctx context.Context, j *job, source string) (more bool, err error) {
	j.finishDeleted(ctx)
	if !w.Leads(source) {
		*j = job{}
		return false, nil
	}
	sourceID, partitions, err := w.Cluster.LocalTopic(ctx, source)
	if err != nil {
		return false, err
	}
	topicID, shards, err := w.Cluster.LocalTopic(ctx, Topic(source))
	if err != nil && !logs.IsGone(err) {
		return false, err
	} else if err == nil && shards < Shards {
		return false, fmt.Errorf("topic %s has %d partitions and needs %d; add them, or delete it", Topic(source), shards, Shards)
	}
	if j.sourceID != sourceID || j.topicID != topicID {
		*j = job{Writer: w, source: source, sourceID: sourceID, topicID: topicID}
	}
	if j.round == nil {
		if err := j.begin(ctx, partitions); err != nil {
			return false, err
		}
	}
	r, now := j.round, w.Wall().UnixMilli()
	if !j.sealed {
		for i := range uint32(len(r.next)) { // each round begins with another partition, so a busy one starves none
			if err := j.read(ctx, int32((i+j.admission.round)%uint32(len(r.next)))); err != nil {
				return false, err
			}
		}
		if !r.due(now, !j.caughtUp) {
			return false, nil
		}
		if topicID == "" && !r.hasSummaries() { // a source without numbers gets no topic
			r.next = append(r.next, make([]record.Offset, int(partitions)-len(r.next))...)
			r.full, r.records, r.closes = false, 0, closing(now)
			return true, nil
		}
	}
	j.sealed = true
	if err := j.write(ctx); err != nil {
		return false, err
	}
	j.round, j.sealed, j.closes, j.caughtUp = nil, false, r.closes, !r.full
	return true, nil
}

// finishDeleted writes the open round of a source that was deleted, because nobody can read those records again.
func (j *job) finishDeleted(ctx context.Context) {
	if j.round == nil || j.topicID == "" {
		return
	}
	id, _, err := j.Cluster.LocalTopic(ctx, j.source)
	deleted := logs.IsGone(err) || (err == nil && id != j.sourceID)
	if deleted {
		_ = j.write(ctx) // after an error, the charts lack the last hour of the deleted records
		*j = job{}
	}
}

func (j *job) log(shard int32) Log {
	return Log{j.Cluster.Client, record.TopicPartition{Topic: Topic(j.source), Partition: shard}, j.topicID}
}

// begin starts a round at the stored checkpoints. It never relies on its own writes, which another leader may have beaten.
func (j *job) begin(ctx context.Context, partitions int32) (err error) {
	var heads [Shards]Head
	for i := range int32(Shards) {
		h := &heads[i]
		if h.TopicID = j.sourceID; j.topicID == "" {
			continue
		}
		if *h, err = j.log(i).Head(ctx, j.sourceID); err == nil && j.admission.round == 0 {
			err = j.log(i).each(ctx, max(h.End-recallRecords, h.Since), h.End, func(b record.Batch) error {
				Decode(b, func(key []byte) bool { j.admission.know(key); return false })
				return nil
			})
		}
		if err != nil {
			return err
		}
	}
	j.round = newRound(heads, partitions, &j.admission, j.Wall().UnixMilli())
	j.admission.nextRound(j.round.closes != j.closes)
	return nil
}

// read adds the new records of a partition to the round.
func (j *job) read(ctx context.Context, p int32) error {
	r, waits := j.round, false
	k, err := j.walker.Seek(ctx, keys.Query{Partition: record.TopicPartition{Topic: j.source, Partition: p}, TopicID: j.sourceID})
	if err != nil {
		return err
	}
	k.Headers = true // for IsCounted
	if r.next[p] > 0 {
		k.Next = r.next[p]
	}
	now := j.Wall().UnixMilli() // after Seek, so that no record with this clock's time is in the future
	k.OnDeleted = func(from, next record.Offset) { r.lose(Range{p, from, next}, now) }
	k.OnSkip = func(from, next record.Offset, _ error) { k.OnDeleted(from, next) }
	for err == nil && !k.Done() && !r.full && !waits {
		began := time.Now()
		err = k.Step(ctx, func(rec *record.Record) bool {
			if waits = r.waitsAt(rec.Timestamp, now); !waits {
				r.add(p, rec)
			}
			return !waits && !r.full
		})
		if r.next[p] = k.Next; waits {
			r.next[p]--
		}
		j.rest(ctx, began)
	}
	return err
}

// rest bounds the writer's share of a core.
func (w *Writer) rest(ctx context.Context, began time.Time) {
	took := time.Since(began)
	if w.worked += took; w.worked > burst {
		progress.Sleep(ctx, min(took*restFactor, maxRest))
	}
}

// write appends the round's batches. It may be repeated: it leaves out the shards that have grown since the round began.
func (j *job) write(ctx context.Context) error {
	if j.topicID == "" {
		if err := j.create(ctx); err != nil {
			return err
		}
	}
	for i := range int32(Shards) {
		o, err := j.log(i).offsets(ctx, wire.AtEnd)
		if err != nil {
			return err
		} else if o.HighWatermark != j.round.shards[i].head.End {
			continue
		}
		began := time.Now()
		batch, err := j.round.batch(i)
		if j.rest(ctx, began); batch != nil {
			err = j.append(ctx, i, batch)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func (j *job) append(ctx context.Context, shard int32, batch record.Batch) error {
	done := make(chan error, 1)
	j.Cluster.Append(client.Forward{
		Topic: Topic(j.source), TopicID: j.topicID, Partition: shard, Batch: batch, Timeout: requestTimeout,
		Done: func(r client.Forwarded) { done <- r.Err },
	})
	select {
	case err := <-done:
		return err
	case <-ctx.Done():
		return ctx.Err()
	}
}

func (j *job) create(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	limit := max(cmp.Or(j.DiskBytes(), assumedDisk)/diskShare/int64(len(j.Sources))/Shards, batchBytes)
	_, err := j.Cluster.Admin().CreateTopic(ctx, wire.CreateTopicRequest{
		Name: Topic(j.source), Partitions: Shards,
		Configs: map[string]string{"retention.ms": "-1", "retention.bytes": strconv.FormatInt(limit, 10)},
	})
	if err == nil || errors.Is(err, record.ErrTopicExists) {
		j.topicID, _, err = j.Cluster.FindTopic(ctx, Topic(j.source))
	}
	return err
}
