package serve

import (
	"context"
	"time"

	"edged/node/health/verdict"
	"edged/record"
	"edged/transport/kafka"
)

// detourAfter is how long a live node may be out of this node's reach before proxied clients are sent there for its
// partitions. It is longer than an election.
const detourAfter = 3 * time.Second

// Unfit reports whether this node cannot serve, and has other nodes to send its clients to.
func (e *Elsewhere) Unfit() bool {
	return e.OtherNodes() > 0 && e.srv.Node.Verdict().Err != nil
}

// Detours returns where clients of a listener can go instead of this node; see kafka.Detours.
func (e *Elsewhere) Detours(at kafka.Listener) (d kafka.Detours) {
	v := e.srv.Node.Verdict()
	for _, node := range e.srv.View.Members(e.srv.View.Picture()) {
		endpoint, ok := e.srv.endpoint(at, node.ID, node.KafkaAddr)
		if !ok || node.ID == e.srv.View.Self() {
			continue
		}
		endpoint.Rack = node.Zone
		deadFor := e.srv.View.DeadFor(node.ID)
		// A node that is cut off reaches only nodes that are cut off too.
		mayServe := (deadFor >= verdict.CutOffAfter) == (v.Cause == verdict.CutOff)
		if v.Err != nil && mayServe {
			d.Homes = append(d.Homes, endpoint)
		}
		if deadFor >= detourAfter && e.srv.View.Gossiped(node.ID) {
			d.Hidden = append(d.Hidden, endpoint)
		}
	}
	return d
}

// ConfirmLead asks a majority whether this node still leads a partition.
func (e *Elsewhere) ConfirmLead(ctx context.Context, tp record.TopicPartition) error {
	l, err := e.srv.asLeader(tp.Topic, "", tp.Partition, record.NoEpoch)
	if err != nil || len(l.part.View().Voters) == 1 {
		return err
	}
	return l.confirm(ctx)
}

// coordinatorForClient is findCoordinator for a Kafka client, which may reach nodes that this node does not. Behind a
// cut link this node may neither know the coordinator nor be able to create the topic of the groups. It then names a
// node that has taken its partitions over, and the client asks again there.
func (srv *Server) coordinatorForClient(ctx context.Context, group string) (record.NodeID, error) {
	successor, isBehindCut := srv.hiddenSuccessor()
	if !isBehindCut && !srv.Node.Verdict().OfNetwork() {
		return srv.findCoordinator(ctx, group)
	}
	needed := record.MetadataGroup // Its leader creates the topic of the groups.
	if log := srv.groupLog(group); log != nil {
		needed = log.Group
		if hidden, ok := srv.View.HiddenLeader(needed); ok {
			return hidden.Leader, nil
		}
	}
	switch leader, _ := srv.View.Leader(needed); {
	case leader != record.NoNode:
		return srv.findCoordinator(ctx, group)
	case isBehindCut:
		return successor, nil
	}
	return record.NoNode, record.ErrNoCoordinator
}

// hiddenSuccessor returns a node that has taken a partition of this node over behind a cut link.
func (srv *Server) hiddenSuccessor() (record.NodeID, bool) {
	up := srv.View.Up()
	for _, node := range srv.View.Picture().NodesSorted() {
		if !up[node.ID] && srv.View.IsHiddenLeader(node.ID) {
			return node.ID, true
		}
	}
	return record.NoNode, false
}
