//go:build linux

package test

import (
	"fmt"
	"strings"
	"testing"
)

// Two gateways have a hotspot, a mobile uplink and the plant's LAN, which appears last. The second binds its ports to
// the LAN's address. They meet on the LAN, although the default route of the first leads elsewhere.
func TestAddress_gatewaysMeetOnTheNetworkThatAppearsLast(t *testing.T) {
	notInShort(t)
	t.Parallel()
	if !inOwnNamespaces(t) {
		return
	}
	makeBridge(t)
	first := unconnected(t, "n1")
	second := unconnected(t, "n2", "--bootstrap-expect", "0", "--join", "10.77.0.11:7946")
	const bound = "10.77.0.12"
	second.addr = addresses{Native: bound + ":7400", Gossip: bound + ":7946", Kafka: bound + ":9092", HTTP: ":7480"}
	for i, n := range []*node{first, second} {
		ip := func(command string) { run(t, strings.Fields("ip -n "+n.name+" "+command)...) }
		ip("link add wlan0 type veth peer name wwan0")
		ip("link set wlan0 up")
		ip("link set wwan0 up")
		ip("addr add 10.42.0.1/24 dev wlan0")
		ip(fmt.Sprintf("addr add 100.64.%d.9/24 dev wwan0", i))
		n.start()
		ip(fmt.Sprintf("route add default via 100.64.%d.1", i))
	}
	eventually(t, "the first serves its own board", func() error { return first.inside("topic", "create", "t") })
	first.lease("10.77.0.11")
	second.lease(bound)
	first.addr.Native = first.ip + ":7400"
	for _, n := range []*node{first, second} {
		eventually(t, n.name+" is found on the LAN", func() error { return found(n, first, n.ip, 2) })
	}
}
