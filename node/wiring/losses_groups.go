package wiring

import (
	"context"

	"edged/internal/loss"
	"edged/record"
	"edged/transport/rpc"
)

// callGroupUse asks the coordinator of a consumer group whether the group is in use.
const callGroupUse = rpc.Call[string, loss.GroupUse](rpc.GroupUse)

// watchLosingGroups lets the status say which of the groups that have lost records may be abandoned.
func (n *Node) watchLosingGroups(ctx context.Context) {
	n.progress.Losses().WatchGroups(ctx, n.askGroupUse)
}

func (n *Node) askGroupUse(ctx context.Context, group string) (loss.GroupUse, error) {
	log := n.view.Picture().GroupLog(group)
	if log == nil {
		return loss.GroupUse{}, record.ErrUnknownGroup
	}
	switch coordinator, _ := n.view.Leader(log.Group); coordinator {
	case record.NoNode:
		return loss.GroupUse{}, record.ErrNoCoordinator
	case n.view.Self():
		return n.handleGroupUse(ctx, group)
	default:
		return callGroupUse.Send(ctx, peerHandler{n}, coordinator, group)
	}
}

// handleGroupUse answers callGroupUse.
func (n *Node) handleGroupUse(ctx context.Context, group string) (loss.GroupUse, error) {
	d, err := n.serve.NativeGroups().DescribeGroup(ctx, group)
	if err != nil {
		return loss.GroupUse{}, err
	}
	age, err := n.serve.CommitAge(ctx, group)
	return loss.GroupUse{HasMembers: len(d.Members) > 0, CommitAge: age}, err
}
