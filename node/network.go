package node

import (
	"context"
	"fmt"
	"net"
	"sync"
	"time"

	"edged/gossip"
	"edged/metadata"
	"edged/node/cluster"
	"edged/record"
	"edged/transport/peer"
	"edged/transport/wire"
)

// Protocols that nodes and clients use with each other.
const (
	protocolNative    = "native"
	protocolGossip    = "gossip"     // by UDP
	protocolGossipTCP = "gossip-tcp" // no node joins without it
	protocolKafka     = "kafka"
)

// probeTimeout bounds the time of all probes.
const probeTimeout = 3 * time.Second

// Network tests the connections from this node, or another, to all others; see wire.Broker.
func (b nativeBroker) Network(ctx context.Context, req wire.NetworkRequest) ([]wire.Reach, error) {
	n := b.n
	probe := n.probeNetwork
	if req.Upstream {
		probe = n.probeUpstreams
	}
	if req.Node == record.NoNode || req.Node == n.ident.Get().Node {
		return probe(ctx), nil
	}
	if n.view.Picture().Node(req.Node) == nil {
		return nil, fmt.Errorf("node %d: %w", req.Node, record.ErrUnknownNode)
	}
	return callNetwork.Send(ctx, n.peers, req.Node, networkCall{req.Upstream})
}

// networkCall asks another node for what it finds. Older nodes do not read it.
type networkCall struct{ Upstream bool }

func (n *Node) handleNetwork(ctx context.Context, call networkCall) ([]wire.Reach, error) {
	if call.Upstream {
		return n.probeUpstreams(ctx), nil
	}
	return n.probeNetwork(ctx), nil
}

// probeNetwork tries all protocols to all nodes of the cluster at once.
func (n *Node) probeNetwork(ctx context.Context) []wire.Reach {
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	var out []wire.Reach
	var mu sync.Mutex
	var wg sync.WaitGroup
	probe := func(id record.NodeID, protocol, addr string, try func(r *wire.Reach) error) {
		wg.Go(func() {
			r := wire.Reach{Node: id, Protocol: protocol, Addr: addr}
			began := time.Now()
			err := try(&r)
			if r.RTTMicros == 0 {
				r.RTTMicros = time.Since(began).Microseconds()
			}
			if r.Up = err == nil; err != nil {
				r.Problem = inLine(err)
				r.Cause = probeCause(err)
			}
			mu.Lock()
			defer mu.Unlock()
			out = append(out, r)
		})
	}
	members := map[record.NodeID]gossip.Member{}
	for _, m := range n.gossip.Members() {
		members[m.Node] = m
	}
	for _, node := range n.view.Picture().NodesSorted() {
		if node.ID == n.ident.Get().Node {
			continue
		}
		probe(node.ID, protocolNative, node.NativeAddr, func(r *wire.Reach) error { return n.probeNative(ctx, node, r) })
		if kafka := cluster.KafkaListeners(node.KafkaAddr); len(kafka) > 0 {
			probe(node.ID, protocolKafka, kafka[0].Addr, func(*wire.Reach) error { return probeTCP(ctx, kafka[0].Addr) })
		}
		m := members[node.ID]
		probe(node.ID, protocolGossip, m.Addr, func(*wire.Reach) error {
			if m.Addr == "" {
				return fmt.Errorf("gossip does not know it: %w", record.ErrUnknownNode)
			}
			_, err := n.gossip.Ping(m)
			return err
		})
		if m.Addr != "" {
			probe(node.ID, protocolGossipTCP, m.Addr, func(*wire.Reach) error { return probeTCP(ctx, m.Addr) })
		}
	}
	wg.Wait()
	return out
}

// probeNative opens a new connection to a node, and compares clocks: its answer is taken to be from the middle of the
// call.
func (n *Node) probeNative(ctx context.Context, node *metadata.Node, r *wire.Reach) error {
	began := time.Now()
	id, info, err := n.askInfo(ctx, node.NativeAddr)
	took := time.Since(began)
	if err != nil {
		return err
	}
	if id.Node != node.ID {
		return fmt.Errorf("there is node %d: %w", id.Node, peer.ErrWrongNode)
	}
	r.RTTMicros = took.Microseconds()
	if info.Now > 0 {
		r.SkewMs = info.Now - n.opts.Wall().Add(-took/2).UnixMilli()
	}
	return nil
}

// probeTCP opens a connection and closes it.
func probeTCP(ctx context.Context, addr string) error {
	c, err := new(net.Dialer).DialContext(ctx, "tcp", addr)
	if err != nil {
		return err
	}
	return c.Close()
}

// probeUpstreams tries the Kafka upstream and the bridges at the same time.
func (n *Node) probeUpstreams(ctx context.Context) []wire.Reach {
	bridged := make(chan []wire.Reach, 1)
	go func() { bridged <- n.bridges.Probe(ctx) }()
	kafka := n.uplink.Probe(ctx)
	return append(kafka, <-bridged...)
}
