package node

import (
	"context"
	"errors"
	"fmt"
	"net"

	"edged/gossip"
	"edged/internal/base/witness"
	"edged/internal/cluster/recovery"
	"edged/metadata"
	"edged/node/config"
	"edged/record"
	"edged/rights"
	"edged/transport/peer"
)

// A witness votes in the metadata group and holds no records. It has no MQTT listener and no bridge, and is no Kafka
// broker. Its Kafka and native ports send clients on to the other nodes.

// errWitness is the answer of a witness to /readyz.
var errWitness = errors.New("this node is a witness: it holds no records; use another node of the cluster")

// mayJoinThrough returns an error if this node is a witness and a member's software would take it for a node with records.
func (n *Node) mayJoinThrough(ctx context.Context, m gossip.Member) error {
	if !n.cfg.IsWitness() {
		return nil
	}
	id, _, err := n.askInfo(ctx, nativeAddr(m))
	if err != nil {
		return err
	}
	return id.Features.Check([]record.Feature{record.Witnesses})
}

// enableWitnesses enables the feature for a member that becomes a witness, or returns what that waits for.
func (n *Node) enableWitnesses(ctx context.Context, p *metadata.Picture) error {
	if p.Node(n.view.Self()) == nil {
		return record.ErrNotReady // it has joined as a witness, and its copy of the metadata is behind
	}
	return n.enableOnUse(ctx, record.Witnesses)
}

// stopAsHolder stops a node that has the role of a witness while the cluster needs it for records.
func (n *Node) stopAsHolder(err error) {
	n.fail(config.BeyondRestart(fmt.Errorf("role is witness, but %w; remove that setting and start the node. "+
		"To make it a witness, move its records away first: edgectl node drain %s", err, n.cfg.NodeName)))
	n.cancel()
}

// restrictsWitnesses reports whether a witness may only vote. Without users and certificates any client may do
// everything, and so may a witness.
func (n *Node) restrictsWitnesses() bool {
	return n.ports.trust.Closed() || n.live.Load().TLSCert != ""
}

// screenPeer tells the peer transport whether a connection is that of a witness, by its certificate or its registration.
func (n *Node) screenPeer(nc net.Conn, id peer.Identity) (isWitness func() bool, err error) {
	certified := n.ports.trust.Caller(nc).Who.By == rights.Witness
	if known := n.view.Picture().Node(id.Node); certified && known != nil && !known.Witness {
		return nil, fmt.Errorf("%w (%s is no witness, and shows the certificate of one)", peer.ErrUnproven, known.Name)
	}
	return func() bool { return certified || n.view.Picture().IsWitness(id.Node) && n.restrictsWitnesses() }, nil
}

// checkWitnessCommand returns an error unless a witness may propose a command.
func (n *Node) checkWitnessCommand(from record.NodeID, cmd metadata.Command) error {
	switch c := cmd.(type) {
	case *metadata.RegisterNode:
		if c.ID != from || !c.Witness {
			return fmt.Errorf(`a witness cannot become a node with records; set role = "witness", or remove the node and add it again: %w`,
				record.ErrForbidden)
		}
		if old := n.view.Picture().Node(from); old != nil && old.Name != c.Name && n.live.Load().TLSCert != "" {
			return fmt.Errorf("the certificate of a witness is known by its name; set node-name = %q: %w", old.Name, record.ErrForbidden)
		}
		return nil
	case *metadata.AllocProducerIDs: // a producer asks the first node that it reaches
		return nil
	case *metadata.CreateTopic:
		if c.Name == metadata.GroupsTopic { // so does the first consumer group
			return nil
		}
	}
	if recovery.IsStep(cmd, n.view) { // a recovery runs on the node with the newest metadata
		return nil
	}
	return witness.ErrOnlyVotes
}

// witnessWarnings warns a witness whose certificate the other nodes take for that of a full node.
func (n *Node) witnessWarnings() []string {
	keys := n.ports.trust.Keys()
	if !n.cfg.IsWitness() || keys == nil || keys.Own() == nil || witness.Marked(keys.Own()) || keys.Own().Subject.CommonName == n.cfg.NodeName {
		return nil
	}
	return []string{"the certificate of this witness has every right, because it has another name; make a new one: edgectl cert " + n.cfg.NodeName}
}
