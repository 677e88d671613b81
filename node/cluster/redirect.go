package cluster

// A redirect sends a client from a node that does not lead a partition to the node that does.
//
// For example, readings/0 has replicas on pi1, pi2 and pi3. pi2 has led it in epoch 2, and pi3 has just won epoch 3. A
// producer still writes to pi2:
//
//  1. The replica on pi2 stores nothing, and refuses the batch with a record.NotLeaderError.
//  2. Redirect asks Leader who leads. The replica on pi2 has heard from pi3, so the answer is pi3 in epoch 3. A node
//     without a replica, such as pi4, has that answer from gossip.
//  3. Redirect adds the addresses of pi3 from the metadata. The producer gets the leader, the epoch and those
//     addresses, and repeats the batch on pi3.
//
// If pi3 has not won yet, pi2 knows no leader. The producer then gets the error of NoLeader, and asks again.
//
// Invariant: a redirect names no older epoch than Leader does. The Go client ignores a redirect with an older epoch
// than it knows, so a node with old news cannot send that client in circles.

import (
	"errors"

	"edged/gossip"
	"edged/record"
)

// Redirect completes a NotLeaderError with the leader and its addresses. It never names an older epoch than Leader
// does. It returns other errors as they are.
func (v *View) Redirect(err error, g record.GroupID) error {
	var nl *record.NotLeaderError
	if !errors.As(err, &nl) {
		return err
	}
	out := *nl
	leader, epoch := v.Leader(g)
	if leader == v.self { // This node has just refused the request, so the client must ask again.
		leader = record.NoNode
	}
	// The error may be newer than the view, because the Core answers before it publishes.
	errorIsCurrent := out.Epoch > epoch || (out.Epoch == epoch && out.Leader != record.NoNode)
	if !errorIsCurrent {
		out.Leader, out.Epoch = leader, epoch
	}
	if node := v.Picture().Node(out.Leader); node != nil {
		out.Addr, out.KafkaAddr = node.NativeAddr, node.KafkaAddr
	}
	if out.Leader == record.NoNode {
		return v.NoLeader(g)
	}
	v.redirects.Add(1)
	return &out
}

// Redirects returns how many requests were sent on to a leader.
func (v *View) Redirects() int64 { return v.redirects.Load() }

// Leader returns the leader of a group and its epoch: from the replica on this node, else from gossip. The epoch does
// not go back when that leader disconnects.
func (v *View) Leader(g record.GroupID) (record.NodeID, record.Epoch) {
	return v.leaderAmong(g, v.connected)
}

// leaderAmong is Leader for given links. NodeCounts keeps its answers, so countSources must cover all that it reads.
func (v *View) leaderAmong(g record.GroupID, connected func(record.NodeID) bool) (record.NodeID, record.Epoch) {
	if part := v.replica(g); part != nil {
		now := part.View()
		if !v.overtaken.prefersGossip(g, now, v.AnnouncedEpoch) {
			return now.Leader, now.Epoch
		}
	}
	l, ok := v.gossip.Leader(g)
	switch {
	case !ok:
		return record.NoNode, record.NoEpoch
	case !connected(l.Leader):
		return record.NoNode, l.Epoch
	}
	return l.Leader, l.Epoch
}

// HiddenLeader returns a leader that has taken a group over behind a cut link, and its epoch: the replica on this node
// has missed that epoch, and other nodes still hear the leader. Leader does not name such a node, because this node
// cannot forward to it. A client may reach it all the same.
func (v *View) HiddenLeader(g record.GroupID) (gossip.Leader, bool) {
	part := v.replica(g)
	l, isAnnounced := v.gossip.Leader(g)
	if part == nil || !isAnnounced || l.Epoch <= part.View().Epoch {
		return gossip.Leader{}, false
	}
	return l, l.Leader != v.self && !v.connected(l.Leader) && v.Gossiped(l.Leader)
}

// IsHiddenLeader reports whether a node is the HiddenLeader of any partition.
func (v *View) IsHiddenLeader(id record.NodeID) bool {
	if !v.Gossiped(id) {
		return false
	}
	for _, held := range v.Picture().ReplicasOn(v.self) {
		if l, ok := v.HiddenLeader(held.Partition.Group); ok && l.Leader == id {
			return true
		}
	}
	return false
}

// AnnouncedEpoch returns the newest epoch of a group that gossip has, or NoEpoch.
func (v *View) AnnouncedEpoch(g record.GroupID) record.Epoch {
	if l, ok := v.gossip.Leader(g); ok {
		return l.Epoch
	}
	return record.NoEpoch
}

// connected keeps clients from being sent to a node that is known to be away.
func (v *View) connected(id record.NodeID) bool {
	for _, s := range v.peers.Load().Peers() {
		if s.Node == id {
			return s.Up
		}
	}
	return false
}
