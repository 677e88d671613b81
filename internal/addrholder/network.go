package addrholder

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
)

// ErrNoNetwork means that no interface of this machine is in the network of the shared address.
var ErrNoNetwork = errors.New("this machine has no network that contains the address")

// Interface returns the interface on which this machine can hold an address. It refuses an address that cannot be shared.
func Interface(addr netip.Addr) (net.Interface, error) {
	if !addr.Is4() || !addr.IsGlobalUnicast() {
		return net.Interface{}, fmt.Errorf("%s cannot be shared; choose an unused IPv4 address of the nodes' network",
			addr)
	}
	interfaces, err := net.Interfaces()
	if err != nil {
		return net.Interface{}, err
	}
	for _, in := range interfaces {
		for _, own := range prefixesOf(in) {
			if !own.IsSingleIP() && own.Contains(addr) && len(in.HardwareAddr) > 0 {
				return in, checkWithin(addr, own)
			}
		}
	}
	return net.Interface{}, fmt.Errorf("%w %s", ErrNoNetwork, addr)
}

// checkWithin refuses the addresses of a network that have another use. own is this machine's address there.
func checkWithin(addr netip.Addr, own netip.Prefix) error {
	switch {
	case addr == own.Addr():
		return fmt.Errorf("%s is this machine's own address; choose an unused one", addr)
	case addr == own.Masked().Addr(), !own.Contains(addr.Next()):
		return fmt.Errorf("%s is the first or the last address of %s, which no device may have", addr, own.Masked())
	}
	return nil
}

// prefixesOf returns the addresses of an interface, or none if they cannot be read.
func prefixesOf(in net.Interface) (all []netip.Prefix) {
	addrs, _ := in.Addrs() // An interface that has just been removed has none.
	for _, a := range addrs {
		if prefix, err := netip.ParsePrefix(a.String()); err == nil {
			all = append(all, prefix)
		}
	}
	return all
}
