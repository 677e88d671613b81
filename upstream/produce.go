package upstream

import (
	"context"
	"errors"
	"time"

	"edged/record"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

var (
	errUnknownProducer = errors.New("the upstream cluster does not know the producer any more")
	errTooLarge        = errors.New("the batch is too large upstream")
)

// invalidError means that the receiver refuses what a batch holds, or how it is encoded.
type invalidError struct{ error }

func (e invalidError) Unwrap() error { return e.error }

// produce sends a batch and returns its offset upstream, -1 if the cluster knows only that it has it.
func (l *link) produce(
	ctx context.Context, remote remoteTopic, partition int32, batch record.Batch, timeout time.Duration,
) (int64, error) {
	timeout += 2 * l.limiter.takes(len(batch)) // the batch may share the rate with another one
	req := kmsg.NewPtrProduceRequest()
	req.Acks, req.TimeoutMillis = -1, int32(timeout.Milliseconds())
	p := kmsg.NewProduceRequestTopicPartition()
	p.Partition, p.Records = partition, batch
	req.Topics = []kmsg.ProduceRequestTopic{{Topic: remote.topic, TopicID: remote.id, Partitions: []kmsg.ProduceRequestTopicPartition{p}}}
	resp, err := l.request(ctx, remote.leaders[partition], req, timeout)
	if err != nil {
		l.invalidate(remote.topic)
		return -1, l.classifyError(err)
	}
	topics := resp.(*kmsg.ProduceResponse).Topics
	if len(topics) != 1 || len(topics[0].Partitions) != 1 {
		return -1, errors.New("the upstream cluster did not answer for one partition")
	}
	got := topics[0].Partitions[0]
	switch err := kerr.ErrorForCode(got.ErrorCode); {
	case err == nil:
		return got.BaseOffset, nil
	case errors.Is(err, kerr.DuplicateSequenceNumber):
		return -1, nil
	case errors.Is(err, kerr.OutOfOrderSequenceNumber), errors.Is(err, kerr.UnknownProducerID),
		errors.Is(err, kerr.InvalidProducerEpoch), errors.Is(err, kerr.InvalidProducerIDMapping):
		return -1, errUnknownProducer
	case errors.Is(err, kerr.MessageTooLarge), errors.Is(err, kerr.RecordListTooLarge):
		return -1, errTooLarge
	case errors.Is(err, kerr.CorruptMessage), errors.Is(err, kerr.InvalidRecord), errors.Is(err, kerr.UnsupportedCompressionType):
		return -1, invalidError{topicError(remote.topic, got.ErrorCode)}
	}
	l.invalidate(remote.topic)
	return -1, topicError(remote.topic, got.ErrorCode)
}
