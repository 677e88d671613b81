package wiring

import (
	"sync"
	"testing"
	"time"

	"edged/client"
	"edged/node/admission"
	"edged/node/cluster/known"
	"edged/transport/wire"
)

// otherMachine is a host of the virtual network.
const otherMachine = "203.0.113.9"

// startLoneMember returns a member that has long served without a majority, and the other nodes, which are stopped.
func startLoneMember(t *testing.T) (lone *testNode, others []*testNode) {
	t.Helper()
	nodes := startCluster(t, 3)
	for _, n := range nodes {
		n.stop()
	}
	lone = startNodeWith(t, dirOf(nodes[0]), func(*Config, *Options) {}, 3)
	pause(t, 2*admission.StartWait)
	return lone, nodes[1:]
}

// delayOf returns how long a port takes to answer a request from a host, or to close the connection.
func delayOf(t *testing.T, host, addr, request string) time.Duration {
	began := time.Now()
	nc, err := virtualNetwork.Host(host).Dial(t.Context(), addr)
	if err != nil {
		t.Error(err)
		return 0
	}
	defer func() { _ = nc.Close() }()
	if _, err := nc.Write([]byte(request)); err != nil {
		t.Error(err)
	}
	_, _ = nc.Read(make([]byte, 1)) // A refusal is a verdict too.
	return time.Since(began)
}

func requestFor(path string) string { return "GET " + path + " HTTP/1.1\r\nHost: 127.0.0.1\r\n\r\n" }

// expectDelays comes by every way in at once, and checks how long each way takes.
func expectDelays(t *testing.T, n *testNode, host string, least, most time.Duration) {
	check := func(way string, took time.Duration) {
		if took < least || took > most {
			t.Errorf("%s from %s took %v, want %v to %v", way, host, took, least, most)
		}
	}
	at := n.Addrs()
	var clients sync.WaitGroup
	defer clients.Wait()
	for _, way := range []struct{ name, addr, request string }{
		{"HTTP", at.HTTP, requestFor("/debug/pprof/symbol")},
		{"Kafka", at.Kafka, "\x00\x00\x00\x0a\x00\x12\x00\x00\x00\x00\x00\x01\x00\x00"},
		{"MQTT", at.MQTT, "\x10\x0c\x00\x04MQTT\x04\x02\x00\x00\x00\x00"},
		{"TLS", at.MQTT, "\x16\x03\x01\x00\x00"},
		{"WebSocket", at.MQTT, requestFor("/mqtt")},
	} {
		clients.Go(func() { check(way.name, delayOf(t, host, way.addr, way.request)) })
	}
	check("native", nativeDelay(t, n, host, "a program"))
}

// nativeDelay returns how long a Go client with a name takes to get the metadata.
func nativeDelay(t *testing.T, n *testNode, host, name string) time.Duration {
	began := time.Now()
	c := native(t, client.Config{Nodes: []string{n.Addrs().Native}, Name: name, Dial: virtualNetwork.Host(host).Dial})
	if _, err := c.Metadata(within(t), nil); err != nil {
		t.Error(err)
	}
	return time.Since(began)
}

func TestCatchUp_aLoneMemberDelaysOnlyClientsOfOtherMachinesAndOnce(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		n, _ := startLoneMember(t)
		expectDelays(t, n, "127.0.0.1", 0, time.Second)
		for _, path := range []string{"/livez", "/readyz"} {
			if took := delayOf(t, otherMachine, n.Addrs().HTTP, requestFor(path)); took > 0 {
				t.Errorf("%s took %v", path, took)
			}
		}
		if took := nativeDelay(t, n, otherMachine, "another node"); took > time.Second {
			t.Errorf("another node waited for %v", took)
		}
		pause(t, admission.StartWait) // None of the above has started the timeout.
		expectDelays(t, n, otherMachine, known.CatchUpTimeout, known.CatchUpTimeout+time.Second)
		expectDelays(t, n, otherMachine, 0, time.Second)
	})
}

func TestCatchUp_aMemberThatHasCaughtUpDelaysNobody(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		n, others := startLoneMember(t)
		for _, other := range others {
			startNodeWith(t, dirOf(other), func(*Config, *Options) {}, 3, n.Addrs().Gossip)
		}
		await(t, "the node has caught up", n.view.CaughtUp)
		expectDelays(t, n, otherMachine, 0, time.Second)
	})
}

func TestCatchUp_theNativePortGreetsAtOnceAndEndsTheConnectionWithTheWait(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		n, _ := startLoneMember(t)
		began := time.Now()
		nc, err := virtualNetwork.Host(otherMachine).Dial(t.Context(), n.Addrs().Native)
		noErrors(t, err)
		defer func() { _ = nc.Close() }()
		noErrors(t, nc.SetDeadline(began.Add(admission.StartWait)))
		info, err := wire.ExchangeHello(nc, "a program")
		if err != nil || info.Ready || time.Since(began) > 0 {
			t.Errorf("after %v the greeting is %+v, %v", time.Since(began), info, err)
		}
		_, _ = nc.Read(make([]byte, 1)) // Only the time counts.
		if took := time.Since(began); took != known.CatchUpTimeout {
			t.Errorf("the connection ended after %v", took)
		}
	})
}
