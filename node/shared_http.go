package node

import (
	"net"
	"net/netip"
	"strconv"

	"edged/internal/base/bind"
	"edged/internal/cluster/routes"
)

// opensSharedHTTP reports whether the node serves HTTP at the shared address, beside the default of http-addr. That
// default is on loopback, and the owner who shares an address expects the page there. A set http-addr holds as it is.
func (n *Node) opensSharedHTTP() bool {
	return n.shared.Get().IsValid() && !n.cfg.Explicit("http-addr") && !routes.ListensEverywhere(n.cfg.HTTPAddr)
}

// serveSharedHTTP serves HTTP at the shared address until stop is called, if opensSharedHTTP says so.
func (n *Node) serveSharedHTTP(addr netip.Addr) (stop func()) {
	if !n.opensSharedHTTP() {
		return func() {}
	}
	hostPort := net.JoinHostPort(addr.String(), strconv.Itoa(int(portOf(n.ports.http.Addr()))))
	ln, err := bind.Ahead(n.ctx, hostPort)
	if err != nil {
		n.log.Warn("HTTP is not served at the shared address", "addr", hostPort, "err", inLine(err))
		return func() {}
	}
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		_ = n.ports.httpAccept.Serve(ln) // Its error is that of the close below.
	}()
	return func() {
		_ = ln.Close() // The node may have closed it already.
		<-ended
	}
}

// closedAtShared returns the settings that keep a protocol from the shared address.
func (n *Node) closedAtShared() (settings []string) {
	if !routes.ListensEverywhere(n.cfg.KafkaAddr) {
		settings = append(settings, "kafka-addr")
	}
	if !routes.ListensEverywhere(n.cfg.HTTPAddr) && !n.opensSharedHTTP() {
		settings = append(settings, "http-addr")
	}
	_, _, err := net.SplitHostPort(n.cfg.MQTTAddr)
	if isOn := err == nil; isOn && !routes.ListensEverywhere(n.cfg.MQTTAddr) {
		settings = append(settings, "mqtt-addr")
	}
	return settings
}
