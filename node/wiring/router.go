package wiring

import (
	"context"
	"net"

	"edged/internal/rights"
	"edged/node/router"
	"edged/record"
)

// selfName is the router's name for its own node. The name is no address, because DHCP may give any address of this
// node to another node. An error reads "connection to this node".
const selfName = "this node"

// openRouter builds the router (package router). Kafka proxying, MQTT, HTTP and upstream reach every partition
// through it, whichever node leads. It calls this node directly, and the others by the native protocol.
func (n *Node) openRouter() (err error) {
	local := n.serve.Native()
	serve := func(nc net.Conn) { n.ports.wire.HandleFor(rights.Who{By: rights.Node}, nc) }
	n.ports.router, err = router.New(router.Config{
		Self: selfName, HasAddr: n.reach.IsOwnAddr, Serve: serve, Check: n.serve.CheckBatch,
		Append: local.Produce, Fetch: local.Fetch, Topic: n.localTopic, Until: n.reach.WhileInReach,
		// The router and the forwarder need each other. router.New makes no call, so both exist before the first one.
		Leader: func(ctx context.Context, tp record.TopicPartition) (record.NodeID, string, record.Epoch) {
			leader, addr, epoch := n.ports.forwarder.Leader(ctx, tp)
			if leader == n.view.Self() {
				addr = selfName
			}
			return leader, addr, epoch
		},
		Dial: func(ctx context.Context, addr string) (net.Conn, error) {
			return n.ports.forwarder.Dial(ctx, addr)
		},
		Reads: n.memory.Conns / 16, Logger: n.log, Progress: n.progress,
	})
	if err != nil {
		return err
	}
	n.ports.lastValues = n.newLastValues()
	n.ports.forwarder = n.serve.Elsewhere(n.ports.router, n.ports.trust.DialNode)
	return nil
}

// closeRouter closes the router, after the servers that use it.
func (n *Node) closeRouter() {
	if n.ports.router != nil {
		_ = n.ports.router.Close()
		n.ports.lastValues.Close()
	}
}

// localTopic is router.Config.Topic. A copy of the metadata from before this start may have topics that are gone.
func (n *Node) localTopic(name string) (id string, partitions int32, err error) {
	if !n.view.CaughtUp() {
		return "", 0, record.ErrNotReady
	}
	t, err := n.view.Topic(name)
	if err != nil {
		return "", 0, err
	}
	return t.ID.String(), int32(len(t.Partitions)), nil
}
