package kafka

import (
	"cmp"
	"context"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"edged/internal/progress"
	"edged/record"
)

// The requests of transactions are relayed like those of groups; see proxy_groups.go.

// findNode finds the coordinator of a group or of a transactional id.
type findNode func(ctx context.Context, key string) (record.NodeID, error)

// followTransaction is followCoordinator for a transactional id.
func (q *call) followTransaction(id string, frame []byte) kmsg.Response {
	return q.followCoordinator(q.conn.transactions().FindCoordinator, id, frame)
}

// relayEndTxn makes one attempt. Only the client repeats an end: a later copy from here could end its next transaction.
func (q *call) relayEndTxn(req *kmsg.EndTxnRequest, frame []byte) kmsg.Response {
	resp := q.relayOnce(q.conn.transactions().FindCoordinator, req.TransactionalID, frame).(*kmsg.EndTxnResponse)
	if namesAnotherCoordinator(resp.ErrorCode) {
		resp.ErrorCode = kerr.CoordinatorLoadInProgress.Code // the client retries here
	}
	return resp
}

// relayOnce has the coordinator of a key answer the request. Where no other node gets it, this one answers. If the relay
// closes instead of an answer, the client's connection is refused: that is how the coordinator fences an old one.
func (q *call) relayOnce(find findNode, key string, frame []byte) kmsg.Response {
	ctx, cancel := q.context(0)
	defer cancel()
	node, err := find(ctx, key)
	if err != nil || q.conn.txn.refused.Load() || node == q.conn.self() || q.conn.tellAge(ctx, node) != nil {
		return q.api.serve(q)
	}
	if answer, err := q.conn.forward(q.conn.ctx, node, frame, q.reserveAnswer); err == nil {
		if resp, err := readAnswer(q.req, answer); err == nil {
			return resp
		}
	}
	q.conn.refuseTransactions()
	return q.api.serve(q)
}

// followCoordinator repeats relayOnce while the coordinator moves.
func (q *call) followCoordinator(find findNode, key string, frame []byte) kmsg.Response {
	for began := time.Now(); ; {
		resp := q.relayOnce(find, key, frame)
		moves := namesAnotherCoordinator(firstCode(resp)) && !q.conn.txn.refused.Load()
		if !moves || time.Since(began) > leaderRetryTimeout || !progress.Sleep(q.conn.ctx, leaderRetryPause) {
			return resp
		}
	}
}

func namesAnotherCoordinator(code int16) bool {
	return code == kerr.NotCoordinator.Code || code == kerr.CoordinatorNotAvailable.Code
}

// firstCode returns the first error code of a response that relayOnce returns.
func firstCode(resp kmsg.Response) int16 {
	switch r := resp.(type) {
	case *kmsg.InitProducerIDResponse:
		return r.ErrorCode
	case *kmsg.EndTxnResponse:
		return r.ErrorCode
	case *kmsg.AddOffsetsToTxnResponse:
		return r.ErrorCode
	case *kmsg.AddPartitionsToTxnResponse:
		if len(r.Topics) > 0 && len(r.Topics[0].Partitions) > 0 {
			return r.Topics[0].Partitions[0].ErrorCode
		}
	case *kmsg.TxnOffsetCommitResponse:
		if len(r.Topics) > 0 && len(r.Topics[0].Partitions) > 0 {
			return r.Topics[0].Partitions[0].ErrorCode
		}
	}
	return 0
}

// describeEverywhere asks the coordinator of each id.
func (q *call) describeEverywhere(req *kmsg.DescribeTransactionsRequest) kmsg.Response {
	resp := req.ResponseKind().(*kmsg.DescribeTransactionsResponse)
	ctx, cancel := q.context(0)
	defer cancel()
	for _, id := range distinct(req.TransactionalIDs) {
		part := &kmsg.DescribeTransactionsRequest{Version: req.Version, TransactionalIDs: []string{id}}
		var one kmsg.Response
		if node, err := q.conn.transactions().FindCoordinator(ctx, id); err == nil && node != q.conn.self() {
			one, _ = q.conn.ask(ctx, node, part)
		}
		if one == nil {
			one = q.describeTransactions(part)
		}
		resp.TransactionStates = append(resp.TransactionStates, one.(*kmsg.DescribeTransactionsResponse).TransactionStates...)
	}
	return resp
}

// listEverywhere lists the ids of this node and of those that the client does not know.
func (q *call) listEverywhere(req *kmsg.ListTransactionsRequest) kmsg.Response {
	resp := q.listTransactions(req).(*kmsg.ListTransactionsResponse)
	ctx, cancel := q.context(0)
	defer cancel()
	for _, node := range q.unlistedNodes() {
		one, err := q.conn.ask(ctx, node, req)
		if err != nil {
			resp.ErrorCode = q.code(record.ErrCoordinatorLoading)
			continue
		}
		more := one.(*kmsg.ListTransactionsResponse)
		resp.ErrorCode = cmp.Or(resp.ErrorCode, more.ErrorCode)
		resp.TransactionStates = append(resp.TransactionStates, more.TransactionStates...)
	}
	return resp
}

// atLeader runs a request for a partition here. For a proxied client it then follows the leader.
func (q *call) atLeader(ctx context.Context, tp record.TopicPartition, here func() error, there func(record.NodeID) error) error {
	if !q.conn.proxying {
		return here()
	}
	return proxy{q.conn.s.cfg.Broker, q.conn}.follow(ctx, tp.Topic, tp.Partition, here, there)
}
