package upstream

import (
	"context"
	"errors"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

const (
	// maxSearchBytes bounds what findBatch reads.
	maxSearchBytes = 16 << 20
	// fetchByID is the first version of Fetch that names a topic by its id.
	fetchByID = 13
)

var errCannotSearch = errors.New("the upstream cluster does not let the batch be looked for")

// findBatch searches upstream for the batch in flight. It returns its offset, -1 if it is not there, and
// errCannotSearch if it cannot tell.
func (l *link) findBatch(ctx context.Context, at remoteTopic, pos position) (int64, error) {
	from, truncated := pos.After, false
	for seen := 0; seen < maxSearchBytes; {
		got, err := l.fetch(ctx, at, pos.Partition, from, 0)
		if errors.Is(err, kerr.OffsetOutOfRange) { // older records were deleted there
			start, err := l.offset(ctx, at, pos.Partition, -2)
			if err != nil || start <= from || truncated {
				return -1, errors.Join(err, errCannotSearch)
			}
			from, truncated = start, true
			continue
		}
		if err != nil {
			return -1, err
		}
		at, next := pos.findIn(got.RecordBatches)
		if at >= 0 {
			return at, nil
		}
		if int64(next) <= from && truncated { // the batch may be among the deleted records
			break
		}
		if int64(next) <= from {
			return -1, nil
		}
		from = int64(next)
		seen += len(got.RecordBatches)
	}
	return -1, errCannotSearch
}

// fetch reads a partition from an offset on. The cluster may wait until there is something.
func (l *link) fetch(
	ctx context.Context, at remoteTopic, partition int32, from int64, wait time.Duration,
) (none kmsg.FetchResponseTopicPartition, err error) {
	req := kmsg.NewPtrFetchRequest()
	req.MaxBytes, req.MinBytes, req.MaxWaitMillis = 1<<20, 1, int32(wait.Milliseconds())
	req.IsolationLevel = 1 // only what is committed
	p := kmsg.NewFetchRequestTopicPartition()
	p.Partition, p.FetchOffset, p.PartitionMaxBytes = partition, from, 1<<20
	req.Topics = []kmsg.FetchRequestTopic{{Topic: at.topic, TopicID: at.id, Partitions: []kmsg.FetchRequestTopicPartition{p}}}
	resp, err := ask[*kmsg.FetchResponse](ctx, l, at.leaders[partition], req)
	if err != nil {
		l.invalidate(at.topic)
		return none, err
	}
	if req.Version < fetchByID && at.id != [16]byte{} {
		l.invalidate(at.topic) // only new metadata shows which topic has answered
	}
	if len(resp.Topics) != 1 || len(resp.Topics[0].Partitions) != 1 {
		return none, errors.New("the upstream cluster did not answer for one partition")
	}
	got := resp.Topics[0].Partitions[0]
	switch err := kerr.ErrorForCode(got.ErrorCode); {
	case errors.Is(err, kerr.OffsetOutOfRange):
		return none, err
	case errors.Is(err, kerr.TopicAuthorizationFailed):
		return none, errCannotSearch
	}
	if err := topicError(at.topic, got.ErrorCode); err != nil {
		l.invalidate(at.topic)
		return none, err
	}
	return got, nil
}
