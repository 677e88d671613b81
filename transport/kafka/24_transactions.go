package kafka

import (
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"edged/record"
)

// AddPartitionsToTxn, key 24, versions 0 to 3; AddOffsetsToTxn, key 25, versions 0 to 4; EndTxn, key 26, versions 0 to 5.
//
// Later versions of key 24 are for Kafka's brokers.
//
//	v2: PRODUCER_FENCED
//	v3: flexible
//	v5: the answer has the epoch of the next transaction
func init() {
	register(0, 3, (*call).addPartitionsToTxn, requiresTransactions,
		relayedBy(func(q *call, req *kmsg.AddPartitionsToTxnRequest, frame []byte) kmsg.Response {
			return q.followTransaction(req.TransactionalID, frame)
		}))
	register(0, 4, (*call).addOffsetsToTxn, requiresTransactions,
		relayedBy(func(q *call, req *kmsg.AddOffsetsToTxnRequest, frame []byte) kmsg.Response {
			return q.followTransaction(req.TransactionalID, frame)
		}))
	register(0, 5, (*call).endTxn, requiresTransactions, relayedBy((*call).relayEndTxn))
}

// fencedInTransaction is the version of these requests that came with PRODUCER_FENCED.
const fencedInTransaction = 2

func (q *call) addPartitionsToTxn(req *kmsg.AddPartitionsToTxnRequest) kmsg.Response {
	resp := req.ResponseKind().(*kmsg.AddPartitionsToTxnResponse)
	ctx, cancel := q.fenced(&req.UnknownTags)
	defer cancel()
	var all []record.TopicPartition
	for _, t := range req.Topics {
		for _, p := range t.Partitions {
			all = append(all, record.TopicPartition{Topic: t.Topic, Partition: p})
		}
	}
	producer := TransactionalProducer{req.TransactionalID, req.ProducerID, req.ProducerEpoch}
	errs, err := q.conn.transactions().AddPartitions(ctx, producer, all)
	errs = errorOfEach(len(all), errs, q.conn.closeIfOld(err))
	for _, t := range req.Topics {
		out := kmsg.AddPartitionsToTxnResponseTopic{Topic: t.Topic}
		for _, p := range t.Partitions {
			code := q.code(q.fencedSince(fencedInTransaction, errs[0]))
			out.Partitions = append(out.Partitions, kmsg.AddPartitionsToTxnResponseTopicPartition{Partition: p, ErrorCode: code})
			errs = errs[1:]
		}
		resp.Topics = append(resp.Topics, out)
	}
	return resp
}

// errorOfEach returns an error or nil for each of n parts of a request: its own, or that of the whole request.
func errorOfEach(n int, each []error, whole error) []error {
	if whole == nil && len(each) != n {
		whole = fmt.Errorf("%w: %d answers for %d partitions", kerr.UnknownServerError, len(each), n)
	}
	if whole != nil {
		return slices.Repeat([]error{whole}, n)
	}
	return each
}

func (q *call) addOffsetsToTxn(req *kmsg.AddOffsetsToTxnRequest) kmsg.Response {
	resp := req.ResponseKind().(*kmsg.AddOffsetsToTxnResponse)
	ctx, cancel := q.fenced(&req.UnknownTags)
	defer cancel()
	err := q.conn.transactions().AddOffsets(ctx, TransactionalProducer{req.TransactionalID, req.ProducerID, req.ProducerEpoch}, req.Group)
	resp.ErrorCode = q.code(q.fencedSince(fencedInTransaction, q.conn.closeIfOld(err)))
	return resp
}

func (q *call) endTxn(req *kmsg.EndTxnRequest) kmsg.Response {
	resp := req.ResponseKind().(*kmsg.EndTxnResponse)
	ctx, cancel := q.fenced(&req.UnknownTags)
	defer cancel()
	producer := TransactionalProducer{req.TransactionalID, req.ProducerID, req.ProducerEpoch}
	next, err := q.conn.transactions().End(ctx, producer, req.Commit, q.version >= renewsInEndTxn)
	if resp.ErrorCode = q.code(q.fencedSince(fencedInTransaction, q.conn.closeIfOld(err))); err == nil {
		resp.ProducerID, resp.ProducerEpoch = next.Producer, next.Epoch
	}
	return resp
}
