package kafka

import (
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// DescribeTransactions, key 65, version 0, and ListTransactions, key 66, versions 0 to 1.
//
// A node lists the ids that it coordinates.
//
//	v1: only transactions that are open for longer than a duration
func init() {
	register(0, 0, (*call).describeTransactions, requiresTransactions,
		relayedBy(func(q *call, req *kmsg.DescribeTransactionsRequest, _ []byte) kmsg.Response {
			return q.describeEverywhere(req)
		}))
	register(0, 1, (*call).listTransactions, requiresTransactions,
		relayedBy(func(q *call, req *kmsg.ListTransactionsRequest, _ []byte) kmsg.Response {
			return q.listEverywhere(req)
		}))
}

// transactionStates are the states that Kafka knows. No id here is ever in one of the last two.
var transactionStates = []string{
	"Empty", "Ongoing", "PrepareCommit", "PrepareAbort", "CompleteCommit", "CompleteAbort", "Dead", "PrepareEpochFence",
}

// Running reports whether a transaction is open or ending.
func (d TransactionDescription) Running() bool {
	return d.State == "Ongoing" || d.State == "PrepareCommit" || d.State == "PrepareAbort"
}

func (q *call) describeTransactions(req *kmsg.DescribeTransactionsRequest) kmsg.Response {
	resp := req.ResponseKind().(*kmsg.DescribeTransactionsResponse)
	ctx, cancel := q.context(0)
	defer cancel()
	for _, id := range distinct(req.TransactionalIDs) {
		d, err := q.conn.transactions().Describe(ctx, id)
		out := kmsg.DescribeTransactionsResponseTransactionState{
			ErrorCode: q.code(err), TransactionalID: id, State: d.State, TimeoutMillis: int32(d.Timeout.Milliseconds()),
			StartTimestamp: d.Started, ProducerID: d.Producer, ProducerEpoch: d.Epoch,
		}
		index := map[string]int{}
		for _, p := range d.Partitions {
			at, ok := index[p.Topic]
			if !ok {
				at, index[p.Topic] = len(out.Topics), len(out.Topics)
				out.Topics = append(out.Topics, kmsg.DescribeTransactionsResponseTransactionStateTopic{Topic: p.Topic})
			}
			out.Topics[at].Partitions = append(out.Topics[at].Partitions, p.Partition)
		}
		resp.TransactionStates = append(resp.TransactionStates, out)
	}
	return resp
}

func (q *call) listTransactions(req *kmsg.ListTransactionsRequest) kmsg.Response {
	resp := req.ResponseKind().(*kmsg.ListTransactionsResponse)
	ctx, cancel := q.context(0)
	defer cancel()
	states, producers := distinct(req.StateFilters), slices.Sorted(slices.Values(req.ProducerIDFilters))
	for _, state := range states {
		if !slices.Contains(transactionStates, state) {
			resp.UnknownStateFilters = append(resp.UnknownStateFilters, state)
		}
	}
	all, err := q.conn.transactions().List(ctx)
	resp.ErrorCode = q.code(err)
	for _, d := range all {
		_, named := slices.BinarySearch(producers, d.Producer)
		short := q.version >= 1 && req.DurationFilterMillis >= 0 &&
			(!d.Running() || int64(d.Age/time.Millisecond) < req.DurationFilterMillis)
		if (named || len(producers) == 0) && (len(states) == 0 || slices.Contains(states, d.State)) && !short {
			resp.TransactionStates = append(resp.TransactionStates, kmsg.ListTransactionsResponseTransactionState{
				TransactionalID: d.ID, ProducerID: d.Producer, TransactionState: d.State,
			})
		}
	}
	return resp
}
