//go:build linux

package test

import (
	"context"
	"fmt"
	"os/exec"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
)

// Three nodes have a network of their own, and another for the plant. The plant's cable of a leader is pulled.
func TestClientReach_leaderWithoutItsCableIsServedThroughAnotherNode(t *testing.T) {
	notInShort(t)
	t.Parallel()
	if !inOwnNamespaces(t) {
		return
	}
	makeBridge(t)
	run(t, "ip", "link", "add", "plant", "type", "bridge")
	run(t, "ip", "addr", "add", "10.2.0.1/24", "dev", "plant")
	run(t, "ip", "link", "set", "plant", "up")
	c := &cluster{t: t}
	plant := []string{"10.2.0.11", "10.2.0.12", "10.2.0.13"}
	for i := range plant {
		n := unconnected(t, fmt.Sprintf("n%d", i+1), "--bootstrap-expect", "3", "--join", "10.77.0.11:7946")
		n.lease(fmt.Sprint("10.77.0.", 11+i))
		n.start()
		n.addr.HTTP = n.ip + ":7480"
		run(t, "ip", "link", "add", "p-"+n.name, "type", "veth", "peer", "name", "eth1", "netns", n.name)
		run(t, "ip", "link", "set", "p-"+n.name, "master", "plant", "up")
		run(t, "ip", "-n", n.name, "link", "set", "eth1", "up")
		run(t, "ip", "-n", n.name, "addr", "add", plant[i]+"/24", "dev", "eth1")
		c.nodes = append(c.nodes, n)
	}
	c.awaitFormed()
	c.createTopic("t", 1, nil)
	leader, _ := c.leader("t", 0)
	at := slices.Index(c.nodes, leader)
	reachable := slices.Delete(slices.Clone(plant), at, at+1)
	door := reachable[0]

	run(t, "ip", "addr", "del", "10.77.0.1/24", "dev", "br0")
	defer run(t, "ip", "addr", "add", "10.77.0.1/24", "dev", "br0")
	run(t, "ip", "link", "set", "p-"+leader.name, "down")
	eventually(t, "no Kafka client is sent to the leader", func() error { return brokersAre(door, reachable) })
	kafka, err := kgo.NewClient(kgo.SeedBrokers(door+":9092"), kgo.DefaultProduceTopic("t"))
	if err != nil {
		t.Fatal(err)
	}
	defer kafka.Close()
	produce := func() {
		t.Helper()
		ctx, cancel := context.WithTimeout(t.Context(), waitTimeout)
		defer cancel()
		if err := kafka.ProduceSync(ctx, kgo.StringRecord("kafka")).FirstErr(); err != nil {
			t.Fatal(err)
		}
	}
	produce()
	native := ctl{nodes: []*node{{addr: addresses{Native: door + ":7400"}}}, stdin: "native\n"}
	native.must(t, "produce", "t")

	run(t, "ip", "link", "set", "p-"+leader.name, "up")
	eventually(t, "Kafka clients are sent to the leader again", func() error { return brokersAre(door, plant) })
	produce()
	if got := native.must(t, "consume", "t"); got != "kafka\nnative\nkafka\n" {
		t.Errorf("the topic has %q", got)
	}
}

// A program on the node's own machine must not be given an address that goes with the Wi-Fi.
func TestClientReach_kafkaClientStaysOnLoopback(t *testing.T) {
	notInShort(t)
	t.Parallel()
	if !inOwnNamespaces(t) {
		return
	}
	makeBridge(t)
	n := newNode(t, "n1")
	n.addr = addresses{Native: ":7400", Gossip: ":7946", Kafka: ":9092", HTTP: "127.0.0.1:7480"}
	n.start()
	n.awaitReadyz()
	for _, ip := range []string{"127.0.0.1", "10.77.0.1"} {
		eventually(t, "a client stays at "+ip, func() error { return brokersAre(ip, []string{ip}) })
	}
}

func TestClientReach_doctorWarnsOfAStaleAdvertise(t *testing.T) {
	notInShort(t)
	t.Parallel()
	if !inOwnNamespaces(t) {
		return
	}
	makeBridge(t)
	b := newBox(t, "a", "10.77.0.11")
	b.args = append(b.args, "--advertise", b.ip)
	b.boot()
	eventually(t, "the node is well", func() error { return b.well(1) })
	const warning = "advertise sends nodes and clients to 10.77.0.11:7400"
	if out, _ := b.try("", "doctor"); strings.Contains(out, warning) {
		t.Errorf("doctor warns of a right address:\n%s", out)
	}
	b.lease("10.77.0.57")
	// The output is the result.
	out, _ := exec.Command(program(t, "edgectl"), "--node", b.ip, "doctor").CombinedOutput()
	if !strings.Contains(string(out), warning) {
		t.Errorf("doctor does not warn:\n%s", out)
	}
}
