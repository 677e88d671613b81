package wiring

import (
	"context"
	"fmt"
	"time"

	"edged/node/board"
	"edged/node/config"
	"edged/node/membership/placement"
	"edged/node/metadata"
	"edged/partition"
	"edged/record"
	"edged/transport/wire"
)

// newPlacement makes the part that moves replicas and votes. The ports and gossip must be open.
func (n *Node) newPlacement() *placement.Controller {
	return placement.New(placement.Config{
		ClusterName: n.cfg.Cluster, Identity: n.ident, Started: n.started, View: n.view, Peers: n.peers, Gossip: n.gossip,
		Serve: n.serve, Retention: n.retention, Marker: n.marker, Progress: n.progress, Events: n.eventLog(), Log: n.log,
		Wall: n.opts.Wall, ClusterID: n.member.cluster.Load, Ready: n.notReady, Failure: n.failure,
		ReplaceDelay: func() time.Duration { return n.live.Load().ReplaceDelay() },
		SpareDelay:   func() time.Duration { return spareDelay(n.live.Load()) },
		Propose:      n.proposer.Propose, EnableFeatures: n.features.EnableDue, LeaveOutDamaged: n.heal.LeaveOutDamaged,
		DescribeNode: nativeBroker{n: n}.DescribeNode, Reconcile: n.wake, Go: n.wg.Go,
	})
}

// spareDelay is placement.Config.SpareDelay. An owner who has set replace-after gets no earlier move.
func spareDelay(settings *config.Config) time.Duration {
	if settings.Explicit("replace-after") {
		return settings.ReplaceDelay()
	}
	return metadata.SpareAfter
}

// onLeader handles a change of leader in a group that this node has a replica of. The Core calls it, so it must not
// block.
func (n *Node) onLeader(c partition.LeaderChange) {
	n.view.LeaderChanged(c)
	n.log.Debug("leader", "of", n.view.GroupText(c.Group), "node", c.Leader, "epoch", c.Epoch, "why", c.Reason)
	n.placement.LeaderChanged(c)
	n.metrics.LeaderChanged()
	n.serve.LeadersChanged()
	n.reach.WakeVerdict()
	if c.PaddedTo > 0 {
		n.health.deferred.emit(n, c.Group, func(name string) {
			n.warnEvent(board.EventDisk, fmt.Sprintf("%s may have lost its newest records, because it is relaxed and a node did not stop cleanly; "+
				"offsets %d to %d stay empty, so that no reader skips new records", name, c.PaddedFrom, c.PaddedTo-1))
		})
	}
	if c.Group == record.MetadataGroup || c.Leader == n.view.Self() {
		n.wake()
	}
}

func (b nativeBroker) Moves(ctx context.Context) ([]wire.Move, error) {
	return b.n.placement.Moves(ctx)
}

func (b nativeBroker) MovePartitions(ctx context.Context, req wire.MovePartitionsRequest) ([]wire.Move, error) {
	return b.n.placement.MovePartitions(ctx, req)
}

func (b nativeBroker) Rebalance(ctx context.Context, req wire.RebalanceRequest) ([]wire.Move, error) {
	return b.n.placement.Rebalance(ctx, req)
}

func (b nativeBroker) DrainNode(ctx context.Context, req wire.DrainNodeRequest) ([]wire.Move, error) {
	return b.n.placement.DrainNode(ctx, req)
}
