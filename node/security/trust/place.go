package trust

import (
	"errors"
	"net"
	"net/http"
	"net/netip"
	"slices"

	"edged/gossip"
	"edged/internal/network/forwarded"
	"edged/internal/rights"
	"edged/node/board"
	"edged/node/config"
	"edged/node/metadata"
	"edged/node/security/pairing"
)

// This file decides whom a cluster without users serves. A client gets its place when it connects, and the policy
// refuses its requests if that place is not served. So the refusal can say why, in the client's protocol.

var errMoved = errors.New("the machines that need no password have changed")

// isOpenTo reports whether the entries of open-to include an address. interfaces are those of this machine.
func isOpenTo(entries []string, addr netip.Addr, interfaces func() []netip.Prefix) bool {
	return slices.ContainsFunc(entries, func(entry string) bool {
		switch entry {
		case config.OpenToAll:
			return true
		case config.OpenToLAN:
			return pairing.IsPrivate(addr.AsSlice()) || isOnLink(addr, interfaces())
		}
		return config.OpenNetwork(entry).Contains(addr)
	})
}

func (tr *Trust) isOpenTo(addr netip.Addr) bool {
	return isOpenTo(tr.Settings().OpenTo, addr, tr.machine.interfaces)
}

// IsOpenToOthers reports whether open-to includes any other machine. That has no effect once there is a user.
func (tr *Trust) IsOpenToOthers() bool {
	return slices.ContainsFunc(tr.Settings().OpenTo, func(entry string) bool {
		isOwnMachine := config.OpenNetwork(entry).Addr().IsLoopback() && !tr.machine.inContainer
		return entry != config.OpenToNone && !isOwnMachine
	})
}

// GatewayByLAN returns the gateway of this node's container, if only the entry lan lets that gateway in. It is ""
// otherwise.
func (tr *Trust) GatewayByLAN() string {
	if !tr.machine.inContainer || !tr.ServesAnyone() {
		return ""
	}
	return firstOnlyByLAN(tr.Settings().OpenTo, board.Gateways(), tr.machine.interfaces)
}

func firstOnlyByLAN(entries []string, addrs []netip.Addr, interfaces func() []netip.Prefix) string {
	others := slices.DeleteFunc(slices.Clone(entries), func(entry string) bool { return entry == config.OpenToLAN })
	for _, addr := range addrs {
		if isOpenTo(entries, addr, interfaces) && !isOpenTo(others, addr, interfaces) {
			return addr.String()
		}
	}
	return ""
}

// isHere reports whether the other end of a connection is on this machine.
func (tr *Trust) isHere(c *connection) bool {
	return !tr.machine.inContainer && (c.facts.local || tr.machine.isSelf(c.remote))
}

// isInvited reports whether a connection gets in from any machine. The handshake has verified its certificate.
func (c *connection) isInvited() bool {
	return c.facts.hasCertificate || c.listener.options().AllowsAnonymous()
}

// placeOf returns where the other end of a connection is now.
func (tr *Trust) placeOf(c *connection) rights.Place {
	switch {
	case tr.isHere(c):
		return rights.Here
	case c.isInvited(), tr.welcomesNodeAt(c.remote):
		return rights.Admitted
	case tr.machine.inContainer: // Every client may show the address of the host, and so of a node.
		return rights.Outside
	}
	return tr.placeAmongNodes(c.remote)
}

// placeAmongNodes admits the machines of the other nodes, whose programs follow redirects to this node.
func (tr *Trust) placeAmongNodes(addr netip.Addr) rights.Place {
	place := rights.Outside
	for _, n := range tr.View.Picture().NodesSorted() {
		if n.ID != tr.View.Self() && tr.hasAddress(n, addr) {
			place = placeBeside(n, tr.peers.Conn(n.ID) != nil, place)
		}
	}
	return place
}

// placeBeside returns the place of a machine that has the address of a node. place is what the other nodes at that
// address give. The machine of a witness has no right to records.
func placeBeside(n *metadata.Node, isConnected bool, place rights.Place) rights.Place {
	switch {
	case place == rights.Admitted:
		return place
	case !n.Witness && isConnected:
		return rights.Admitted
	case !n.Witness:
		return rights.Unconfirmed
	case isConnected && place == rights.Outside:
		return rights.AtWitness
	}
	return place
}

