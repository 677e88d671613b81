package kafka

import (
	"errors"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"

	"edged/record"
)

// expected lists the error codes that a response may carry. Clients do not handle any other code there: a Java consumer
// throws, and a Java producer crashes in its I/O thread.
type expected struct {
	// retriable makes every client retry, on this node or another one. It replaces a temporary error that is not in
	// allowed, for example when the node is starting, stopping, busy or full, or when another leader was elected.
	retriable *kerr.Error
	allowed   []*kerr.Error
}

// responseCodes maps each request to the error codes of its response. Apache Kafka sends these codes too, and the
// clients for Java, C, Go, JavaScript and Python handle them. A part of a response that carries other codes has its own
// row.
var responseCodes = map[string]expected{
	// After an unforeseen error the batch may be stored or not, as after a timeout.
	"Produce": {kerr.RequestTimedOut, []*kerr.Error{
		kerr.TopicAuthorizationFailed,
		kerr.UnknownTopicOrPartition, kerr.NotLeaderForPartition, kerr.NotEnoughReplicas, kerr.KafkaStorageError,
		kerr.CorruptMessage, kerr.InvalidRecord, kerr.MessageTooLarge, kerr.InvalidTimestamp, kerr.UnsupportedCompressionType,
		kerr.InvalidTopicException, kerr.InvalidRequiredAcks, kerr.UnsupportedVersion, kerr.TransactionalIDAuthorizationFailed,
		kerr.DuplicateSequenceNumber, kerr.OutOfOrderSequenceNumber, kerr.UnknownProducerID, kerr.InvalidProducerEpoch,
		kerr.InvalidTxnState, kerr.TransactionAbortable,
	}},
	"Fetch": {kerr.NotLeaderForPartition, []*kerr.Error{
		kerr.OffsetOutOfRange, kerr.UnknownTopicOrPartition, kerr.UnknownTopicID, kerr.TopicAuthorizationFailed,
		kerr.FencedLeaderEpoch, kerr.UnknownLeaderEpoch,
	}},
	"Fetch invalid": {kerr.InvalidRequest, nil},
	"Fetch session": {kerr.FetchSessionIDNotFound, []*kerr.Error{kerr.InvalidFetchSessionEpoch}},
	// Old clients get converted records, and some records cannot be converted.
	"Fetch messages": {kerr.NotLeaderForPartition, []*kerr.Error{
		kerr.OffsetOutOfRange, kerr.UnknownTopicOrPartition, kerr.TopicAuthorizationFailed,
		kerr.UnsupportedCompressionType, kerr.MessageTooLarge, kerr.CorruptMessage,
	}},
	"ListOffsets": {kerr.NotLeaderForPartition, []*kerr.Error{
		kerr.UnknownTopicOrPartition, kerr.TopicAuthorizationFailed, kerr.FencedLeaderEpoch, kerr.UnknownLeaderEpoch,
		kerr.OffsetNotAvailable, kerr.LeaderNotAvailable, kerr.UnsupportedVersion, kerr.InvalidRequest,
	}},
	"Metadata": {kerr.LeaderNotAvailable, []*kerr.Error{
		kerr.TopicAuthorizationFailed, // for the cluster's own topics; others that the client may not see are unknown
		kerr.UnknownTopicOrPartition, kerr.UnknownTopicID, kerr.InvalidTopicException, kerr.InvalidReplicationFactor,
	}},
	"OffsetForLeaderEpoch": {kerr.NotLeaderForPartition, []*kerr.Error{
		kerr.UnknownTopicOrPartition, kerr.TopicAuthorizationFailed, kerr.FencedLeaderEpoch, kerr.UnknownLeaderEpoch,
	}},
	"DeleteRecords": {kerr.NotLeaderForPartition, []*kerr.Error{
		kerr.TopicAuthorizationFailed,
		kerr.OffsetOutOfRange, kerr.UnknownTopicOrPartition, kerr.InvalidTopicException, kerr.PolicyViolation, kerr.RequestTimedOut,
	}},
	// The Java producer crashes on a code that names a coordinator, because an idempotent producer has none.
	"InitProducerID": {kerr.CoordinatorLoadInProgress, []*kerr.Error{kerr.ClusterAuthorizationFailed, kerr.InvalidRequest}},

	"FindCoordinator": {kerr.CoordinatorNotAvailable, []*kerr.Error{
		kerr.GroupAuthorizationFailed,
		kerr.InvalidGroupID, kerr.InvalidRequest, kerr.TransactionalIDAuthorizationFailed, kerr.UnsupportedVersion,
	}},
	// After NOT_COORDINATOR every member finds the coordinator again and continues. COORDINATOR_LOAD_IN_PROGRESS is
	// sent outside of a rebalance only: during one, Java consumers, kafkajs and aiokafka stop.
	"JoinGroup": {kerr.NotCoordinator, []*kerr.Error{
		kerr.GroupAuthorizationFailed,
		kerr.InvalidGroupID, kerr.InvalidSessionTimeout, kerr.InconsistentGroupProtocol, kerr.GroupMaxSizeReached, kerr.InvalidRequest,
		kerr.MemberIDRequired, kerr.UnknownMemberID, kerr.FencedInstanceID, kerr.RebalanceInProgress,
	}},
	"SyncGroup": {kerr.NotCoordinator, []*kerr.Error{
		kerr.GroupAuthorizationFailed,
		kerr.InvalidGroupID, kerr.InconsistentGroupProtocol, kerr.UnknownMemberID, kerr.FencedInstanceID,
		kerr.IllegalGeneration, kerr.RebalanceInProgress, kerr.UnknownServerError,
	}},
	"Heartbeat": {kerr.NotCoordinator, []*kerr.Error{
		kerr.GroupAuthorizationFailed,
		kerr.InvalidGroupID, kerr.UnknownMemberID, kerr.FencedInstanceID, kerr.IllegalGeneration, kerr.RebalanceInProgress,
	}},
	"LeaveGroup":        {kerr.NotCoordinator, []*kerr.Error{kerr.GroupAuthorizationFailed, kerr.InvalidGroupID, kerr.UnknownMemberID, kerr.FencedInstanceID}},
	"LeaveGroup member": {kerr.UnknownMemberID, []*kerr.Error{kerr.FencedInstanceID}},
	"OffsetCommit": {kerr.NotCoordinator, []*kerr.Error{
		kerr.GroupAuthorizationFailed, kerr.TopicAuthorizationFailed,
		kerr.CoordinatorLoadInProgress, kerr.UnknownTopicOrPartition, kerr.InvalidGroupID, kerr.UnknownMemberID, kerr.FencedInstanceID,
		kerr.IllegalGeneration, kerr.RebalanceInProgress, kerr.OffsetMetadataTooLarge, kerr.StaleMemberEpoch, kerr.UnsupportedVersion,
	}},
	// Any temporary error but these three ends Java's consumer.
	"ConsumerGroupHeartbeat": {kerr.NotCoordinator, []*kerr.Error{
		kerr.CoordinatorLoadInProgress, kerr.CoordinatorNotAvailable, kerr.GroupAuthorizationFailed, kerr.TopicAuthorizationFailed,
		kerr.InvalidRequest, kerr.InvalidGroupID, kerr.GroupIDNotFound, kerr.GroupMaxSizeReached, kerr.UnsupportedVersion,
		kerr.UnknownMemberID, kerr.FencedMemberEpoch, kerr.UnreleasedInstanceID, kerr.FencedInstanceID,
		kerr.UnsupportedAssignor, kerr.InvalidRegularExpression,
	}},
	"ConsumerGroupDescribe": {kerr.NotCoordinator, []*kerr.Error{
		kerr.GroupAuthorizationFailed, kerr.TopicAuthorizationFailed, kerr.InvalidGroupID, kerr.GroupIDNotFound,
	}},
	"OffsetFetch": {kerr.NotCoordinator, []*kerr.Error{
		kerr.GroupAuthorizationFailed, kerr.CoordinatorLoadInProgress, kerr.InvalidGroupID, kerr.UnknownMemberID, kerr.StaleMemberEpoch,
	}},
	"OffsetDelete":           {kerr.NotCoordinator, []*kerr.Error{kerr.GroupAuthorizationFailed, kerr.InvalidGroupID, kerr.GroupIDNotFound, kerr.NonEmptyGroup}},
	"OffsetDelete partition": {kerr.UnknownTopicOrPartition, []*kerr.Error{kerr.TopicAuthorizationFailed, kerr.GroupSubscribedToTopic}},
	"DescribeGroups":         {kerr.NotCoordinator, []*kerr.Error{kerr.GroupAuthorizationFailed, kerr.InvalidGroupID}},
	"DeleteGroups":           {kerr.NotCoordinator, []*kerr.Error{kerr.GroupAuthorizationFailed, kerr.InvalidGroupID, kerr.GroupIDNotFound, kerr.NonEmptyGroup}},
	"ListGroups":             {kerr.CoordinatorNotAvailable, nil},

	// Every node accepts these requests. Clients retry after NOT_CONTROLLER. After REQUEST_TIMED_OUT the change may have
	// been made or not, and the user gets the error.
	"CreateTopics": {kerr.NotController, []*kerr.Error{
		kerr.TopicAuthorizationFailed,
		kerr.RequestTimedOut, kerr.TopicAlreadyExists, kerr.InvalidTopicException, kerr.InvalidPartitions, kerr.InvalidReplicationFactor,
		kerr.InvalidReplicaAssignment, kerr.InvalidConfig, kerr.InvalidRequest,
	}},
	"DeleteTopics": {kerr.NotController, []*kerr.Error{
		kerr.TopicAuthorizationFailed,
		kerr.RequestTimedOut, kerr.UnknownTopicOrPartition, kerr.UnknownTopicID, kerr.InvalidTopicException, kerr.InvalidRequest,
	}},
	"CreatePartitions": {kerr.NotController, []*kerr.Error{
		kerr.TopicAuthorizationFailed,
		kerr.RequestTimedOut, kerr.UnknownTopicOrPartition, kerr.InvalidTopicException, kerr.InvalidPartitions,
		kerr.InvalidReplicationFactor, kerr.InvalidReplicaAssignment, kerr.InvalidRequest,
	}},
	"AlterConfigs":            alteredSettings,
	"IncrementalAlterConfigs": alteredSettings,
	"ElectLeaders": {kerr.NotController, []*kerr.Error{
		kerr.ClusterAuthorizationFailed,
		kerr.RequestTimedOut, kerr.UnknownTopicOrPartition, kerr.InvalidTopicException, kerr.InvalidRequest,
		kerr.ElectionNotNeeded, kerr.PreferredLeaderNotAvailable, kerr.EligibleLeadersNotAvailable,
	}},
	"AlterPartitionAssignments": {kerr.NotController, []*kerr.Error{
		kerr.ClusterAuthorizationFailed, kerr.RequestTimedOut, kerr.UnsupportedVersion, kerr.PolicyViolation, kerr.InvalidRequest,
		kerr.UnknownTopicOrPartition, kerr.InvalidReplicaAssignment, kerr.InvalidReplicationFactor,
	}},
	"AlterPartitionAssignments partition": {kerr.UnknownTopicOrPartition, []*kerr.Error{
		kerr.InvalidReplicaAssignment, kerr.InvalidReplicationFactor, kerr.NoReassignmentInProgress, kerr.InvalidTopicException,
	}},
	"DescribeConfigs": {kerr.RequestTimedOut, []*kerr.Error{kerr.TopicAuthorizationFailed, kerr.UnknownTopicOrPartition, kerr.InvalidTopicException, kerr.InvalidRequest}},
	"DescribeLogDirs": {kerr.KafkaStorageError, []*kerr.Error{kerr.ClusterAuthorizationFailed}},
	"DescribeQuorum":  {kerr.NotLeaderForPartition, []*kerr.Error{kerr.ClusterAuthorizationFailed, kerr.UnknownTopicOrPartition}},
	"DescribeTopicPartitions": {kerr.LeaderNotAvailable, []*kerr.Error{
		kerr.TopicAuthorizationFailed, kerr.UnknownTopicOrPartition, kerr.InvalidTopicException, kerr.InvalidRequest,
	}},
	"ListConfigResources": {kerr.RequestTimedOut, []*kerr.Error{kerr.ClusterAuthorizationFailed, kerr.UnsupportedVersion}},

	"DescribeClientQuotas":         changedUsers,
	"AlterClientQuotas":            changedUsers,
	"DescribeACLs":                 changedUsers,
	"CreateACLs":                   changedUsers,
	"DeleteACLs":                   changedUsers,
	"DescribeUserSCRAMCredentials": changedUsers,
	"AlterUserSCRAMCredentials":    changedUsers,

	// These requests cannot fail temporarily.
	"ListPartitionReassignments": {kerr.RequestTimedOut, nil},
	"DescribeCluster":            {kerr.RequestTimedOut, []*kerr.Error{kerr.MismatchedEndpointType, kerr.UnsupportedEndpointType}},
	"ApiVersions":                {kerr.UnsupportedVersion, []*kerr.Error{kerr.InvalidRequest}},
	"SASLHandshake":              {kerr.IllegalSaslState, []*kerr.Error{kerr.UnsupportedSaslMechanism, kerr.UnsupportedVersion}},
	"SASLAuthenticate":           {kerr.IllegalSaslState, []*kerr.Error{kerr.SaslAuthenticationFailed}},
}

var changedUsers = expected{kerr.NotController, []*kerr.Error{
	kerr.ClusterAuthorizationFailed, kerr.RequestTimedOut, kerr.InvalidRequest, kerr.ResourceNotFound, kerr.UnacceptableCredential, kerr.PolicyViolation,
}}

var alteredSettings = expected{kerr.NotController, []*kerr.Error{
	kerr.TopicAuthorizationFailed, kerr.ClusterAuthorizationFailed,
	kerr.RequestTimedOut, kerr.UnknownTopicOrPartition, kerr.InvalidTopicException, kerr.InvalidConfig, kerr.PolicyViolation, kerr.InvalidRequest,
}}

// pick returns the error code to send for err. It reports false if err is neither expected nor temporary. That is a
// fault in this package, and the client gets the retriable code.
func (x *expected) pick(err error) (*kerr.Error, bool) {
	words := kafkaErrorsFor(err)
	for _, w := range words {
		if w == x.retriable || slices.Contains(x.allowed, w) {
			return w, true
		}
	}
	if len(words) > 0 && words[0].Retriable {
		return x.retriable, true
	}
	return x.retriable, record.Retriable(err) && !errors.Is(err, record.ErrInternal)
}
