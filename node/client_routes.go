package node

import (
	"context"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strings"

	"edged/internal/base/nearest"
	"edged/metadata"
	"edged/record"
	"edged/transport"
	"edged/transport/kafka"
	"edged/transport/wire"
)

// This file decides when this node serves a client in place of a node that the client cannot reach.

// kafkaHandler returns the handler of a Kafka listener, which decides for each connection whether it is proxied.
func (n *Node) kafkaHandler(name string) transport.Handler {
	direct := n.ports.kafkaServer.Handler(name)
	proxied := n.ports.kafkaServer.ProxyHandler(name)
	return func(nc net.Conn) {
		at := kafka.Listener{Name: name, Local: nc.LocalAddr().String(), Remote: nc.RemoteAddr().String()}
		at.Encrypted = n.ports.trust.Caller(nc).Private
		switch {
		case n.shared.refuses(at.Local):
			_ = nc.Close() // The client connects again, and then reaches the next holder.
		case n.proxies(at):
			proxied(nc)
		default:
			direct(nc)
		}
	}
}

// proxies reports whether a Kafka client uses the whole cluster through this node.
func (n *Node) proxies(at kafka.Listener) bool {
	if n.cfg.Proxies(at.Name) {
		return true
	}
	if at.Name != "" {
		return false // The owner has set the addresses of a named listener.
	}
	isOutOfReach := func(node *metadata.Node) bool { return n.isOutOfReach(at, node.ID, node.KafkaAddr) }
	return n.shared.is(at.Local) || slices.ContainsFunc(n.view.Picture().NodesSorted(), isOutOfReach)
}

// isOutOfReach reports whether another node has no address for a client of the default Kafka listener.
func (n *Node) isOutOfReach(at kafka.Listener, node record.NodeID, listeners string) bool {
	if node == n.view.Self() {
		return false
	}
	registered, _, _ := strings.Cut(listeners, ",")
	address, _ := netip.ParseAddrPort(registered) // A name is that of another machine.
	isElsewhere := registered != "" && !address.Addr().IsLoopback()
	if isElsewhere && !at.Encrypted && n.ports.trust.ClientDemand().TLS {
		return true // The client is a program on this machine, which only this node serves without TLS.
	}
	target := nearest.Target{Node: node, Listener: nearest.Kafka, Registered: registered}
	return n.clientAddrs.book.IsOutOfReach(n.kafkaClient(at), n.advertised.Load().IP, target)
}

// dialRelay is wire.Config.Relay.
func (n *Node) dialRelay(ctx context.Context, addr string) (net.Conn, error) {
	if n.isOwnAddr(addr) {
		return nil, wire.ErrRelayToSelf
	}
	for _, node := range n.view.Picture().NodesSorted() {
		isSelf := node.ID == n.view.Self()
		target := nearest.Target{Node: node.ID, Self: isSelf, Listener: nearest.Native, Registered: node.NativeAddr}
		switch {
		case !n.clientAddrs.book.IsAddrOf(target, addr):
		case isSelf:
			return nil, wire.ErrRelayToSelf
		default:
			return n.dialForClient(ctx, node.ID)
		}
	}
	return nil, fmt.Errorf("%w: no node of this cluster has the address %.80q", record.ErrUnknownNode, addr)
}

func (n *Node) dialForClient(ctx context.Context, node record.NodeID) (net.Conn, error) {
	nc, err := n.ports.forwarder.Relay(ctx, node)
	if err != nil {
		return nil, fmt.Errorf("%w: %s cannot be reached from this node: %v", record.ErrNotReady, n.view.NodeText(node),
			err)
	}
	return nc, nil
}
