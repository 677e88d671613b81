package summary

import (
	"context"
	"slices"

	"edged/record"
	"edged/transport/wire"
)

// CountedHeader marks a record that was put back from a backup, and that the summaries already include.
const CountedHeader = "mqtt.summarised"

// IsCounted reports whether a record has CountedHeader. The record must have been read with its headers.
func IsCounted(r *record.Record) bool {
	return slices.ContainsFunc(r.Headers, func(h record.Header) bool { return h.Key == CountedHeader })
}

// Counted returns the shard's last checkpoint of the source with an id. The source may have been deleted since. Without
// such a checkpoint the result covers nothing.
func (l Log) Counted(ctx context.Context, sourceID string) (Checkpoint, error) {
	o, err := l.offsets(ctx, wire.AtStart)
	var last *Checkpoint
	note := func(b record.Batch) error {
		c := Decode(b, func([]byte) bool { return false }).Checkpoint
		if c != nil && c.TopicID == sourceID {
			last = c
		}
		return nil
	}
	end := o.HighWatermark
	for step := record.Offset(1); err == nil && end > o.LogStart; step *= 2 {
		err = l.each(ctx, max(end-step, o.LogStart), end, note)
		if last != nil {
			return *last, err
		}
		end -= step
	}
	return Checkpoint{}, err
}
