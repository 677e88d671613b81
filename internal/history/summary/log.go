package summary

import (
	"context"
	"errors"
	"time"

	"edged/client"
	"edged/internal/logs"
	"edged/record"
	"edged/transport/wire"
)

const (
	// requestTimeout bounds one request to a leader.
	requestTimeout = 10 * time.Second
	// readBytes is what one read takes, beyond its first batch.
	readBytes = 128 << 10
)

// Log reads one shard.
type Log struct {
	Client *client.Client
	record.TopicPartition
	TopicID string
}

// Head is the end of a shard, and its checkpoint there.
type Head struct {
	Checkpoint
	End record.Offset
}

func (l Log) offsets(ctx context.Context, at int64) (wire.OffsetsResponse, error) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	return l.Client.Offsets(ctx, l.Topic, l.Partition, at)
}

// Head finds the last checkpoint. If it is not of the source with this id, the result covers nothing.
func (l Log) Head(ctx context.Context, sourceID string) (Head, error) {
	o, err := l.offsets(ctx, wire.AtStart)
	var last *Checkpoint
	// The last record is the checkpoint, except after a restore, damage, or a client's write.
	for end, n := o.HighWatermark, record.Offset(1); err == nil && last == nil && end > o.LogStart; end, n = end-n, n*2 {
		err = l.each(ctx, max(end-n, o.LogStart), end, func(b record.Batch) error {
			if c := Decode(b, func([]byte) bool { return false }); c.Checkpoint != nil {
				last = c.Checkpoint
			}
			return nil
		})
	}
	if last == nil || last.TopicID != sourceID {
		last = &Checkpoint{TopicID: sourceID, Since: o.HighWatermark}
	}
	return Head{*last, o.HighWatermark}, err
}

// Between visits the batches before a head that may concern the times [from, to). Those before Head.Since are of
// deleted topics that had the name of the source.
func (l Log) Between(ctx context.Context, h Head, from, to int64, visit func(record.Batch) error) error {
	from -= from % Hour
	o, err := l.offsets(ctx, from)
	if err != nil {
		return err
	}
	return l.each(ctx, o.Offset, h.End, func(b record.Batch) error {
		if !b.IsLost() && (b.MaxTimestamp() < from || b.BaseTimestamp() >= to) {
			return nil
		}
		return visit(b)
	})
}

// each visits the batches with the offsets [from, end). It passes over what retention has deleted.
func (l Log) each(ctx context.Context, from, end record.Offset, visit func(record.Batch) error) error {
	for from < end {
		read, cancel := l.Client.WithReadTimeout(ctx, requestTimeout)
		resp, err := logs.Read(read, logs.Via(l.Client), logs.Request{
			TopicPartition: l.TopicPartition, TopicID: l.TopicID, Offset: from, MaxBytes: readBytes,
		})
		cancel()
		switch {
		case errors.Is(err, record.ErrOffsetOutOfRange) && resp.LogStart > from:
			from = resp.LogStart
		case err != nil:
			return err
		case len(resp.Batches) == 0:
			return logs.NotOnDisk(from)
		}
		for b, err := range record.SplitBatches(resp.Batches) {
			if err == nil {
				err = b.Verify()
			}
			if err == nil && b.BaseOffset() < end && (!b.IsControl() || b.IsLost()) {
				err = visit(b)
			}
			if err != nil {
				return err
			}
			from = b.NextOffset()
		}
	}
	return nil
}
