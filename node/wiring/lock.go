package wiring

import (
	"context"
	"net"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"time"

	"edged/internal/admin"
	"edged/internal/fanout"
	"edged/internal/network/bind"
	"edged/node/address/routes"
	"edged/node/config"
	"edged/node/metadata"
	"edged/node/security/lock"
	"edged/node/security/pairing"
	"edged/transport/rpc"
)

const callLock = rpc.Call[rpc.Nothing, lock.Node](rpc.Lock)

// lockTimeout is how long a node waits for the lock of another node. The page waits for the answer.
const lockTimeout = time.Second

// describeLockTo handles lock.Describe.
func (n *Node) describeLockTo(ctx context.Context, caller admin.Caller, _ struct{}) (lock.Cluster, error) {
	cluster, err := n.describeLock(ctx, struct{}{})
	cluster.UsersWithheld = !caller.Reader().SeesUsers()
	return cluster, err
}

// describeLock asks all nodes what they require.
func (n *Node) describeLock(ctx context.Context, _ struct{}) (lock.Cluster, error) {
	if err := n.notMember(); err != nil {
		return lock.Cluster{}, err
	}
	nodes := n.view.Members(n.view.Picture())
	cluster := lock.Cluster{HasUsers: n.ports.trust.Closed(), Nodes: make([]lock.Node, len(nodes))}
	for i, answer := range fanout.Ask(ctx, lockTimeout, nodes, n.askLock) {
		cluster.Nodes[i] = lockOf(answer.Node, answer.Value, answer.Err)
	}
	slices.SortStableFunc(cluster.Nodes, func(a, b lock.Node) int { return strings.Compare(a.Name, b.Name) })
	return cluster, nil
}

// askLock asks one node what it requires.
func (n *Node) askLock(ctx context.Context, node *metadata.Node) (lock.Node, error) {
	if node.ID == n.view.Self() {
		return n.ownLock(rpc.Nothing{}), nil
	}
	return callLock.Send(ctx, n.peers, node.ID, rpc.Nothing{})
}

// lockOf returns a node's entry in the listing, from the results of askLock.
func lockOf(node *metadata.Node, answer lock.Node, err error) lock.Node {
	if err != nil {
		answer = lock.Node{State: lock.Away, Ports: []lock.Port{}}
	}
	answer.ID = node.ID
	answer.Name = node.Name
	return answer
}

// ownLock describes what this node requires now.
func (n *Node) ownLock(rpc.Nothing) lock.Node {
	return lock.Node{
		State:     lock.Running,
		Ports:     append(n.clientPorts(), n.nodePort(), n.gossipPort()),
		Paired:    n.live.Load().Paired("tls-cert"),
		OpenCodes: n.pairer.OpenCodes(),

		PublicAddress: n.publicAddress(),
		OpenTo:        n.openTo(),
		OpenGateway:   n.ports.trust.GatewayByLAN(),
	}
}

// openTo returns the entries of open-to in order, and never none at all.
func (n *Node) openTo() []string {
	if entries := n.live.Load().OpenTo; len(entries) > 0 {
		return slices.Compact(slices.Sorted(slices.Values(entries)))
	}
	return []string{config.OpenToNone}
}

// publicAddress returns an address of this machine that the internet routes to and that a port listens on, or "".
func (n *Node) publicAddress() string {
	ports := []string{n.cfg.NativeAddr, n.cfg.KafkaAddr, n.cfg.HTTPAddr, n.cfg.MQTTAddr}
	for _, l := range n.ports.trust.Listeners() {
		ports = append(ports, l.Addr)
	}
	if n.stateDir() == "" { // A simulated node has no machine.
		return ""
	}
	all, _ := routes.MachineAddresses() // The routes report the error.
	for _, a := range all {
		ip := a.Prefix.Addr()
		isPublic := ip.IsGlobalUnicast() && !pairing.IsPrivate(ip.AsSlice())
		if isPublic && slices.ContainsFunc(ports, func(port string) bool { return listensAt(port, ip.String()) }) {
			return ip.String()
		}
	}
	return ""
}

