//go:build linux

package promises

import (
	"edged/record"
	"edged/transport/wire"
)

// The third release added these messages and errors. This file is not copied into the trees of earlier releases.
func init() {
	nativeMessages = append(nativeMessages,
		&wire.BridgesRequest{}, &wire.BridgesResponse{}, &wire.Bridge{}, &wire.ChangeBridgeRequest{}, &wire.Port{},
		&wire.Empty{}, &wire.KeysRequest{}, &wire.KeysResponse{}, &wire.LastValue{}, &wire.Move{}, &wire.MovesRequest{},
		&wire.MovesResponse{}, &wire.MovePartitionsRequest{}, &wire.RebalanceRequest{}, &wire.DrainNodeRequest{},
		&wire.DeleteMQTTSessionsRequest{}, &wire.DeleteMQTTRetainedRequest{}, &wire.RetainedMessage{}, &wire.MQTTDeleted{},
		&wire.ImportMQTTRequest{}, &wire.ImportedMessage{}, &wire.ImportedSession{}, &wire.MQTTImported{}, &wire.ImportResult{},
		&wire.Pair{}, &wire.RecoverRequest{}, &wire.RecoverPlan{}, &wire.LostNode{}, &wire.RecoveredPartition{},
		&wire.TopicSizesRequest{}, &wire.TopicSizesResponse{}, &wire.TopicSize{}, &wire.SnapshotRequest{},
		&wire.SnapshotResponse{}, &wire.Transaction{}, &wire.OpenTransaction{}, &wire.ListTransactionsRequest{},
		&wire.ListTransactionsResponse{}, &wire.DescribeTransactionRequest{}, &wire.AbortTransactionRequest{},
		&wire.OpenTransactionsRequest{}, &wire.OpenTransactionsResponse{}, &wire.UpstreamStatusRequest{},
		&wire.UpstreamStatusResponse{}, &wire.UpstreamPartition{}, &wire.UpstreamOffsetsRequest{},
		&wire.UpstreamOffsetsResponse{}, &wire.SwitchingSignInRequest{}, &wire.UsersPageRequest{}, &wire.UsersPage{})
	nativeErrors = append(nativeErrors,
		record.ErrTransactionEnding, record.ErrProducerMapping, record.ErrTransactionTimeout, record.ErrUnknownTransaction,
		record.ErrNotAttempted, record.ErrUnstableOffset, record.ErrTransactionState, record.ErrNoTransactions)
}