// hasAddress reports whether a node has said that an address is its own. The source of its connection does not show
// that, because a router may give that address to a whole network.
func (tr *Trust) hasAddress(n *metadata.Node, addr netip.Addr) bool {
	host, err := netip.ParseAddr(n.Host)
	if err != nil { // The node advertises a name.
		nc := tr.peers.Conn(n.ID)
		return nc != nil && ipOf(nc.RemoteAddr()) == addr && tr.isGossipedAt(n, addr)
	}
	return host == addr || (tr.AddressesOf != nil && slices.Contains(tr.AddressesOf(n.ID), addr))
}

// isGossipedAt reports whether gossip has a node at an address.
func (tr *Trust) isGossipedAt(n *metadata.Node, addr netip.Addr) bool {
	isThere := func(m gossip.Member) bool { return m.Node == n.ID && m.Host == addr.String() }
	return slices.ContainsFunc(tr.gossip.Members(), isThere)
}

// welcomesNode reports whether the other end of a connection may be a node without a credential.
func (tr *Trust) welcomesNode(c *connection) bool { return tr.isHere(c) || tr.welcomesNodeAt(c.remote) }

// welcomesNodeAt is welcomesNode for another machine. An open site keeps its members, whatever their addresses.
func (tr *Trust) welcomesNodeAt(addr netip.Addr) bool {
	if tr.isOpenTo(addr) {
		return true
	}
	isThere := func(n *metadata.Node) bool { return tr.hasAddress(n, addr) || tr.isGossipedAt(n, addr) }
	return tr.IsOpenToOthers() && slices.ContainsFunc(tr.View.Picture().NodesSorted(), isThere)
}

// takesGossipFrom reports whether an address may gossip without a secret. Nodes with certificates may be anywhere, and
// their connections prove what gossip only hints at.
func (tr *Trust) takesGossipFrom(addr netip.Addr) bool {
	return tr.nodeKeys() != nil || tr.machine.isSelf(addr) || (!tr.Closed() && tr.welcomesNodeAt(addr))
}

// PlaceOf returns where the client of an HTTP request is. A request that a proxy has passed on is from another machine,
// which open-to has to include as well as the proxy.
func (tr *Trust) PlaceOf(nc net.Conn, header http.Header) rights.Place {
	c := tr.find(nc)
	senders := forwarded.Senders(header)
	c.mu.Lock()
	defer c.mu.Unlock()
	c.proxied = nil
	switch {
	case len(senders) == 0, !c.place.IsServed():
		return c.place
	case c.isInvited():
		return rights.Admitted
	case !tr.isOpenBehindProxy(senders):
		return rights.Outside
	}
	c.proxied = senders
	return rights.Admitted
}

// isOpenBehindProxy reports whether open-to includes all senders of a request. A sender whom the proxy does not name
// counts as one of the LAN.
func (tr *Trust) isOpenBehindProxy(senders []netip.Addr) bool {
	isOpenToLAN := slices.Contains(tr.Settings().OpenTo, config.OpenToLAN)
	return !slices.ContainsFunc(senders, func(addr netip.Addr) bool {
		return !tr.isOpenTo(addr) && (addr.IsValid() || !isOpenToLAN)
	})
}

// hasMoved reports whether a client would get other rights by connecting again. The caller holds the connection's lock.
func (tr *Trust) hasMoved(c *connection, r rules) bool {
	isNode := c.use == forNodes || c.facts.wasNode
	signsInByFile := c.listener != nil && tr.Settings().MQTTUsers != ""
	if isNode || signsInByFile || r.hasUsers {
		return false
	}
	if !tr.isOpenBehindProxy(c.proxied) {
		return true
	}
	now := tr.placeOf(c)
	// A connection that outlasts the node on its machine is still from that machine.
	return now != rights.Unconfirmed && now.IsServed() != c.place.IsServed()
}
