package wiring

import (
	"context"
	"fmt"

	"edged/node/health/probe"
	"edged/record"
	"edged/transport/peer"
	"edged/transport/wire"
)

// Network tests the connections from this node, or another, to all others; see wire.Broker.
func (b nativeBroker) Network(ctx context.Context, req wire.NetworkRequest) ([]wire.Reach, error) {
	n := b.n
	if req.Node == record.NoNode || req.Node == n.ident.Get().Node {
		return n.handleNetwork(ctx, networkCall{req.Upstream})
	}
	if n.view.Picture().Node(req.Node) == nil {
		return nil, fmt.Errorf("node %d: %w", req.Node, record.ErrUnknownNode)
	}
	return callNetwork.Send(ctx, n.peers, req.Node, networkCall{req.Upstream})
}

// networkCall asks another node for what it finds.
type networkCall struct{ Upstream bool }

func (n *Node) handleNetwork(ctx context.Context, call networkCall) ([]wire.Reach, error) {
	if call.Upstream {
		return n.probeUpstreams(ctx), nil
	}
	return n.probeNetwork(ctx), nil
}

// probeUpstreams tries the Kafka upstream and the bridges at the same time.
func (n *Node) probeUpstreams(ctx context.Context) []wire.Reach {
	bridged := make(chan []wire.Reach, 1)
	go func() { bridged <- n.bridges.Probe(ctx) }()
	kafka := n.uplink.Probe(ctx)
	return append(kafka, <-bridged...)
}

func (n *Node) probeNetwork(ctx context.Context) []wire.Reach {
	ask := func(ctx context.Context, addr string) (peer.Identity, int64, error) {
		id, info, err := n.askInfo(ctx, addr)
		return id, info.Now, err
	}
	return probe.Prober{View: n.view, Gossip: n.gossip, Wall: n.opts.Wall, Ask: ask}.All(ctx)
}
