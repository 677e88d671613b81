package placement

import (
	"context"

	"edged/internal/rpc"
	"edged/metadata"
	"edged/partition"
	"edged/record"
	"edged/transport/peer"
)

// Only the leader of a partition knows which replicas are in sync (partition.Core.Lagging). While one is not, the leader
// reports that to all nodes every few seconds. While all are, it sends nothing.

// maxLags bounds the partitions in one report, so that it fits into a call.
const maxLags = 2048

const callLagging = rpc.Call[lagCall, rpc.Nothing](rpc.Lagging)

// lagCall is the report of a leader: all replicas that lag in the partitions that it leads.
type lagCall struct {
	Lags []partition.Lag
	Idle []record.NodeID // whose lagging replicas have taken nothing since the last report; older releases send none
}

// CheckReplicas finds the replicas and moves that make no progress. It reports to the other nodes which replicas lag in
// the partitions that this node leads, or once that none does any more.
func (c *Controller) CheckReplicas(ctx context.Context, lagging []partition.Lag, behind []partition.Behind) {
	idle := c.checkReplication(behind)
	c.moves.setIdle(c.View.Self(), idle)
	c.checkMoves()
	if len(lagging) == 0 && !c.lagging.Load() {
		return
	}
	c.lagging.Store(len(lagging) > 0)
	call := lagCall{lagging[:min(len(lagging), maxLags)], idle}
	for to := range c.View.Up() {
		if to == c.View.Self() {
			continue
		}
		c.Go(func() {
			ctx, cancel := context.WithTimeout(ctx, rpc.Timeout)
			defer cancel()
			if _, err := callLagging.Send(ctx, c.Peers, to, call); err != nil {
				c.Log.Debug("a report of lagging replicas was not delivered", "node", to, "err", err) // the next one follows
			}
		})
	}
}

// handleLagReport takes the report of another leader.
func (c *Controller) handleLagReport(_ context.Context, from peer.Identity, call lagCall) (rpc.Nothing, error) {
	c.View.Lagging(from.Node, call.Lags[:min(len(call.Lags), maxLags)])
	c.moves.setIdle(from.Node, call.Idle[:min(len(call.Idle), metadata.MaxNodes)])
	return rpc.Nothing{}, nil
}

// Lagging reports whether the last check found a lagging replica in a partition that this node leads.
func (c *Controller) Lagging() bool { return c.lagging.Load() }
