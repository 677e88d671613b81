package node

import (
	"context"
	"slices"

	"edged/internal/base/fanout"
	"edged/internal/rpc"
	"edged/metadata"
)

// askOthers sends the call of a listing to all other registered nodes at once.
func askOthers[V any](ctx context.Context, n *Node, call rpc.Call[rpc.Nothing, V]) []fanout.Answer[*metadata.Node, V] {
	isSelf := func(node *metadata.Node) bool { return node.ID == n.view.Self() }
	others := slices.DeleteFunc(slices.Clone(n.view.Picture().NodesSorted()), isSelf)
	return fanout.Ask(ctx, callTimeout, others, func(ctx context.Context, node *metadata.Node) (V, error) {
		return call.Send(ctx, n.peers, node.ID, rpc.Nothing{})
	})
}
