package trust

import (
	"net/netip"
	"strings"
	"testing"
	"time"

	"edged/internal/rights"
	"edged/node/metadata"
)

func TestIsOpenTo_lanIsThePrivateRangesAndTheNetworksOfTheInterfaces(t *testing.T) {
	interfaces := func() []netip.Prefix {
		return []netip.Prefix{netip.MustParsePrefix("198.51.100.5/24"), netip.MustParsePrefix("2001:db8:1::5/128")}
	}
	for addr, want := range map[string]bool{
		"10.1.2.3": true, "172.16.0.1": true, "192.168.9.9": true, "100.64.0.1": true, "fd00::1": true, "fe80::1": true,
		"198.51.100.77": true, "2001:db8:1::77": true,
		"198.51.101.77": false, "2001:db8:2::77": false, "100.128.0.1": false,
	} {
		if got := isOpenTo([]string{"lan"}, netip.MustParseAddr(addr), interfaces); got != want {
			t.Errorf("lan includes %s: %v", addr, got)
		}
	}
	if isOpenTo([]string{"lan"}, netip.Addr{}, interfaces) {
		t.Error("lan includes an address that cannot be read")
	}
}

func TestIsSelf_aLinkLocalAddressDoesNotShowTheOwnMachine(t *testing.T) {
	for own, want := range map[string]bool{"2001:db8::5/64": true, "fe80::5/64": false} {
		prefix := netip.MustParsePrefix(own)
		m := &machine{readAt: time.Now().Add(time.Hour), addresses: []netip.Prefix{prefix}}
		if got := m.isSelf(prefix.Addr()); got != want {
			t.Errorf("%s: %v", own, got)
		}
	}
}

func TestIdentify_refusesANodeWithoutACredentialUnlessItIsWelcome(t *testing.T) {
	for _, tc := range []struct {
		facts
		isRefused bool
	}{{facts{}, true}, {facts{local: true}, true}, {facts{isWelcome: true}, false}, {facts{hasSecret: true}, false}} {
		if _, err := (rules{}).identify(tc.facts); (err != nil) != tc.isRefused {
			t.Errorf("%+v: %v", tc.facts, err)
		}
	}
}

func TestIsOpenTo_takesEachSpellingOfANetwork(t *testing.T) {
	for entry, want := range map[string]bool{
		"192.168.7.0/24": true, "::ffff:192.168.7.0/120": true, "192.168.7.9": true,
		"::ffff:192.168.8.0/120": false, "192.168.7.8": false, "none": false,
	} {
		if got := isOpenTo([]string{entry}, netip.MustParseAddr("192.168.7.9"), nil); got != want {
			t.Errorf("%s includes the address: %v", entry, got)
		}
	}
}

func TestFirstOnlyByLAN_isSilentOnceTheGatewayIsNamed(t *testing.T) {
	gateways := []netip.Addr{netip.MustParseAddr("172.17.0.1")}
	for entries, want := range map[string]string{
		"lan": "172.17.0.1", "lan 10.0.0.0/8": "172.17.0.1", "lan 172.17.0.1": "", "lan all": "", "10.0.0.0/8": "",
	} {
		if got := firstOnlyByLAN(strings.Fields(entries), gateways, nil); got != want {
			t.Errorf("%s: %q", entries, got)
		}
	}
}

func TestPlaceBeside_admitsOnlyTheMachineOfAConnectedNodeWithData(t *testing.T) {
	for _, c := range []struct {
		isWitness, isConnected bool
		before, want           rights.Place
	}{
		{isConnected: true, before: rights.Outside, want: rights.Admitted},
		{before: rights.Outside, want: rights.Unconfirmed},
		{before: rights.Admitted, want: rights.Admitted},
		{isWitness: true, isConnected: true, before: rights.Outside, want: rights.AtWitness},
		{isWitness: true, isConnected: true, before: rights.Unconfirmed, want: rights.Unconfirmed},
		{isWitness: true, before: rights.Outside, want: rights.Outside},
	} {
		var n metadata.Node
		n.Witness = c.isWitness
		if got := placeBeside(&n, c.isConnected, c.before); got != c.want {
			t.Errorf("%+v gives the place %v", c, got)
		}
	}
}
