package pairer

import (
	"net"
	"net/netip"
	"slices"

	"edged/internal/system/statefile"
	"edged/node/config"
	"edged/node/security/pairing"
)

// Advertised returns the address that a node advertises. now is its present one, or nil at the start.
//
// The default route of a gateway leads to LTE or a VPN, and comes and goes. So the interface of pairing counts first,
// and then the network on which the other nodes are. Settings override all three. The whole order is:
//
//  1. The setting advertise.
//  2. The address that native-addr, gossip-addr or kafka-addr is bound to.
//  3. The node's address on the interface over which it was paired.
//  4. Its address on the network of the join addresses, or else of the other nodes, or else of the join names.
//  5. The address of its default route.
//  6. Any other address: a cable before Wi-Fi, and both before a VPN or a mobile link.
func Advertised(cfg config.Config, data statefile.Dir, nw config.Network, now *config.Place) (p config.Place, err error) {
	why := ""
	if cfg.Advertise == "" {
		nw, why, err = narrow(cfg, data, nw)
		if err != nil {
			return p, err
		}
	}
	if now == nil {
		p, err = cfg.Place(nw)
	} else if p, err = cfg.NextPlace(*now, nw); p == *now {
		return p, err
	}
	if why != "" && p.MayChange && p.Host == p.IP {
		p.Why = why
	}
	return p, err
}

// narrow returns a network with only the addresses at which other nodes are known to reach this node, and the reason.
// Without such knowledge it returns nw and no reason.
func narrow(cfg config.Config, data statefile.Dir, nw config.Network) (_ config.Network, why string, _ error) {
	// Without any address, only a node that has to choose one falls back to loopback.
	if p, err := cfg.Place(only(nil)); err != nil || !p.Provisional || p.Host != p.IP {
		return nw, "", err
	}
	all, err := nw.Addrs()
	if err != nil {
		return nw, "", err
	}
	if via := pairing.ReadVia(data); via.Interface != "" {
		if paired := candidates(via, all); len(paired) > 0 {
			nw = only(paired)
			nw.Source = func(string) (netip.Addr, bool) { return paired[0].Addr, true }
			return nw, "this node was paired over " + paired[0].Iface, nil
		}
	}
	beside := only(besideCluster(cfg.JoinAddresses(), data, nw, all))
	if p, err := cfg.Place(beside); err != nil || p.Provisional { // No evidence, or only of a container's network.
		return nw, "", err
	}
	return beside, "other nodes are on its network", nil
}

// only returns a network that has just the given addresses, with no default route and no names.
func only(addrs []config.IfaceAddr) config.Network {
	none := func(string) (netip.Addr, bool) { return netip.Addr{}, false }
	return config.Network{Source: none, Resolve: none, Addrs: func() ([]config.IfaceAddr, error) { return addrs, nil }}
}

// candidates returns the address of pairing while the machine has it. Otherwise it returns those of its interface, if
// possible of the same IP version. An address near that of pairing counts on any interface, because an upgrade or another
// adapter changes the name.
func candidates(via pairing.Via, all []config.IfaceAddr) []config.IfaceAddr {
	var same, near, other []config.IfaceAddr
	network, _ := via.Addr.Prefix(min(via.Addr.BitLen()-8, 64)) // the usual size of a LAN: /24 or /64
	for _, a := range all {
		switch {
		case a.Addr == via.Addr:
			return []config.IfaceAddr{a}
		case a.Iface != via.Interface && network.Contains(a.Addr):
			near = append(near, a)
		case a.Iface != via.Interface || !a.Addr.IsGlobalUnicast():
		case a.Addr.Is4() == via.Addr.Is4():
			same = append(same, a)
		default:
			other = append(other, a)
		}
	}
	if len(same) > 0 {
		return same
	}
	if len(near) > 0 {
		return near
	}
	return other
}

// maxOtherHosts bounds the result of otherHosts.
const maxOtherHosts = 4

// otherHosts returns an address on each further interface of a single node that has guessed the one it advertises. Such a
// node cannot know on which network its devices are.
func (s *Service) otherHosts() []string {
	if s.Simulated || s.Initial.Advertise != "" || len(s.View.Picture().NodesSorted()) > 1 {
		return nil
	}
	all, _ := config.SystemNetwork().Addrs() // after an error there is only the advertised one
	return hostsBeside(s.Initial, s.Place().IP, all)
}

// hostsBeside returns what the node would advertise on each interface if it had no other, except for its own address.
func hostsBeside(cfg config.Config, own string, all []config.IfaceAddr) (hosts []string) {
	for _, a := range all {
		ofInterface := slices.DeleteFunc(slices.Clone(all), func(o config.IfaceAddr) bool { return o.Iface != a.Iface })
		p, err := cfg.Place(only(ofInterface))
		if err == nil && !p.Provisional && p.IP != own && !slices.Contains(hosts, p.IP) && len(hosts) < maxOtherHosts {
			hosts = append(hosts, p.IP)
		}
	}
	return hosts
}

// via is viaOf for a node that is on the networks of the machine.
func (s *Service) via(nc net.Conn) (_ pairing.Via, ok bool) {
	if s.Simulated {
		return pairing.Via{}, false
	}
	return viaOf(nc)
}

// viaOf returns the interface that leads to the other end of a connection. The local address would not tell: a gateway
// also accepts connections to its LTE address from its LAN.
func viaOf(nc net.Conn) (_ pairing.Via, ok bool) {
	route, err := net.Dial("udp", nc.RemoteAddr().String()) // it sends nothing
	if err != nil {
		return pairing.Via{}, false
	}
	defer func() { _ = route.Close() }()
	source, _ := netip.ParseAddrPort(route.LocalAddr().String()) // after an error nothing matches, here and below
	all, _ := config.SystemNetwork().Addrs()
	i := slices.IndexFunc(all, func(a config.IfaceAddr) bool { return a.Addr == source.Addr() && a.Addr.IsGlobalUnicast() })
	if i < 0 {
		return pairing.Via{}, false
	}
	return pairing.Via{Interface: all[i].Iface, Addr: all[i].Addr}, true
}

// advertiseTo moves a single node to the network of the device that it pairs. A node with peers stays where they reach it.
func (s *Service) advertiseTo(device net.Conn) error {
	via, ok := s.via(device)
	if !ok || len(s.View.Picture().NodesSorted()) > 1 {
		return nil
	}
	if err := via.Save(s.Data); err != nil {
		return err
	}
	return s.CheckAddr()
}
