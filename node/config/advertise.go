package config

import (
	"context"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strings"
	"time"
)

// virtualInterfaces has the prefixes of the names of bridges and tunnels to containers on the same machine. Their
// addresses are the same on many machines, and no other machine reaches them.
var virtualInterfaces = []string{"docker", "br-", "veth", "virbr", "cni", "flannel", "cali", "lxc", "podman"}

// Network is the part of the operating system that the search for the advertised address uses.
type Network struct {
	// Source returns the address that packets to other networks leave from, by the default route.
	Source func(family string) (netip.Addr, bool)
	// Addrs returns the addresses of all interfaces that are up and have a link.
	Addrs func() ([]IfaceAddr, error)
	// Resolve returns an address of a host name.
	Resolve func(name string) (netip.Addr, bool)
}

// IfaceAddr is an address of a network interface.
type IfaceAddr struct {
	Iface string
	Addr  netip.Addr
}

// Place is the advertised address: the one at which other machines reach this node.
type Place struct {
	Host string // for nodes and clients: an address, or the name that is set
	IP   string // for gossip, which takes no names
	Why  string // the reason, for people
	// Provisional says that it is loopback because there is no better address yet.
	Provisional bool
	// MayChange says that a later search may find another address.
	MayChange bool
}

const loopback = "127.0.0.1"

// AdvertiseHost returns the host that other machines connect to, and the reason for it. See Place.
func (c Config) AdvertiseHost() (host, why string, err error) {
	p, err := c.Place(SystemNetwork())
	return p.Host, p.Why, err
}

// NextPlace repeats the search for a node that advertises now. It returns now while that address is still valid.
//
// An address that is still on an interface with a link stays, even if the default route uses another one: each change
// costs the other nodes a connection. If the search finds only loopback, the last good address stays too.
func (c Config) NextPlace(now Place, nw Network) (Place, error) {
	next, err := c.Place(nw)
	if err != nil || next.Provisional || now.Host == next.Host && now.IP == next.IP {
		return now, err
	}
	if now.Provisional || now.Host != now.IP || c.Advertise != "" {
		return next, nil
	}
	addrs, err := nw.Addrs()
	ip, _ := netip.ParseAddr(now.IP)
	if err != nil || slices.ContainsFunc(addrs, func(a IfaceAddr) bool { return a.Addr == ip }) {
		return now, nil
	}
	return next, nil
}

// Place returns the advertised address. It is Advertise if that is set, or else the one address that the listeners are
// bound to. With wildcard listeners it is the source address of the default route, or else the machine's only address.
// Several equally good addresses are an error. Without a network it is loopback, provisionally.
//
// The error may go away by itself while a machine boots, so it is no *Error.
func (c Config) Place(nw Network) (Place, error) {
	if c.Advertise != "" {
		return explicitAddr(c.Advertise, nw)
	}
	var bound []string
	for _, a := range []string{c.NativeAddr, c.GossipAddr, c.KafkaAddr} {
		h, _, err := splitAddr(a)
		if err != nil {
			return Place{}, fmt.Errorf("%q: %w", a, err)
		}
		if !wildcard(h) && !slices.Contains(bound, h) {
			bound = append(bound, h)
		}
	}
	switch len(bound) {
	case 0:
		return guessedAddr(nw)
	case 1:
		return configuredAddr(bound[0], "the listeners are bound to it", nw), nil
	}
	return Place{}, fmt.Errorf("the listeners are bound to different addresses (%s); say with --advertise which one others reach", strings.Join(bound, ", "))
}

// configuredAddr returns the Place for a configured address or host name. The name may not resolve yet.
func configuredAddr(host, why string, nw Network) Place {
	if _, err := netip.ParseAddr(host); err == nil {
		return Place{Host: host, IP: host, Why: why}
	}
	if ip, ok := nw.Resolve(host); ok {
		return Place{Host: host, IP: ip.String(), Why: why, MayChange: true}
	}
	return Place{Host: host, IP: loopback, Why: why + "; it does not resolve yet, so other nodes cannot find this one", Provisional: true, MayChange: true}
}

// provisionalAddr returns the provisional loopback Place of a machine that has no address yet.
func provisionalAddr(why string) Place {
	return Place{Host: loopback, IP: loopback, Why: why + ": other machines cannot reach this node until there is one", Provisional: true, MayChange: true}
}

func explicitAddr(a string, nw Network) (Place, error) {
	a = strings.Trim(a, "[]")
	if _, err := netip.ParseAddr(a); err == nil {
		return configuredAddr(a, "set", nw), nil
	}
	addrs, err := nw.Addrs()
	if err != nil {
		return Place{}, err
	}
	var found []netip.Addr
	known := false
	for _, ia := range addrs {
		if ia.Iface == a {
			known = true
			if reachable(ia.Addr) {
				found = append(found, ia.Addr)
			}
		}
	}
	switch {
	case len(found) > 0:
		slices.SortStableFunc(found, v4First)
		return interfaceAddr(found[0], "address of the interface "+a), nil
	case known:
		return provisionalAddr("the interface " + a + " has no address that others can reach yet"), nil
	}
	return configuredAddr(a, "set", nw), nil // a host name
}

