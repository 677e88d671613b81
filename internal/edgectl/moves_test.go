package edgectl

import (
	"context"

	"edged/transport/wire"
)

// The fake cluster accepts every move, and has none under way.
var _ wire.MoveAdmin = (*fakeBroker)(nil)

func (b *fakeBroker) Moves(context.Context) ([]wire.Move, error) { return nil, nil }

func (b *fakeBroker) MovePartitions(_ context.Context, req wire.MovePartitionsRequest) ([]wire.Move, error) {
	return req.Moves, nil
}

func (b *fakeBroker) Rebalance(context.Context, wire.RebalanceRequest) ([]wire.Move, error) {
	return nil, nil
}

func (b *fakeBroker) DrainNode(context.Context, wire.DrainNodeRequest) ([]wire.Move, error) {
	return nil, nil
}
