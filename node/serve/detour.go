package serve

import (
	"context"
	"time"

	"edged/record"
	"edged/transport/kafka"
)

// detourAfter is how long a node may be cut off, or wait for its disk, before it redirects proxied clients. It is
// longer than an election.
const detourAfter = 3 * time.Second

var _ kafka.Router = (*Elsewhere)(nil)

// lostMajority reports whether half or more of the voters have been unreachable for a time.
func (e *Elsewhere) lostMajority(voters []record.ReplicaID, atLeast time.Duration) bool {
	lost := 0
	for _, v := range voters {
		if v.Node() != e.srv.View.Self() && e.links.lost(v.Node(), atLeast) {
			lost++
		}
	}
	return lost > 0 && 2*lost >= len(voters)
}

// cutOff reports whether this node has lost the majority of the cluster.
func (e *Elsewhere) cutOff() bool {
	h := e.srv.View.Host()
	return h != nil && e.lostMajority(h.Partition(record.MetadataGroup).View().Voters, detourAfter)
}

// Unfit reports whether this node cannot follow the cluster: it is cut off, or its disk takes no writes.
func (e *Elsewhere) Unfit() bool {
	h := e.srv.View.Host()
	return h != nil && (e.cutOff() || e.srv.Node.Failure() != nil || h.OldestSave() > detourAfter)
}

// Detours returns where clients of a listener can go instead of this node; see kafka.Detours.
func (e *Elsewhere) Detours(at kafka.Listener) (d kafka.Detours) {
	unfit, cutOff := e.Unfit(), e.cutOff()
	for _, node := range e.srv.View.Picture().NodesSorted() {
		endpoint, ok := e.srv.endpoint(at, node.ID, node.KafkaAddr)
		if !ok || node.ID == e.srv.View.Self() {
			continue
		}
		endpoint.Rack = node.Zone
		lost := e.links.lost(node.ID, detourAfter)
		if unfit && lost == cutOff { // a node that is cut off reaches only nodes that are cut off too
			d.Homes = append(d.Homes, endpoint)
		}
		if lost && e.srv.View.Gossiped(node.ID) {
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
