package putback

import (
	"context"
	"errors"
	"fmt"
	"time"

	"edged/record"
	"edged/record/committed"
	"edged/transport/wire"
)

// This file reads the end of a partition that an open transaction hides from readers of committed records. A producer
// may keep a transaction open for minutes, so a comparison waits only for a transaction that can change its result.

// fetchShown returns batches from an offset on. Behind the stable offset they are uncommitted, and outcomes says which
// of them count. Otherwise outcomes is nil.
func (t *target) fetchShown(ctx context.Context, from record.Offset) (
	resp wire.FetchResponse, outcomes *committed.Outcomes, err error,
) {
	resp, err = t.fetchStored(ctx, from, wire.ReadCommitted, 0)
	if err != nil || len(resp.Batches) > 0 {
		return resp, nil, err
	}
	if isStable := from < resp.HighWatermark; isStable { // The leader has yet to store the batch.
		resp, err = t.fetchStored(ctx, from, wire.ReadCommitted, t.timeout)
		return resp, nil, err
	}
	resp, err = t.fetchUncommitted(ctx, from)
	if err == nil && t.outcomes == nil {
		t.outcomes, err = t.readOutcomes(ctx, resp)
	}
	return resp, t.outcomes, err
}

func (t *target) fetchUncommitted(ctx context.Context, from record.Offset) (wire.FetchResponse, error) {
	return t.fetchStored(ctx, from, wire.ReadUncommitted, t.timeout)
}

// fetchStored returns batches with their stored timestamps, by which the comparison knows a record.
func (t *target) fetchStored(
	ctx context.Context, from record.Offset, isolation wire.Isolation, wait time.Duration,
) (wire.FetchResponse, error) {
	return t.client.FetchWith(ctx, wire.FetchRequest{
		Topic: t.Topic, TopicID: t.topicID, Partition: t.Partition, Offset: from, MaxBytes: fetchBytes,
		MaxWaitMs: int32(wait.Milliseconds()), Isolation: isolation,
	})
}

// readOutcomes notes the transactions from the batches of a response up to the end that the log had then.
func (t *target) readOutcomes(ctx context.Context, resp wire.FetchResponse) (_ *committed.Outcomes, err error) {
	var outcomes committed.Outcomes
	end := resp.HighWatermark
	for err == nil && len(resp.Batches) > 0 {
		var next record.Offset
		for b, err := range record.SplitBatches(resp.Batches) {
			if err != nil {
				return nil, err
			}
			outcomes.Note(b)
			next = b.NextOffset()
		}
		if next >= end {
			return &outcomes, nil
		}
		resp, err = t.fetchUncommitted(ctx, next)
	}
	return nil, errors.Join(err, fmt.Errorf("the end of %v cannot be read: %w", t.TopicPartition, record.ErrNotReady))
}

// dependsOn reports whether a verdict of the window may depend on the commit of a batch.
func (w *window) dependsOn(b record.Batch) bool {
	for r, undecodable := range b.ScanAlone(scanOptions) {
		if undecodable != nil || r.Omitted {
			continue
		}
		isLacking := func(entry int) bool { return w.entries[entry].verdict != held }
		for _, entry := range w.unmatchedEntries()[digestOf(&r.Record, max(r.Timestamp, record.NoTimestamp))] {
			if isLacking(entry) {
				return true
			}
		}
		// A value that is put back would replace the value of the transaction.
		if key := w.keys[string(r.Key)]; key != nil && r.Key != nil && isLacking(key.lastEntry) {
			return true
		}
	}
	return false
}

// awaitStable waits until the stable offset has passed an offset.
func (t *target) awaitStable(ctx context.Context, at record.Offset) error {
	for {
		resp, err := t.client.FetchByID(ctx, t.TopicPartition, t.topicID, at, 1, t.timeout)
		if err != nil && ctx.Err() != nil {
			return fmt.Errorf("an open transaction hides the end of %v; run the command again when "+
				"`edgectl transaction list` no longer shows it: %w", t.TopicPartition, record.ErrRefused)
		}
		if err != nil || len(resp.Batches) > 0 {
			return err
		}
	}
}
