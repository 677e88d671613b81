package node

import (
	"context"
	"errors"
	"fmt"

	"edged/gossip"
	"edged/metadata"
	"edged/node/config"
	"edged/record"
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
	return n.features.EnableOnUse(ctx, record.Witnesses)
}

// stopAsHolder stops a node that has the role of a witness while the cluster needs it for records.
func (n *Node) stopAsHolder(err error) {
	n.fail(config.BeyondRestart(fmt.Errorf("role is witness, but %w; remove that setting and start the node. "+
		"To make it a witness, move its records away first: edgectl node drain %s", err, n.cfg.NodeName)))
	n.cancel()
}
