package node

import (
	"context"

	"edged/metadata"
	"edged/partition"
	"edged/record"
	"edged/transport/peer"
)

// Only the leader of a partition knows which replicas are in sync (partition.Core.Lagging). While one is not, the leader
// reports that to all nodes every few seconds. While all are, it sends nothing.

// maxLags bounds the partitions in one report, so that it fits into a call.
const maxLags = 2048

// lagCall is the report of a leader: all replicas that lag in the partitions that it leads.
type lagCall struct {
	Lags []partition.Lag
	Idle []record.NodeID // whose lagging replicas have taken nothing since the last report; older releases send none
}

// reportLag reports to the other nodes which replicas lag in the partitions that this node leads, or once that none
// does any more.
func (n *Node) reportLag(replicas replicaSurvey) {
	found, idle := replicas.lagging, n.checkReplication(replicas.behind)
	n.moves.setIdle(n.ident.Get().Node, idle)
	n.checkMoves()
	if len(found) == 0 && !n.janitor.lagging.Load() {
		return
	}
	n.janitor.lagging.Store(len(found) > 0)
	call := lagCall{found[:min(len(found), maxLags)], idle}
	for to := range n.view.Up() {
		if to == n.ident.Get().Node {
			continue
		}
		n.wg.Go(func() {
			ctx, cancel := context.WithTimeout(n.ctx, callTimeout)
			defer cancel()
			var none struct{}
			if err := n.call(ctx, to, opLagging, call, &none); err != nil {
				n.log.Debug("a report of lagging replicas was not delivered", "node", to, "err", err) // the next one follows
			}
		})
	}
}

// handleLagReport takes the report of another leader.
func (n *Node) handleLagReport(from peer.Identity, body []byte) (struct{}, error) {
	var call lagCall
	if err := decodeBody(body, &call); err != nil {
		return struct{}{}, err
	}
	n.view.Lagging(from.Node, call.Lags[:min(len(call.Lags), maxLags)])
	n.moves.setIdle(from.Node, call.Idle[:min(len(call.Idle), metadata.MaxNodes)])
	return struct{}{}, nil
}
