//go:build linux && (amd64 || arm64)

package interop

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"time"

	"edged/client"
	"edged/record"
	"edged/transport/wire"
)

const (
	// oldSubnet begins the addresses that plugIn gives out, and newSubnet those of a new router.
	oldSubnet, newSubnet = "10.77.0.", "10.79.0."
	addressIsLateBy      = 10 * time.Second
	// forwardsWithin is how soon each node takes writes for each partition after the cluster is whole.
	forwardsWithin = 15 * time.Second
	hostsFile      = "/etc/hosts"
	// proxyPort is where the first node serves the whole cluster to Kafka clients.
	proxyPort = ":9094"
)

// hostName follows a node to each new address, as the names of a home router do.
func hostName(n *node) string { return n.name + ".lan" }

// knownAs returns the host that the clients are told for a node.
func (s *troubledSite) knownAs(n *node) string {
	if s.trouble.clientsKnowNames {
		return hostName(n)
	}
	return n.ip
}

func (s *troubledSite) knownHosts() (hosts []string) {
	for _, n := range s.c.nodes {
		hosts = append(hosts, s.knownAs(n))
	}
	return hosts
}

// useDHCP lets a node that has not started yet find its own address, and find the other nodes by their names.
func (s *troubledSite) useDHCP(i int, n *node) {
	if i == 0 {
		// Only the trouble's process and its children see this mount.
		s.hosts = filepath.Join(s.t.TempDir(), "hosts")
		s.must(os.WriteFile(s.hosts, []byte("127.0.0.1 localhost\n"), 0o644))
		must(s.t, "mount", "--bind", s.hosts, hostsFile)
		n.door = hostName(n) + proxyPort
		n.args = append(n.args, "--kafka-listener", "door="+proxyPort+"/"+n.door, "--kafka-proxy", "door")
	}
	if s.trouble.clientsKnowNames {
		// Java and kafka-python keep to the advertised hosts for minutes, whatever names they have started with.
		n.args = append(n.args, "--kafka-advertise", hostName(n)+":9092")
	}
	n.gossip = ":7946"
	n.joinedAt = hostName(n) + n.gossip
	s.registerName(n)
}

// registerName lets the node's name resolve to its present address.
func (s *troubledSite) registerName(n *node) {
	old, err := os.ReadFile(s.hosts)
	s.must(err)
	ending := " " + hostName(n) + "\n"
	lines := []string{n.ip + ending}
	for line := range strings.Lines(string(old)) {
		if !strings.HasSuffix(line, ending) {
			lines = append(lines, line)
		}
	}
	// The text never shrinks. A truncation would let a client find an empty file.
	file, err := os.OpenFile(s.hosts, os.O_WRONLY, 0)
	s.must(err)
	_, err = file.WriteString(strings.Join(lines, ""))
	s.must(err)
	s.must(file.Close())
}

func (s *troubledSite) dropAddress(n *node) {
	must(s.t, "ip", "-n", n.name, "-4", "addr", "flush", "dev", "eth0")
}

// lease gives an address to a node that has none.
func (s *troubledSite) lease(n *node, ip string) {
	must(s.t, "ip", "-n", n.name, "addr", "add", ip+"/24", "dev", "eth0")
	n.ip = ip
	n.addr.HTTP = ip + ":7480"
	s.registerName(n)
	// A DHCP client announces its address by ARP.
	must(s.t, "ip", "neigh", "flush", "to", ip)
	for _, neighbour := range s.c.nodes {
		must(s.t, "ip", "-n", neighbour.name, "neigh", "flush", "to", ip)
	}
}

// swapAddresses gives the first two nodes each other's addresses.
func (s *troubledSite) swapAddresses() {
	first := s.c.nodes[0]
	second := s.c.nodes[1]
	formerIP := first.ip
	s.dropAddress(first)
	s.dropAddress(second)
	s.lease(first, second.ip)
	s.lease(second, formerIP)
}

