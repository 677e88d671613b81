package node

import (
	"context"

	"edged/internal/rpc"
	"edged/record"
)

// callTable lists the calls of other nodes that this node answers. All parts must exist.
func (n *Node) callTable() rpc.Table {
	return rpc.NewTable()
}

// Call implements rpc.Peers, also for parts that are made before the peer transport.
func (h peerHandler) Call(ctx context.Context, to record.NodeID, payload []byte) ([]byte, error) {
	return h.n.peers.Call(ctx, to, payload)
}
