package node

import (
	"context"
	"net"

	"edged/internal/cluster/routes"
	"edged/node/trust"
	"edged/record"
	"edged/transport"
	"edged/transport/kafka"
	"edged/transport/peer"
)

// openRoutes makes the part that tells clients where the nodes are. It comes before the ports, which all use it.
func (n *Node) openRoutes() {
	n.routes = routes.New(routes.Config{
		Settings: n.cfg, Simulated: n.stateDir() == "", View: n.view, Progress: n.progress, Shared: &n.shared,
		IsOwnAddr:      n.isOwnAddr,
		Trust:          func() *trust.Trust { return n.ports.trust },
		Peers:          func() *peer.Transport { return n.peers },
		AdvertisedIP:   func() string { return n.advertised.Load().IP },
		KafkaPort:      func() uint16 { return portOf(n.ports.kafka[0].ln.Addr()) },
		NetworkChanges: func(ctx context.Context) <-chan struct{} { return networkChanges(ctx, &n.wg) },
		HostsChanged:   func() { n.pairer.Wake() },
		ReviewProxying: func() { n.ports.kafkaServer.ReviewProxying(n.routes.Proxies) },
		Relay: func(ctx context.Context, to record.NodeID) (net.Conn, error) {
			return n.ports.forwarder.Relay(ctx, to)
		},
	})
}

// kafkaHandler returns the handler of a Kafka listener, which decides for each connection whether it is proxied.
func (n *Node) kafkaHandler(name string) transport.Handler {
	direct := n.ports.kafkaServer.Handler(name)
	proxied := n.ports.kafkaServer.ProxyHandler(name)
	return func(nc net.Conn) {
		at := kafka.Listener{Name: name, Local: nc.LocalAddr().String(), Remote: nc.RemoteAddr().String()}
		at.Encrypted = n.ports.trust.Caller(nc).Private
		switch {
		case n.shared.Refuses(at.Local):
			_ = nc.Close() // The client connects again, and then reaches the next holder.
		case n.routes.Proxies(at):
			proxied(nc)
		default:
			direct(nc)
		}
	}
}
