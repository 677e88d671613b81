package pairer

import (
	"net/netip"
	"strings"
	"testing"

	"edged/internal/access/pairing"
	"edged/internal/env"
	"edged/node/config"
)

func TestAdvertised_prefersTheInterfaceOfPairingToTheDefaultRoute(t *testing.T) {
	const lte = "100.64.0.9"
	data := env.OnDisk(t.TempDir())
	if err := (pairing.Via{Interface: "eth0", Addr: netip.MustParseAddr("10.0.0.1")}).Save(data); err != nil {
		t.Fatal(err)
	}
	for _, tc := range []struct{ name, eth0, advertise, want string }{
		{"the same address", "10.5.0.1 10.0.0.1", "", "10.0.0.1"},
		{"a new address", "fd00::1 10.7.0.1", "", "10.7.0.1"},
		{"only IPv6 is left", "fe80::1 fd00::1", "", "fd00::1"},
		{"the LAN is down", "fe80::1", "", lte},
		{"a setting", "10.0.0.1", "wwan0", lte},
	} {
		all := []config.IfaceAddr{{Iface: "wwan0", Addr: netip.MustParseAddr(lte)}}
		for a := range strings.FieldsSeq(tc.eth0) {
			all = append(all, config.IfaceAddr{Iface: "eth0", Addr: netip.MustParseAddr(a)})
		}
		nw := config.Network{
			Source: func(string) (netip.Addr, bool) { return all[0].Addr, true },
			Addrs:  func() ([]config.IfaceAddr, error) { return all, nil },
		}
		cfg := config.Default()
		cfg.Advertise = tc.advertise
		for _, now := range []*config.Place{nil, {Host: lte, IP: lte, MayChange: true}} {
			if got, err := Advertised(cfg, data, nw, now); err != nil || got.Host != tc.want {
				t.Errorf("%s, from %v: %+v, %v", tc.name, now, got, err)
			}
		}
	}
}
