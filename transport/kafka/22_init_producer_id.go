package kafka

import (
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"edged/record"
)

// InitProducerId, key 22, versions 0 to 5.
//
// Without a transactional id every call returns a new producer id, whatever id the client sends: producers raise their
// epoch by themselves. With one, its coordinator answers.
//
//	v2: flexible
//	v3: the client's current producer id
//	v4: PRODUCER_FENCED
func init() { register(0, 5, (*call).initProducerID, relayedBy((*call).relayInitProducerID)) }

func (q *call) relayInitProducerID(req *kmsg.InitProducerIDRequest, frame []byte) kmsg.Response {
	if id := deref(req.TransactionalID); id != "" {
		return q.followTransaction(id, frame)
	}
	return q.initProducerID(req)
}

func (q *call) initProducerID(req *kmsg.InitProducerIDRequest) kmsg.Response {
	resp := req.ResponseKind().(*kmsg.InitProducerIDResponse)
	resp.ProducerID, resp.ProducerEpoch = record.NoProducerID, record.NoProducerEpoch
	ctx, cancel := q.fenced(&req.UnknownTags)
	defer cancel()
	var p TransactionalProducer
	var err error
	switch {
	case req.TransactionalID != nil && *req.TransactionalID == "", q.version >= 3 && (req.ProducerID < 0) != (req.ProducerEpoch < 0):
		resp.ErrorCode = q.code(kerr.InvalidRequest)
	case req.TransactionalID != nil:
		p = TransactionalProducer{*req.TransactionalID, record.NoProducerID, record.NoProducerEpoch}
		if q.version >= 3 && req.ProducerID >= 0 {
			p.Producer, p.Epoch = req.ProducerID, req.ProducerEpoch
		}
		p, err = q.conn.transactions().InitProducer(ctx, p, time.Duration(req.TransactionTimeoutMillis)*time.Millisecond)
		resp.ErrorCode = q.codeIn("transactional", q.fencedSince(4, q.conn.closeIfOld(err)))
	default:
		p.Producer, err = q.conn.broker.ProducerID(ctx)
		resp.ErrorCode = q.code(err)
	}
	if resp.ErrorCode == 0 {
		resp.ProducerID, resp.ProducerEpoch = p.Producer, p.Epoch
	}
	return resp
}
