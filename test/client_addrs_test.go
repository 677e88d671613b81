//go:build linux

package test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// brokersAre returns an error unless the Kafka metadata of the node at seed names exactly these hosts.
func brokersAre(seed string, want []string) error {
	cl, err := kgo.NewClient(kgo.SeedBrokers(seed + ":9092"))
	if err != nil {
		return err
	}
	defer cl.Close()
	ctx, cancel := context.WithTimeout(context.Background(), waitTimeout)
	defer cancel()
	resp, err := kmsg.NewPtrMetadataRequest().RequestWith(ctx, cl.SeedBrokers()[0])
	if err != nil {
		return err
	}
	var hosts []string
	for _, b := range resp.Brokers {
		hosts = append(hosts, b.Host)
	}
	slices.Sort(hosts)
	if !slices.Equal(hosts, want) {
		return fmt.Errorf("%s names %v, want %v", seed, hosts, want)
	}
	return nil
}

// Three nodes form a cluster on a LAN. A VPN with /32 addresses comes up later, and its client does not reach the LAN.
func TestClientAddrs_aClientIsSentToItsOwnNetwork(t *testing.T) {
	notInShort(t)
	t.Parallel()
	if !inOwnNamespaces(t) {
		return
	}
	makeBridge(t)
	c := &cluster{t: t}
	lan := []string{"10.77.0.11", "10.77.0.12", "10.77.0.13"}
	vpn := []string{"10.8.0.11", "10.8.0.12", "10.8.0.13"}
	for i, ip := range lan {
		n := unconnected(t, fmt.Sprintf("n%d", i+1), "--bootstrap-expect", "3", "--join", lan[0]+":7946")
		n.lease(ip)
		n.start()
		n.addr.HTTP = ip + ":7480"
		c.nodes = append(c.nodes, n)
	}
	c.awaitFormed()
	c.createTopic("t", 3, nil)

	run(t, "ip", "link", "add", "vpn", "type", "bridge")
	run(t, "ip", "addr", "add", "10.8.0.1/24", "dev", "vpn")
	run(t, "ip", "link", "set", "vpn", "up")
	for i, n := range c.nodes {
		run(t, "ip", "link", "add", "w-"+n.name, "type", "veth", "peer", "name", "wg0", "netns", n.name)
		run(t, "ip", "link", "set", "w-"+n.name, "master", "vpn", "up")
		run(t, "ip", "-n", n.name, "link", "set", "wg0", "up")
		run(t, "ip", "-n", n.name, "route", "add", "10.8.0.0/24", "dev", "wg0")
		run(t, "ip", "-n", n.name, "addr", "add", vpn[i]+"/32", "dev", "wg0")
	}
	for i := range c.nodes {
		eventually(t, "Kafka clients stay on their network", func() error {
			return errors.Join(brokersAre(lan[i], lan), brokersAre(vpn[i], vpn))
		})
	}

	run(t, "ip", "addr", "del", "10.77.0.1/24", "dev", "br0")
	byVPN := ctl{nodes: []*node{{addr: addresses{Native: vpn[0] + ":7400"}}}, stdin: "a\n"}
	for _, partition := range []string{"0", "1", "2"} {
		byVPN.must(t, "produce", "t", "--partition", partition)
	}
	if out := byVPN.must(t, "--json", "topic", "describe", "t"); strings.Contains(out, "10.77.") {
		t.Errorf("a leader is named on the LAN:\n%s", out)
	}
	doctor, _, _ := byVPN.run(t, "doctor")
	for i := range c.nodes {
		if want := lan[i] + " (eth0), " + vpn[i] + " (wg0)"; !strings.Contains(doctor, want) {
			t.Errorf("doctor does not show %s:\n%s", want, doctor)
		}
	}
	run(t, "ip", "addr", "add", "10.77.0.1/24", "dev", "br0")
}
