package kafka

import (
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"

	"edged/record"
)

// ofTransaction returns the error codes of a request to a transaction's coordinator. The Java producer stops at any code
// that its handler does not name, so every temporary error becomes one about the coordinator.
func ofTransaction(more ...*kerr.Error) expected {
	return expected{kerr.CoordinatorNotAvailable, slices.Concat(more, []*kerr.Error{
		kerr.NotCoordinator, kerr.CoordinatorLoadInProgress, kerr.ConcurrentTransactions, kerr.TransactionalIDAuthorizationFailed,
		kerr.ProducerFenced, kerr.InvalidProducerEpoch, kerr.InvalidProducerIDMapping, kerr.InvalidTxnState, kerr.InvalidRequest,
	})}
}

func init() {
	maps.Copy(responseCodes, map[string]expected{
		"InitProducerID transactional": ofTransaction(kerr.InvalidTransactionTimeout, kerr.UnsupportedVersion),
		"AddPartitionsToTxn": ofTransaction(kerr.TopicAuthorizationFailed, kerr.UnknownTopicOrPartition, kerr.OperationNotAttempted,
			kerr.PolicyViolation),
		"AddOffsetsToTxn": ofTransaction(kerr.GroupAuthorizationFailed, kerr.InvalidGroupID),
		"EndTxn":          ofTransaction(),
		// Java stops at REBALANCE_IN_PROGRESS here, and older releases also at CONCURRENT_TRANSACTIONS.
		"TxnOffsetCommit": {kerr.CoordinatorNotAvailable, []*kerr.Error{
			kerr.NotCoordinator, kerr.CoordinatorLoadInProgress, kerr.TransactionalIDAuthorizationFailed, kerr.GroupAuthorizationFailed,
			kerr.TopicAuthorizationFailed, kerr.UnknownTopicOrPartition, kerr.InvalidGroupID, kerr.UnknownMemberID, kerr.FencedInstanceID,
			kerr.IllegalGeneration, kerr.OffsetMetadataTooLarge, kerr.InvalidProducerEpoch, kerr.InvalidProducerIDMapping,
			kerr.InvalidTxnState, kerr.TransactionAbortable, kerr.InvalidRequest, kerr.InvalidCommitOffsetSize,
		}},
		// What else the coordinator may say when a batch adds its partition.
		"Produce transactional": {kerr.RequestTimedOut, slices.Concat(responseCodes["Produce"].allowed, []*kerr.Error{
			kerr.InvalidProducerIDMapping, kerr.PolicyViolation, kerr.InvalidRequest,
		})},
		"OffsetFetch partition": {kerr.UnstableOffsetCommit, nil},
		"WriteTxnMarkers": {kerr.NotLeaderForPartition, []*kerr.Error{
			kerr.ClusterAuthorizationFailed, kerr.TopicAuthorizationFailed, kerr.UnknownTopicOrPartition, kerr.InvalidProducerEpoch,
			kerr.InvalidTxnState, kerr.InvalidRequest, kerr.PolicyViolation,
		}},
		"DescribeProducers": {kerr.NotLeaderForPartition, []*kerr.Error{
			kerr.TopicAuthorizationFailed, kerr.UnknownTopicOrPartition, kerr.InvalidTopicException,
		}},
		"DescribeTransactions": {kerr.NotCoordinator, []*kerr.Error{
			kerr.CoordinatorLoadInProgress, kerr.TransactionalIDAuthorizationFailed, kerr.TransactionalIDNotFound, kerr.InvalidRequest,
		}},
		// Java's admin client does not retry after COORDINATOR_NOT_AVAILABLE here.
		"ListTransactions": {kerr.CoordinatorLoadInProgress, nil},
	})
}

// fencedSince returns err, with PRODUCER_FENCED for a fenced producer if the request has at least that version. Older
// versions know only INVALID_PRODUCER_EPOCH.
func (q *call) fencedSince(version int16, err error) error {
	if q.version >= version && errors.Is(err, record.ErrFencedProducer) {
		return kerr.ProducerFenced
	}
	return err
}

// abortableSince returns err, with TRANSACTION_ABORTABLE for a write that is not part of an open transaction if the request has at
// least that version. The producer then aborts and continues; Java stops at INVALID_TXN_STATE for offsets.
func (q *call) abortableSince(version int16, err error) error {
	if q.version >= version && errors.Is(err, record.ErrTransactionState) {
		return fmt.Errorf("%w: %s", kerr.TransactionAbortable, err.Error())
	}
	return err
}
