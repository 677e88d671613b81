package wiring

import (
	"errors"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"edged/node/board"
	"edged/node/config"
	"edged/transport/kafka"
	"edged/transport/wire"
)

// interfaces is a machine's network that a test plugs in and out. The node goes by the interface wlan0.
type interfaces struct {
	mu    sync.Mutex
	addrs []config.IfaceAddr
	err   error
}

func (i *interfaces) set(err error, pairs ...string) {
	i.mu.Lock()
	defer i.mu.Unlock()
	i.addrs, i.err = nil, err
	for j := 0; j < len(pairs); j += 2 {
		i.addrs = append(i.addrs, config.IfaceAddr{Iface: pairs[j], Addr: netip.MustParseAddr(pairs[j+1])})
	}
}

func (i *interfaces) network() config.Network {
	return config.Network{
		Source: func(string) (netip.Addr, bool) { return netip.Addr{}, false },
		Addrs: func() ([]config.IfaceAddr, error) {
			i.mu.Lock()
			defer i.mu.Unlock()
			return i.addrs, i.err
		},
		Resolve: func(string) (netip.Addr, bool) { return netip.Addr{}, false },
	}
}

// A board that boots before its network is up serves at once, and tells everybody its address when it has one:
// native clients, Kafka clients, scripts, and people by an event.
func TestPlace_bootBeforeTheNetwork(t *testing.T) {
	t.Parallel()
	var nics interfaces
	nics.set(nil, "lo", "127.0.0.1", "wlan0", "fe80::1")
	n := startNodeWith(t, t.TempDir(), func(c *Config, o *Options) { c.Advertise, o.network = "wlan0", nics.network() }, 1)
	hosts := func() []string {
		t.Helper()
		m, err := n.Broker().Metadata(within(t), nil)
		if err != nil {
			t.Fatal(err)
		}
		k := n.serve.Kafka().Cluster(kafka.Listener{Local: "127.0.0.1:1", Remote: "127.0.0.1:2"})
		if len(m.Nodes) != 1 || len(k.Nodes) != 1 {
			t.Fatalf("%+v %+v", m.Nodes, k.Nodes)
		}
		b, err := os.ReadFile(filepath.Join(n.cfg.DataDir, "addresses.json"))
		if err != nil {
			t.Fatal(err)
		}
		file := "of nobody"
		for _, ip := range []string{"127.0.0.1", "192.0.2.7", "192.0.2.8"} {
			if strings.Contains(string(b), `"native":"`+ip+":") {
				file = ip
			}
		}
		host := func(addr string) string { h, _, _ := net.SplitHostPort(addr); return h }
		return []string{host(m.Nodes[0].Native), host(m.Nodes[0].HTTP), k.Nodes[0].Host, file, host(n.gossip.Addr())}
	}
	all := func(ip string) {
		t.Helper()
		await(t, "all tell "+ip, func() bool {
			for _, h := range hosts() {
				if h != ip {
					return false
				}
			}
			return true
		})
	}
	await(t, "it is ready without a network", func() bool { return n.notReady() == nil })
	await(t, "the metadata has the node", func() bool { return len(n.view.Picture().NodesSorted()) == 1 })
	all("127.0.0.1")
	if p := n.describeSelf().Problems; !strings.Contains(strings.Join(p, "\n"), "wlan0 has no address") {
		t.Errorf("problems: %q", p)
	}
	for _, step := range []struct {
		err   error
		addrs []string
		want  string
	}{
		{nil, []string{"wlan0", "192.0.2.7"}, "192.0.2.7"},
		{nil, []string{"wlan0", "fe80::1"}, "192.0.2.7"},                        // the cable is out: nothing is better
		{errors.New("for a test"), nil, "192.0.2.7"},                            //
		{nil, []string{"eth0", "192.0.2.9"}, "192.0.2.7"},                       // wlan0 is gone, and is no name either
		{nil, []string{"wlan0", "192.0.2.8"}, "192.0.2.8"},                      // DHCP
		{nil, []string{"wlan0", "192.0.2.8", "wlan0", "10.0.0.1"}, "192.0.2.8"}, // one more
	} {
		nics.set(step.err, step.addrs...)
		if err := n.reach.CheckAddr(); !errors.Is(err, step.err) {
			t.Fatal(err)
		}
		all(step.want)
	}
	if p := n.describeSelf().Problems; strings.Contains(strings.Join(p, "\n"), "wlan0") {
		t.Errorf("problems: %q", p)
	}
	var told []string
	for _, e := range n.awaitEvents(within(t), wire.EventsRequest{}) {
		if e.Kind == board.EventNetwork {
			told = append(told, e.Text)
		}
	}
	if len(told) != 2 || !strings.Contains(told[0], "at 192.0.2.7 now (address of the interface wlan0), before at 127.0.0.1") || !strings.Contains(told[1], "at 192.0.2.8 now") {
		t.Errorf("events: %q", told)
	}
}

// Without the other nodes the new address cannot be registered.
func TestAdvertise_nodeIsNotReadyUnderItsPreviousAddress(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		nodes := startCluster(t, 3)
		for _, n := range nodes {
			n.stop()
		}
		moved := startNodeWith(t, dirOf(nodes[0]), func(*Config, *Options) {}, 3)
		await(t, "its copy of the metadata", func() bool { return moved.view.Picture().Topic("t") != nil })
		if err := moved.unready(); err == nil || !strings.Contains(err.Error(), nodes[0].Addrs().Native) {
			t.Errorf("/readyz: %v", err)
		}
	})
}
