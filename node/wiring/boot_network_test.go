package wiring

import (
	"context"
	"errors"
	"net"
	"net/netip"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"

	"edged/internal/finding"
	"edged/test/kit/testrun"
	"edged/transport/peer"
)

func hasAddressFinding(n *testNode, part string) bool {
	return slices.ContainsFunc(n.findings(), func(f finding.Finding) bool {
		return f.Code == finding.Address && strings.Contains(f.What, part)
	})
}

func TestListen_aNodeIsReadyBeforeTheAddressOfAListener(t *testing.T) {
	testrun.SkipIn(t, testrun.Quick, "its nodes wait in real time")
	t.Parallel()
	var appeared atomic.Bool
	n := startNodeWith(t, t.TempDir(), func(c *Config, o *Options) {
		c.MQTTAddr = "hotspot:0"
		listen := o.Listen
		o.Listen = func(addr string) (net.Listener, error) {
			if strings.HasPrefix(addr, "hotspot:") && !appeared.Load() {
				return nil, syscall.EADDRNOTAVAIL
			}
			return listen("127.0.0.1:0")
		}
	}, 1)
	awaitReady(t, n)
	if !hasAddressFinding(n, "hotspot:0 (mqtt-addr) yet: this machine does not have that address") {
		t.Errorf("findings: %+v", n.findings())
	}
	appeared.Store(true)
	await(t, "the finding ends", func() bool { return !hasAddressFinding(n, "mqtt-addr") })
	if _, err := (visitor{}).connect(t, n, 0); err != nil {
		t.Error(err)
	}
}

func TestAdvertise_aSilentDNSServerDoesNotHoldUpTheStart(t *testing.T) {
	t.Parallel()
	var nics interfaces
	answers := make(chan struct{})
	nw := nics.network()
	nw.Resolve = func(string) (netip.Addr, bool) {
		select {
		case <-answers:
		case <-t.Context().Done():
		}
		return netip.MustParseAddr("127.0.0.1"), true
	}
	n := startNodeWith(t, t.TempDir(), func(c *Config, o *Options) {
		c.Advertise = "localhost"
		o.network = nw
	}, 1)
	awaitReady(t, n)
	if !hasAddressFinding(n, "does not resolve yet") {
		t.Errorf("findings: %+v", n.findings())
	}
	close(answers)
	await(t, "the finding ends", func() bool { return !hasAddressFinding(n, "") })
}

// The metadata names an address that the machine does not have, as after a pulled cable.
func TestRouter_storesWithoutTheAdvertisedAddress(t *testing.T) {
	t.Parallel()
	var nics interfaces
	n := startNodeWith(t, t.TempDir(), func(c *Config, o *Options) {
		c.Advertise = "wlan0"
		o.network = nics.network()
		o.Dial = func(_ context.Context, addr string) (net.Conn, error) {
			t.Errorf("a single node dials %s", addr)
			return nil, syscall.ENETUNREACH
		}
	}, 1)
	awaitReady(t, n)
	nics.set(nil, "wlan0", "192.0.2.7")
	if err := n.reach.CheckAddr(); err != nil {
		t.Fatal(err)
	}
	await(t, "the address is registered", func() bool {
		return n.view.Picture().Node(n.view.Self()).Host == "192.0.2.7"
	})
	if got := (visitor{}).writable(t, n, 0, "shop/door"); got != "shop/door" {
		t.Errorf("stored: %q", got)
	}
}

func TestSplit_adviceNamesNoProvisionalLoopbackAddress(t *testing.T) {
	t.Parallel()
	var nics interfaces
	nics.set(nil, "eth0", "192.0.2.9")
	n := startNodeWith(t, t.TempDir(), func(c *Config, o *Options) {
		c.Advertise = "wlan0"
		o.network = nics.network()
	}, 1)
	awaitReady(t, n)
	if self := (splitDeps{n.Node}).Self(); !strings.HasPrefix(self.Addr, "192.0.2.9:") {
		t.Errorf("the node tells other sides %s", self.Addr)
	}
}

func TestDial_aNodeDoesNotCallItself(t *testing.T) {
	t.Parallel()
	n := startNodeWith(t, t.TempDir(), func(*Config, *Options) {}, 1)
	awaitReady(t, n)
	own := n.Addrs().Native
	for _, addr := range []string{own, strings.Replace(own, "127.0.0.1", "[::ffff:127.0.0.1]", 1)} {
		if _, err := n.ports.trust.DialNode(within(t), addr); !errors.Is(err, peer.ErrSelf) {
			t.Errorf("a call to %s: %v", addr, err)
		}
		if _, err := (splitDeps{n.Node}).Dial(within(t), addr); !errors.Is(err, peer.ErrSelf) {
			t.Errorf("a connection to %s: %v", addr, err)
		}
	}
}

func TestLeadsTo_tellsThisNodeFromOthers(t *testing.T) {
	t.Parallel()
	at := func(addr string) net.Addr { return net.TCPAddrFromAddrPort(netip.MustParseAddrPort(addr)) }
	for _, tc := range []struct {
		listener, local, remote string
		want                    bool
	}{
		{"[::]:7400", "10.0.0.1:1", "10.0.0.1:7400", true},
		{"[::]:7400", "127.0.0.1:1", "127.0.1.1:7400", true},
		{"[::]:7400", "10.0.0.1:1", "10.0.0.2:7400", false},
		{"[::]:7400", "10.0.0.1:1", "10.0.0.1:7401", false},
		{"127.0.0.2:7400", "127.0.0.1:1", "127.0.0.3:7400", false},
		{"10.0.0.2:7400", "10.0.0.1:1", "10.0.0.2:7400", false}, // Another machine has the address now.
	} {
		if got := leadsTo(at(tc.listener), at(tc.local), at(tc.remote)); got != tc.want {
			t.Errorf("%+v: %v", tc, got)
		}
	}
}
