package putback

import (
	"context"
	"errors"

	"edged/record"
	"edged/transport/wire"
)

// This file tells what the cluster has deleted on purpose from what it lacks.

// hasDeleted reports whether the cluster once had the topic of a source, and has deleted it.
func (c *Cluster) hasDeleted(s Source) bool {
	return s.topicID != "" && c.Past.HasDeleted(s.standpoint, s.firstGroup)
}

// sharedEnd returns the offset from which on the cluster is known never to have had the records of a log.
func (p *pass) sharedEnd(l log) record.Offset {
	return min(l.partedAt, p.Past.SharedEnd(p.source.standpoint, l.group, l.epochEnd))
}

// removed says which records of a log the cluster once had, and no longer has to have.
type removed struct {
	// deletedBefore is the offset before which the cluster has deleted all records.
	deletedBefore record.Offset
	// compactedBefore is the offset before which compaction may have removed any record. It is at least deletedBefore.
	compactedBefore record.Offset
}

// removedOf asks the cluster what it has removed of a log. Offsets mean something only within one topic, and only up to
// the point at which the log has parted from the cluster's log.
func (p *pass) removedOf(ctx context.Context, l log) (removed, error) {
	shared := p.sharedEnd(l)
	if p.topicDeleted && !p.source.Named {
		return removed{deletedBefore: endOfAll, compactedBefore: endOfAll}, nil
	}
	if p.topicDeleted {
		return removed{deletedBefore: shared, compactedBefore: shared}, nil
	}
	isSameLog := p.topic.exists() && p.topic.id == p.source.topicID && l.partition < p.topic.partitions
	if !isSameLog || shared == 0 {
		return removed{}, nil
	}
	ctx, cancel := context.WithTimeout(ctx, p.timeout)
	defer cancel()
	at := p.targets[l.partition].TopicPartition
	request := wire.FetchRequest{
		Topic: at.Topic, TopicID: p.topic.id, Partition: at.Partition, MaxBytes: 1,
		Isolation: wire.ReadUncommitted, // Only such a fetch tells how far compaction has come.
	}
	for {
		resp, err := p.client.FetchWith(ctx, request)
		if errors.Is(err, record.ErrOffsetOutOfRange) && resp.LogStart > request.Offset {
			request.Offset = resp.LogStart
			continue
		}
		if err != nil {
			return removed{}, err
		}
		if len(resp.Batches) == 0 && request.Offset < resp.HighWatermark { // The leader has yet to store the batch.
			request.MaxWaitMs = int32(p.timeout.Milliseconds())
			continue
		}
		compacted := max(resp.Compacted, resp.LogStart)
		return removed{deletedBefore: min(resp.LogStart, shared), compactedBefore: min(compacted, shared)}, nil
	}
}
