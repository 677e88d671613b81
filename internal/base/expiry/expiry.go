// Package expiry carries the retention time of an OffsetCommit from the request to the group's coordinator.
package expiry

import "context"

type key struct{}

// With returns the context of a commit whose offsets expire after ms, which is positive.
func With(ctx context.Context, ms int64) context.Context { return context.WithValue(ctx, key{}, ms) }

// Of returns what With has set, or 0 for the coordinator's own retention.
func Of(ctx context.Context) int64 {
	ms, _ := ctx.Value(key{}).(int64)
	return ms
}

// Commit is consumergroup.Coordinator.CommitFor with the client and the retention of ctx. Package consumergroup sets it.
var Commit func(ctx context.Context, coordinator, request any, done func([]error, error))
