package node

import (
	"net"
	"net/netip"
	"slices"

	"edged/internal/access/users"
	"edged/internal/listener"
	"edged/node/config"
	"edged/rights"
	"edged/transport/wire"
)

// openUsers makes the part that changes users, rules and quotas. Trust must exist.
func (n *Node) openUsers() {
	n.users = users.New(users.Config{
		View: n.view, Trust: n.ports.trust, Events: n.eventLog(),
		Member: n.notMember, Propose: n.propose, RequireFeature: n.requireFeature, EnableFeature: n.enableOnUse,
	})
}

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
	return slices.Concat(n.ports.trust.Warnings(), n.witnessWarnings(), n.readableSecrets(n.bridges.Specs()))
}

// followPolicy does what a change of the users and rules asks for beside the answers to new requests.
func (n *Node) followPolicy(p *rights.Policy) {
	n.ports.trust.EndReplaced()
	was := n.ports.policy.Swap(p)
	if was == p || was == nil && !p.Closed() && !p.HasAnonymousRules() {
		return
	}
	n.ports.wire.Recheck()
	n.ports.kafkaServer.Recheck()
	n.ports.web.Recheck()
	if n.ports.mqttServer != nil {
		n.ports.mqttServer.Recheck()
	}
	if p.Closed() && !was.Closed() { // connections from before are not authenticated
		n.peers.Renew(func(nc net.Conn) bool { return n.ports.trust.Caller(nc).Who.By == rights.Nothing })
		n.ports.forwarder.Renew() // new connections authenticate this node
	}
}
