package wiring

import (
	"context"
	"errors"
	"fmt"

	"edged/internal/witness"
	"edged/node/board"
	"edged/node/metadata"
	"edged/node/repair/split"
	"edged/partition"
	"edged/record"
	"edged/transport/peer"
	"edged/transport/rpc"
	"edged/transport/wire"
)

// callTimeout bounds most calls to another node.
const callTimeout = rpc.Timeout

// infoAnswer is what a node reports beside its identity.
type infoAnswer struct {
	Expect int
	Now    int64 // of its clock, ms
}

// joinAnswer is the answer to a node that has joined: the cluster, and the voters of the metadata.
type joinAnswer struct {
	Cluster record.ClusterID
	Voters  []record.NodeID
}

// peerHandler handles what the connections to other nodes report.
type peerHandler struct{ n *Node }

func (h peerHandler) PeerUp(id peer.Identity) {
	if host := h.n.view.Host(); host != nil {
		host.PeerUp(id.Node, id.Boot)
	}
	h.n.plainEvent(board.EventMembership, h.n.memberText(id.Node)+" is connected")
	h.n.health.refusals.forget(id.Node)
	h.n.view.NodeConnected(id.Node)
	h.n.placement.ReportLags()
	h.n.resync.Connected(id.Node)
	h.n.reach.Guide().Connected(id)
	h.n.reach.Tickler().Connected(id)
	h.n.ports.trust.NoteCertificate(id.Node)
	h.n.pairer.Wake()
	h.n.wake()
}

func (h peerHandler) PeerDown(node record.NodeID, boot record.BootID, refused bool) {
	if host := h.n.view.Host(); host != nil {
		host.PeerDown(node, boot, refused)
	}
	what := " is away"
	if h.n.janitor.hasJustThawed() { // The other node has given this node up.
		what = " was disconnected while this process did not run"
	}
	h.n.plainEvent(board.EventMembership, h.n.memberText(node)+what)
	h.n.view.NodeLost(node)
	h.n.wake()
}

func (h peerHandler) PeerFrame(node record.NodeID, boot record.BootID, class peer.Class, payload []byte) {
	h.n.contacts.Note(node, boot)
	if host := h.n.view.Host(); host != nil {
		c := partition.Control
		if class == peer.Data {
			c = partition.Data
		}
		host.PeerFrame(node, boot, c, payload)
	}
}

func (h peerHandler) PeerRefused(node record.NodeID, addr string, err error) {
	if errors.Is(err, peer.ErrSelf) || errors.Is(err, peer.ErrWrongNode) {
		return // the address belongs to another node now; gossip will bring the new one
	}
	var theirs *peer.RemoteRefusal
	if errors.As(err, &theirs) && h.n.recovery.KeepsOut(node) {
		return // lost nodes may have gone on as a cluster, and removed this node there
	}
	if h.n.health.refusals.add(node, addr, err) {
		h.n.eventLog().Nameless().Warn(board.EventMembership, "peer refused: "+err.Error(), "addr", addr)
	}
	if errors.As(err, &theirs) {
		h.n.onTwin(node, err)
	}
	h.n.onRefusal(split.Member{Node: node, Addr: addr}, err)
}

// PeerCall answers a call of another node.
func (h peerHandler) PeerCall(ctx context.Context, from peer.Identity, payload []byte) ([]byte, error) {
	return h.n.calls.Answer(ctx, from, payload)
}

// handleForm answers a message of a node that forms a cluster. These messages have an encoding of their own.
func (n *Node) handleForm(_ context.Context, from peer.Identity, body rpc.Raw) (rpc.Raw, error) {
	m, err := metadata.DecodeMessage(body)
	if err != nil {
		return nil, err
	}
	if m, err = n.member.Answer(from, m); err != nil {
		return nil, err
	}
	return m.Encode(), nil
}

// handleJoin registers a node that wants to join. Any member may do it; the leader of the metadata decides.
func (n *Node) handleJoin(ctx context.Context, from peer.Identity, info metadata.NodeInfo) (joinAnswer, error) {
	c := n.member.cluster.Load()
	p := n.view.Picture()
	if c == nil || p.ClusterID().IsZero() {
		return joinAnswer{}, record.ErrNotReady
	}
	if len(p.Features()) == 0 {
		return joinAnswer{}, record.ErrNotReady // Only a cluster that has its features knows a new node for a spare.
	}
	if info.ID != from.Node || info.Instance != from.Instance {
		return joinAnswer{}, fmt.Errorf("node %d asks for node %d: %w", from.Node, info.ID, record.ErrRefused)
	}
	cmd := &metadata.RegisterNode{NodeInfo: info}
	if witness.Calls(ctx) {
		if err := n.witnesses.CheckCommand(from.Node, cmd); err != nil {
			return joinAnswer{}, err
		}
	}
	// On slow disks the registration outlasts the request, and the next request finds it here.
	if known := p.Node(info.ID); known == nil || known.NodeInfo != info {
		err := n.member.door.Admit(ctx, info, func() error {
			_, err := n.proposer.Propose(ctx, cmd)
			return err
		})
		if err != nil {
			return joinAnswer{}, err
		}
	}
	w := joinAnswer{Cluster: *c}
	var witnesses []record.NodeID
	for _, v := range n.view.Host().Partition(record.MetadataGroup).View().Voters {
		if p.IsWitness(v.Node()) { // the first voter is the preferred leader
			witnesses = append(witnesses, v.Node())
		} else {
			w.Voters = append(w.Voters, v.Node())
		}
	}
	w.Voters = append(w.Voters, witnesses...)
	return w, nil
}

func (n *Node) askInfo(ctx context.Context, addr string) (peer.Identity, infoAnswer, error) {
	return callInfo.SendAddr(ctx, n.peers, addr, nil)
}

// describeNode asks another node to describe itself.
func (n *Node) describeNode(ctx context.Context, id record.NodeID) (wire.NodeDescription, error) {
	return callDescribe.Send(ctx, n.peers, id, struct{}{})
}
