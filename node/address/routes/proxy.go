package routes

import (
	"context"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strings"

	"edged/node/address/nearest"
	"edged/node/metadata"
	"edged/record"
	"edged/transport/kafka"
	"edged/transport/wire"
)

// Proxies reports whether a Kafka client uses the whole cluster through this node.
func (g *Guide) Proxies(at kafka.Listener) bool {
	if g.Settings.Proxies(at.Name) {
		return true
	}
	if at.Name != "" {
		return false // The owner has set the addresses of a named listener.
	}
	isOutOfReach := func(node *metadata.Node) bool { return g.isOutOfReach(at, node.ID, node.KafkaAddr) }
	return g.isAtSharedAddr(at) || slices.ContainsFunc(g.View.Members(g.View.Picture()), isOutOfReach)
}

// isAtSharedAddr reports whether a client has come to the shared address, with a lease or after it. An address that
// was shared once may have become the machine's own.
func (g *Guide) isAtSharedAddr(at kafka.Listener) bool {
	if !g.Shared.Is(at.Local) {
		return false
	}
	addr := g.Shared.Last()
	isOffered := func(own nearest.Address) bool { return own.Prefix.Addr() == addr }
	isOwn := addr.String() == g.AdvertisedIP() || slices.ContainsFunc(g.book.Own().Addresses, isOffered)
	return g.Shared.Get().IsValid() || !isOwn
}

// isOutOfReach reports whether another node has no address for a client of the default Kafka listener.
func (g *Guide) isOutOfReach(at kafka.Listener, node record.NodeID, listeners string) bool {
	if node == g.View.Self() {
		return false
	}
	registered, _, _ := strings.Cut(listeners, ",")
	address, _ := netip.ParseAddrPort(registered) // A name is that of another machine.
	isElsewhere := registered != "" && !address.Addr().IsLoopback()
	if isElsewhere && !at.Encrypted && g.Trust().ClientDemand().TLS {
		return true // The client is a program on this machine, which only this node serves without TLS.
	}
	target := nearest.Target{Node: node, Listener: nearest.Kafka, Registered: registered}
	return g.book.IsOutOfReach(g.kafkaClient(at), g.AdvertisedIP(), target)
}

// DialRelay is wire.Broker.Relay.
func (g *Guide) DialRelay(ctx context.Context, addr string) (net.Conn, error) {
	if g.IsOwnAddr(addr) {
		return nil, wire.ErrRelayToSelf
	}
	switch node := g.nodeAt(addr); node {
	case record.NoNode:
		return nil, fmt.Errorf("%w: no node of this cluster has the address %.80q", record.ErrUnknownNode, addr)
	case g.View.Self():
		return nil, wire.ErrRelayToSelf
	default:
		return g.dialForClient(ctx, node)
	}
}

// nodeAt returns the node that clients know by a native address, or record.NoNode. A running node comes first, because
// a node that is off keeps an address that DHCP may have given to another node.
func (g *Guide) nodeAt(addr string) record.NodeID {
	off := record.NoNode
	up := g.View.Up()
	for _, node := range g.View.Picture().NodesSorted() {
		isSelf := node.ID == g.View.Self()
		target := nearest.Target{Node: node.ID, Self: isSelf, Listener: nearest.Native, Registered: node.NativeAddr}
		if !g.book.IsAddrOf(target, addr) {
			continue
		}
		isRunning := up[node.ID] && !g.View.DeclaredDead(node.ID)
		if isSelf || isRunning {
			return node.ID
		}
		off = node.ID
	}
	return off
}

func (g *Guide) dialForClient(ctx context.Context, node record.NodeID) (net.Conn, error) {
	nc, err := g.Relay(ctx, node)
	if err != nil {
		return nil, fmt.Errorf("%w: %s cannot be reached from this node: %v", record.ErrNotReady, g.View.NodeText(node),
			err)
	}
	return nc, nil
}
