package node

import (
	"net"
	"net/netip"

	"edged/internal/listener"
	"edged/node/config"
	"edged/transport/wire"
)

// describePorts returns each port that reaches records, and what it demands of a client.
func (n *Node) describePorts() (out []wire.Port) {
	certificate, password := n.live.Load().TLSRequire == config.RequireCert, n.ports.trust.Closed()
	tls, _ := n.ports.trust.DefaultListener().Demands()
	add := func(protocol string, ln net.Listener, password bool) {
		addr, err := netip.ParseAddrPort(ln.Addr().String())
		out = append(out, wire.Port{
			Protocol: protocol, Number: int32(portOf(ln.Addr())), Loopback: err == nil && addr.Addr().Unmap().IsLoopback(),
			Password: password, Certificate: certificate, TLS: tls,
		})
	}
	add("native", n.ports.native, password)
	for _, l := range n.ports.kafka {
		add("Kafka", l.ln, password)
	}
	add("HTTP", n.ports.http, password)
	for _, l := range n.ports.mqtt {
		add("MQTT", l.ln, !n.ports.mqttServer.IsOpen(l.signIn()))
		p := &out[len(out)-1]
		p.TLS, p.Certificate = l.Demands()
		p.Anonymous = p.Password && l.AllowsAnonymous()
		p.Password = p.Password && l.ClientCert != listener.CertUser
	}
	return out
}

// warnings returns what an operator should change, although the node works.
func (n *Node) warnings() []string {
	return append(n.ports.trust.Warnings(), n.readableSecrets(n.bridges.Specs())...)
}