// changeSubnet moves all nodes to another subnet. Nothing answers at their former addresses.
func (s *troubledSite) changeSubnet() {
	must(s.t, "ip", "addr", "add", newSubnet+"1/24", "dev", "br0")
	for _, n := range s.c.nodes {
		s.dropAddress(n)
	}
	for _, n := range s.c.nodes {
		s.lease(n, strings.Replace(n.ip, oldSubnet, newSubnet, 1))
	}
}

// duringPowerCut returns a trouble in which the addresses change while all nodes are off.
func duringPowerCut(change func(*troubledSite)) func(*troubledSite) {
	return func(s *troubledSite) {
		s.powerOff()
		change(s)
		s.setCables("up")
		for _, n := range s.c.nodes {
			n.launch(s.t)
		}
	}
}

// renewLate leaves the first node without its address for a while.
func (s *troubledSite) renewLate() {
	n := s.c.nodes[0]
	s.dropAddress(n)
	s.pass(addressIsLateBy)
	s.lease(n, n.ip)
}

// startBeforeAddress restarts the first node, which gets its address only after its start.
func (s *troubledSite) startBeforeAddress() {
	n := s.c.nodes[0]
	s.must(n.proc.Stop(waitTimeout))
	s.dropAddress(n)
	n.launch(s.t)
	s.pass(addressIsLateBy)
	s.lease(n, n.ip)
}

// awaitForwarding waits until the cluster is whole, and each node takes an HTTP write for each partition. Each node
// then leads a partition, so that a client or a node that confuses two nodes cannot go on by luck.
func (s *troubledSite) awaitForwarding() error {
	if err := await(recoversWithin, s.c.whole); err != nil {
		return fmt.Errorf("the cluster is not whole: %w", err)
	}
	if err := await(waitTimeout, s.spreadLeaders); err != nil {
		return fmt.Errorf("the leaders do not move: %w", err)
	}
	return await(forwardsWithin, func() error {
		for _, n := range s.c.nodes {
			for partition := range meterPartitions {
				if err := postToPartition(n, partition); err != nil {
					return fmt.Errorf("%s takes no write for partition %d: %w", n.name, partition, err)
				}
			}
		}
		return nil
	})
}

func (s *troubledSite) spreadLeaders() error {
	cl, err := client.New(client.Config{Nodes: []string{s.c.nodes[0].ip}})
	if err != nil {
		return err
	}
	defer func() { _ = cl.Close() }() // It returns nil.
	ctx, cancel := context.WithTimeout(s.t.Context(), forwardsWithin)
	defer cancel()
	for _, topic := range []string{readingTopic, transactionTopic} {
		for i, n := range s.c.nodes {
			req := wire.TransferLeaderRequest{Topic: topic, Partition: int32(i), To: record.NodeID(n.addr.NodeID)}
			if _, err := cl.Admin().TransferLeader(ctx, req); err != nil {
				return err
			}
		}
	}
	return nil
}

func postToPartition(n *node, partition int) error {
	url := fmt.Sprintf("http://%s/topics/%s?partition=%d", n.addr.HTTP, readingTopic, partition)
	resp, err := plainHTTP.Post(url, "text/plain", strings.NewReader("probe"))
	if err != nil {
		return err
	}
	defer func() { _ = resp.Body.Close() }() // The body has been read.
	body, err := io.ReadAll(resp.Body)
	if resp.StatusCode != http.StatusOK {
		return fmt.Errorf("%s: %s", resp.Status, strings.TrimSpace(string(body)))
	}
	return err
}

// reportForwarding reports the cell of the HTTP writes.
func (s *troubledSite) reportForwarding() {
	began := time.Now()
	m := &meter{name: "HTTP at each node, once the cluster is whole"}
	if err := s.awaitForwarding(); err != nil {
		m.fault(err.Error())
	}
	s.report(m, time.Since(began))
}