// interfaceAddr returns the Place for an address that was found on an interface, and may go away.
func interfaceAddr(a netip.Addr, why string) Place {
	return Place{Host: a.String(), IP: a.String(), Why: why, MayChange: true}
}

func guessedAddr(nw Network) (Place, error) {
	for _, family := range []string{"udp4", "udp6"} {
		if a, ok := nw.Source(family); ok && reachable(a) {
			return interfaceAddr(a, "the default route leaves from it"), nil
		}
	}
	addrs, err := nw.Addrs()
	if err != nil {
		return Place{}, err
	}
	var found []IfaceAddr
	for _, ia := range addrs {
		virtual := slices.ContainsFunc(virtualInterfaces, func(p string) bool { return strings.HasPrefix(ia.Iface, p) })
		if reachable(ia.Addr) && !virtual {
			found = append(found, ia)
		}
	}
	// A machine commonly has an IPv4 and IPv6 addresses on one interface: IPv4 first,
	// as long as there is only one of it.
	if v4 := slices.DeleteFunc(slices.Clone(found), func(ia IfaceAddr) bool { return !ia.Addr.Is4() }); len(v4) > 0 {
		found = v4
	} else if len(found) > 1 && !slices.ContainsFunc(found, func(ia IfaceAddr) bool { return ia.Iface != found[0].Iface }) {
		// Several IPv6 addresses on one interface are usual. A unique local one outlasts the provider's prefix.
		i := max(0, slices.IndexFunc(found, func(ia IfaceAddr) bool { return ia.Addr.IsPrivate() }))
		return interfaceAddr(found[i].Addr, "address of the only network, on "+found[i].Iface), nil
	}
	switch len(found) {
	case 0:
		return provisionalAddr("this machine has no network address yet"), nil
	case 1:
		return interfaceAddr(found[0].Addr, "the only address of this machine, on "+found[0].Iface), nil
	}
	var list []string
	for _, ia := range found {
		list = append(list, ia.Iface+" "+ia.Addr.String())
	}
	return Place{}, fmt.Errorf("this machine has several addresses (%s) and no default route says which one others reach; set --advertise to an address or an interface", strings.Join(list, ", "))
}

// reachable reports whether another machine may be able to connect to a.
func reachable(a netip.Addr) bool { return a.IsGlobalUnicast() }

func v4First(a, b netip.Addr) int {
	switch {
	case a.Is4() == b.Is4():
		return 0
	case a.Is4():
		return -1
	}
	return 1
}

// SystemNetwork returns the network of this machine.
func SystemNetwork() Network {
	return Network{Source: routeSource, Addrs: interfaceAddrs, Resolve: resolveHost}
}

// resolveTimeout is how long a name may take to resolve.
const resolveTimeout = 5 * time.Second

func resolveHost(name string) (netip.Addr, bool) {
	ctx, cancel := context.WithTimeout(context.Background(), resolveTimeout)
	defer cancel()
	for _, family := range []string{"ip4", "ip6"} {
		if ips, err := net.DefaultResolver.LookupNetIP(ctx, family, name); err == nil && len(ips) > 0 {
			return ips[0].Unmap(), true
		}
	}
	return netip.Addr{}, false
}

// routeSource asks the kernel for its choice: connecting a UDP socket looks up the route and sends nothing. The
// addresses are reserved for documentation, and no network has them.
func routeSource(family string) (netip.Addr, bool) {
	target := "192.0.2.1:9"
	if family == "udp6" {
		target = "[2001:db8::1]:9"
	}
	conn, err := net.Dial(family, target)
	if err != nil {
		return netip.Addr{}, false
	}
	defer conn.Close()
	ap, err := netip.ParseAddrPort(conn.LocalAddr().String())
	return ap.Addr().Unmap(), err == nil
}

func interfaceAddrs() ([]IfaceAddr, error) {
	ifaces, err := net.Interfaces()
	if err != nil {
		return nil, err
	}
	var all []IfaceAddr
	for _, i := range ifaces {
		if i.Flags&net.FlagUp == 0 || i.Flags&net.FlagRunning == 0 {
			continue
		}
		addrs, err := i.Addrs()
		if err != nil {
			return nil, err
		}
		var prefixes []netip.Prefix
		for _, a := range addrs {
			if p, err := netip.ParsePrefix(a.String()); err == nil {
				prefixes = append(prefixes, p)
			}
		}
		for _, p := range prefixes {
			if !isShared(p, prefixes) {
				all = append(all, IfaceAddr{i.Name, p.Addr().Unmap()})
			}
		}
	}
	return all, nil
}

// isShared reports whether an address of an interface is one that moves between machines, as keepalived adds it: an IPv4
// address with /32, inside the network of another address there.
func isShared(p netip.Prefix, all []netip.Prefix) bool {
	return p.Addr().Is4() && p.IsSingleIP() &&
		slices.ContainsFunc(all, func(own netip.Prefix) bool { return !own.IsSingleIP() && own.Contains(p.Addr()) })
}
