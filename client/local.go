package client

import (
	"context"

	"edged/record"
	"edged/transport/wire"
)

// LocalNode is a node in the same process as the client. The client prefers it for requests that any node answers, and
// passes batches to and from it by function call, without encoding. All other requests use a connection to Addr.
type LocalNode struct {
	// Addr is the node's native address, as the cluster's metadata has it. With HasAddr it may be any name.
	Addr string
	// HasAddr, if set, reports whether a native address is the node's at this moment. The client uses Addr in place of
	// such an address, so no connection to the node outlasts the address. HasAddr must not block or call the client.
	HasAddr func(addr string) bool
	// Append and Fetch serve the partitions that the node leads; see wire.Broker.
	Append func(req wire.ProduceRequest, done func(wire.ProduceResponse))
	Fetch  func(ctx context.Context, req wire.FetchRequest) wire.FetchResponse
	// Leader returns the leader of a partition, its address and its epoch. Without a leader it waits, but no longer
	// than an election takes. If Leader is nil, the client asks the replicas.
	Leader func(ctx context.Context, tp record.TopicPartition) (record.NodeID, string, record.Epoch)
	// Check, if set, returns why the settings of a topic refuse a batch, whichever node leads.
	Check func(topic string, batch record.Batch) error
}

// nameFor returns the name under which the client knows the node at a native address. The receiver may be nil.
func (node *LocalNode) nameFor(addr string) string {
	if node == nil || node.HasAddr == nil || addr == "" || addr == node.Addr {
		return addr
	}
	if node.HasAddr(addr) {
		return node.Addr
	}
	return addr
}

// local returns the node at the other end of the connection if it is the local one, and nil otherwise.
func (cn *conn) local() *LocalNode {
	if node := cn.peer.c.cfg.Local; node != nil && node.Addr == cn.peer.addr {
		return node
	}
	return nil
}

// ask is call, except that a fetch from the local node bypasses the connection.
func (cn *conn) ask(ctx context.Context, api wire.API, req, resp wire.Message) error {
	node := cn.local()
	fetch, ok := req.(*wire.FetchRequest)
	if node == nil || !ok {
		return cn.call(ctx, api, req, resp)
	}
	got := node.Fetch(ctx, *fetch)
	if ctx.Err() != nil && len(got.Batches) == 0 {
		return ctx.Err()
	}
	*resp.(*wire.FetchResponse) = got
	return got.Err
}

// leaderFromLocal asks the local node for the address of a partition's leader. The result is empty if there is no local
// node, if it knows no leader, or if the cache has a newer epoch.
func (c *Client) leaderFromLocal(ctx context.Context, tp record.TopicPartition) (addr string) {
	node := c.cfg.Local
	if node == nil {
		return ""
	}
	cl := leaderHint{leader: record.NoNode, epoch: record.NoEpoch}
	if node.Leader != nil {
		cl.leader, cl.addr, cl.epoch = node.Leader(ctx, tp)
	}
	c.updateLeader(tp, cl)
	c.withPartition(tp, func(p *partition) {
		if p.leader != record.NoNode && p.epoch == cl.epoch {
			addr = p.addr // even if it is suspect: one connection may have failed, and no other node leads
		}
	})
	if addr == "" { // the replicas are next, so refresh their addresses: a dial to an old one costs a second
		_, _ = c.fetchTopic(ctx, tp.Topic, "")
	}
	return addr
}
