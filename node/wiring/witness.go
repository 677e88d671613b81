package wiring

import (
	"errors"
	"fmt"

	"edged/node/config"
)

// A witness votes in the metadata group and holds no records. It has no MQTT listener and no bridge, and is no Kafka
// broker. Its Kafka and native ports send clients on to the other nodes.

// errWitness is the answer of a witness to /readyz.
var errWitness = errors.New("this node is a witness: it holds no records; use another node of the cluster")

// stopAsHolder stops a node that has the role of a witness while the cluster needs it for records.
func (n *Node) stopAsHolder(err error) {
	n.fail(config.BeyondRestart(fmt.Errorf("role is witness, but %w; remove that setting and start the node. "+
		"To make it a witness, move its records away first: edgectl node drain %s", err, n.cfg.NodeName)))
	n.cancel()
}
