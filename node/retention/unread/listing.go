package unread

import (
	"context"

	"edged/internal/fanout"
	"edged/internal/loss"
	"edged/internal/witness"
	"edged/node/metadata"
	"edged/record"
	"edged/transport/rpc"
)

// CallLosses lists a node's losses, and clears them if the request is true.
const CallLosses = rpc.Call[bool, []loss.Entry](rpc.Losses)

func (c *Counter) ownLosses(end bool) []loss.Entry {
	oldImage := c.Ledger.OldImage()
	if !end {
		return append(c.Ledger.Shown(), oldImage...)
	}
	return append(c.Ledger.End(), oldImage...)
}

// AllLosses returns the handler of loss.List, or with end that of loss.Clear.
func (c *Counter) AllLosses(end bool) func(context.Context, struct{}) (loss.Listing, error) {
	return func(ctx context.Context, _ struct{}) (loss.Listing, error) {
		all := loss.Listing{Losses: []loss.Entry{}}
		ask := func(ctx context.Context, node *metadata.Node) ([]loss.Entry, error) {
			return c.lossesOf(ctx, node.ID, end)
		}
		for _, answer := range fanout.Ask(ctx, rpc.Timeout, c.View.Members(c.View.Picture()), ask) {
			if answer.Err != nil {
				all.Unanswered = append(all.Unanswered, c.View.NodeText(answer.Node.ID))
			}
			all.Losses = append(all.Losses, answer.Value...)
		}
		return all, nil
	}
}

func (c *Counter) lossesOf(ctx context.Context, node record.NodeID, end bool) ([]loss.Entry, error) {
	if node == c.View.Self() {
		return c.ownLosses(end), nil
	}
	return CallLosses.Send(ctx, c.Peers, node, end)
}

func (c *Counter) handleLosses(ctx context.Context, end bool) ([]loss.Entry, error) {
	if end && witness.Calls(ctx) {
		return nil, witness.ErrOnlyVotes
	}
	return c.ownLosses(end), nil
}
