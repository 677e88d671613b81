package config

import (
	"net/netip"
	"testing"
)

// The default route counts whichever address came first. Without any network the last good address stays.
func TestNextPlace_doesNotDependOnTheOrderOfAddresses(t *testing.T) {
	a := func(pairs ...string) (all []IfaceAddr) {
		for i := 0; i < len(pairs); i += 2 {
			all = append(all, IfaceAddr{pairs[i], netip.MustParseAddr(pairs[i+1])})
		}
		return all
	}
	first := interfaceAddr(netip.MustParseAddr("192.0.2.7"), "")
	for name, tc := range map[string]struct {
		now  Place
		next string // the default route's
		have []IfaceAddr
		want string
	}{
		"the same":                {first, "192.0.2.7", nil, "192.0.2.7"},
		"another and still there": {first, "10.0.0.1", a("wlan0", "192.0.2.7", "eth0", "10.0.0.1"), "10.0.0.1"},
		"another and no route":    {first, "", a("wlan0", "192.0.2.7", "eth0", "10.0.0.1"), "10.0.0.1"},
		"another and gone":        {first, "10.0.0.1", a("eth0", "10.0.0.1"), "10.0.0.1"},
		"no network":              {first, "", nil, "192.0.2.7"},
		"the first":               {provisionalAddr(""), "10.0.0.1", a("lo", "127.0.0.1", "eth0", "10.0.0.1"), "10.0.0.1"},
	} {
		nw := Network{
			Source: func(family string) (netip.Addr, bool) {
				ip, err := netip.ParseAddr(tc.next)
				return ip, err == nil && family == "udp4"
			},
			Addrs: func() ([]IfaceAddr, error) { return tc.have, nil },
		}
		if got, err := Default().NextPlace(tc.now, nw); err != nil || got.Host != tc.want {
			t.Errorf("%s: %+v, %v", name, got, err)
		}
	}
}
