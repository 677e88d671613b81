package config

import (
	"cmp"
	"context"
	"fmt"
	"net"
	"net/netip"
	"regexp"
	"slices"
	"strings"
	"time"
)

// virtualInterfaces has the prefixes of the names of bridges and tunnels to containers on the same machine. Their
// addresses are the same on many machines, and no other machine reaches them.
var virtualInterfaces = []string{"docker", "br-", "veth", "virbr", "cni", "flannel", "cali", "lxc", "podman"}

// tunnelInterfaces has the prefixes of the names of VPNs and mobile links. Nodes of one site rarely meet on those.
var tunnelInterfaces = []string{"wg", "tun", "tap", "utun", "tailscale", "zt", "ppp", "ww"}

// wirelessInterfaces has the prefixes of the names of Wi-Fi interfaces. A gateway's hotspot is one of them.
var wirelessInterfaces = []string{"wl", "ap", "uap"}

// interfaceName matches the names that Linux and VPNs give to interfaces.
var interfaceName = regexp.MustCompile(`^((eth|en[dops]|wl[op]|wlan|wwan|wg|tun|tap|tailscale|ppp|usb|` +
	`br|bond|vlan|u?ap)[0-9][0-9a-z]*|(enx|wlx)[0-9a-f]{12})(\.[0-9]+)?$`)

// Network is the part of the operating system that the search for the advertised address uses.
type Network struct {
	// Source returns the address that packets to other networks leave from, by the default route.
	Source func(family string) (netip.Addr, bool)
	// Addrs returns the addresses of all interfaces that are up and have a link.
	Addrs func() ([]IfaceAddr, error)
	// Resolve returns an address of a host name.
	Resolve func(name string) (netip.Addr, bool)
	// Toward returns the address of this machine on the network of a peer. It is false if only the default route leads
	// there, or no route. It may be nil.
	Toward func(peer netip.Addr) (netip.Addr, bool)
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

// NextPlace repeats the search for a node that advertises now. The result does not depend on the order in which the
// addresses have appeared. But if the search finds only loopback, the last good address stays.
func (c Config) NextPlace(now Place, nw Network) (Place, error) {
	next, err := c.Place(nw)
	unchanged := now.Host == next.Host && now.IP == next.IP && !now.Provisional
	if err != nil || next.Provisional || unchanged {
		return now, err
	}
	return next, nil
}

// Place returns the advertised address. It is Advertise if that is set, or else the one address that the listeners are
// bound to. With wildcard listeners it is the source address of the default route, or else the first of the machine's
// addresses in a fixed order. Without a network it is loopback, provisionally.
//
// It returns an error if the listeners are bound to different addresses, or if the interfaces cannot be read.
func (c Config) Place(nw Network) (Place, error) {
	if c.Advertise != "" {
		return explicitAddr(c.Advertise, nw)
	}
	var bound []string
	for _, a := range []string{c.NativeAddr, c.GossipAddr, c.KafkaAddr} {
		h, _, err := splitAddr(a, "PORT")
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
	why = "the name " + host + " does not resolve yet, so other nodes cannot find this node"
	return Place{Host: host, IP: loopback, Why: why, Provisional: true, MayChange: true}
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
	named := configuredAddr(a, "set", nw)
	if named.Provisional && interfaceName.MatchString(a) { // Clients could do nothing with that name.
		return provisionalAddr("the interface " + a + " has no address that others can reach yet"), nil
	}
	return named, nil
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
		if reachable(ia.Addr) && !ia.isAmong(virtualInterfaces) {
			found = append(found, ia)
		}
	}
	if len(found) == 0 {
		return provisionalAddr("this machine has no network address yet"), nil
	}
	best := slices.MinFunc(found, likelierLAN)
	if len(found) == 1 {
		return interfaceAddr(best.Addr, "the only address of this machine, on "+best.Iface), nil
	}
	return interfaceAddr(best.Addr, "address of "+best.Iface+", since there is no default route"), nil
}

// isAmong reports whether the name of the interface has one of the prefixes.
func (ia IfaceAddr) isAmong(prefixes []string) bool {
	return slices.ContainsFunc(prefixes, func(p string) bool { return strings.HasPrefix(ia.Iface, p) })
}

// likelierLAN orders addresses so that the first is most likely that of the site's LAN. The order is total, so the
// order in which the kernel lists the addresses does not matter. A VPN or a mobile link comes last. Among the
// addresses of one IP version, a cable comes before Wi-Fi.
func likelierLAN(a, b IfaceAddr) int {
	return cmp.Or(
		falseFirst(a.isAmong(tunnelInterfaces), b.isAmong(tunnelInterfaces)),
		v4First(a.Addr, b.Addr),
		falseFirst(a.isAmong(wirelessInterfaces), b.isAmong(wirelessInterfaces)),
		// A private address is no uplink's, and a unique local one outlasts the provider's prefix.
		falseFirst(!a.Addr.IsPrivate(), !b.Addr.IsPrivate()),
		strings.Compare(a.Iface, b.Iface),
		a.Addr.Compare(b.Addr),
	)
}

func falseFirst(a, b bool) int {
	switch {
	case a == b:
		return 0
	case b:
		return -1
	}
	return 1
}

// reachable reports whether another machine may be able to connect to a.
func reachable(a netip.Addr) bool { return a.IsGlobalUnicast() }

func v4First(a, b netip.Addr) int { return falseFirst(!a.Is4(), !b.Is4()) }

// SystemNetwork returns the network of this machine.
func SystemNetwork() Network {
	return Network{Source: routeSource, Addrs: interfaceAddrs, Resolve: resolveHost, Toward: sourceToward}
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
	return sourceFor(family, target)
}

// sourceToward is Network.Toward.
func sourceToward(peer netip.Addr) (netip.Addr, bool) {
	family := "udp6"
	if peer.Is4() {
		family = "udp4"
	}
	const discardPort = 9
	source, ok := sourceFor(family, netip.AddrPortFrom(peer, discardPort).String())
	if !ok {
		return netip.Addr{}, false
	}
	if byDefault, _ := routeSource(family); source != byDefault {
		return source, true
	}
	addrs, _ := net.InterfaceAddrs() // After an error the peer is not known to be near.
	return source, slices.ContainsFunc(addrs, func(a net.Addr) bool {
		network, err := netip.ParsePrefix(a.String())
		return err == nil && network.Addr() == source && network.Contains(peer)
	})
}

// sourceFor returns the address from which packets to a target would leave.
func sourceFor(family, target string) (netip.Addr, bool) {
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