// listensAt reports whether the host:port of a listener includes an address of this machine.
func listensAt(listener, ip string) bool {
	host, _, _ := net.SplitHostPort(listener) // A port that is off has no host.
	return ip != "" && (host == ip || routes.ListensEverywhere(listener))
}

// gossipPort describes the port of gossip. A reload can add the secret, and cannot take it away.
func (n *Node) gossipPort() lock.Port {
	bound, _, _ := net.SplitHostPort(n.cfg.GossipAddr) // Validate has checked the address.
	ip, _ := netip.ParseAddr(bound)
	_, port, _ := net.SplitHostPort(n.gossip.Addr())
	number, _ := strconv.ParseInt(port, 10, 32)
	p := lock.Port{
		Protocol: lock.Gossip,
		Number:   int32(number),
		Loopback: bound == "localhost" || ip.Unmap().IsLoopback(),
	}
	p.Secret = n.live.Load().ClusterSecretFile != "" || n.ports.trust.ScreensGossip()
	return p
}

// clientPorts describes the ports of clients by what they admit.
func (n *Node) clientPorts() (all []lock.Port) {
	for _, p := range n.describePorts() {
		all = append(all, lock.Port{
			Protocol:  p.Protocol,
			Number:    p.Number,
			Loopback:  p.Loopback,
			Needs:     lock.Needs{Password: p.Password, TLS: p.TLS, Certificate: p.Certificate},
			Anonymous: p.Anonymous,
			NodesOnly: isForNodesOnly(p, n.ports.trust),
		})
	}
	ignoresPasswords := n.mqtt.ignoresPasswords()
	firstMQTT := len(all) - len(ignoresPasswords) // The listeners come last, in their order.
	mqttPorts := all[firstMQTT:]
	public := n.publicAddress()
	for i, ignores := range ignoresPasswords {
		p, l := &mqttPorts[i], n.mqtt.listeners[i]
		if ignores {
			p.Password = false
		}
		p.NodesOnly = n.mqtt.isForNodesOnly(l)
		p.NeedsAnonymousRule = l.AllowsAnonymous()
		p.PublicAnonymous = l.AllowsAnonymous() && !p.Certificate && listensAt(l.Addr, public)
	}
	http := all[slices.IndexFunc(all, func(p lock.Port) bool { return p.Protocol == lock.HTTP })]
	all = append(all, n.metricsPort(http))
	if !n.live.Load().LacksRequiredCertificate() {
		return all
	}
	for i, p := range all {
		hasOwnCertificate := p.Protocol == lock.MQTT && n.mqtt.listeners[i-firstMQTT].Cert != ""
		if !hasOwnCertificate {
			all[i] = forOwnMachine(p)
		}
	}
	return all
}

// forOwnMachine describes a port that refuses every other machine, because it lacks the certificate for tls-require.
func forOwnMachine(p lock.Port) lock.Port {
	p.Loopback = true
	p.TLS = false
	p.NodesOnly = false
	p.PublicAnonymous = false
	return p
}

// metricsPort describes the HTTP port as a scraper of the metrics finds it.
func (n *Node) metricsPort(http lock.Port) lock.Port {
	demand := n.ports.trust.MetricsDemand()
	return lock.Port{
		Protocol: lock.Metrics,
		Number:   http.Number,
		Loopback: http.Loopback,
		Needs:    lock.Needs{Password: http.Password, TLS: demand.TLS, Certificate: demand.Certificate},

		NodesOnly: http.NodesOnly,
	}
}

// nodePort describes the native port as another node finds it.
func (n *Node) nodePort() lock.Port {
	addr, _ := netip.ParseAddrPort(n.ports.native.Addr().String()) // An address that is not bound yet is no loopback.
	certificate, secret := n.ports.trust.NodeDemand()
	return lock.Port{
		Protocol: lock.Nodes,
		Number:   int32(bind.PortOf(n.ports.native.Addr())),
		Loopback: addr.Addr().Unmap().IsLoopback(),
		Needs:    lock.Needs{TLS: certificate, Certificate: certificate, Secret: secret},
	}
}
