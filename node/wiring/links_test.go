package wiring

import (
	"context"
	"net"
	"slices"
	"sync"
	"testing"
	"testing/synctest"

	"edged/partition"
	"edged/record"
	"edged/transport/mqtt"
)

// cuttableDialer is the outgoing connections of a node. A test can cut those to one address.
type cuttableDialer struct {
	dial func(context.Context, string) (net.Conn, error)

	mu      sync.Mutex
	open    map[string][]net.Conn
	blocked string
}

func (d *cuttableDialer) Dial(ctx context.Context, addr string) (net.Conn, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if addr == d.blocked {
		return nil, context.DeadlineExceeded
	}
	c, err := d.dial(ctx, addr)
	if err == nil {
		d.open[addr] = append(d.open[addr], c)
	}
	return c, err
}

func (d *cuttableDialer) cut(to *testNode) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.blocked = to.Addrs().Native
	for _, c := range d.open[d.blocked] {
		_ = c.Close()
	}
}

func TestOutage_noLinkToTheLeader(t *testing.T) {
	slowTest(t)
	virtualOnFiles(t, func(t *testing.T) {
		var dialers []*cuttableDialer
		nodes, _ := startOnCards(t, 3, func(_ *Config, o *Options) {
			d := &cuttableDialer{dial: o.Dial, open: map[string][]net.Conn{}}
			dialers, o.Dial = append(dialers, d), d.Dial
		})
		for _, n := range nodes {
			connectPair(t, n, n)
		}
		leader := func() int {
			return slices.IndexFunc(nodes, func(n *testNode) bool { return n.leadsFirst(mqtt.DefaultTopic) })
		}
		var a int
		await(t, "a leader", func() bool { a = leader(); return a >= 0 })
		b := (a + 1) % 3
		dialers[a].cut(nodes[b])
		dialers[b].cut(nodes[a])
		if third := nodes[(a+2)%3]; third.outages.Of(mqttPartition) != nil {
			t.Errorf("the third node: %v", third.outages.Of(mqttPartition))
		}
		await(t, "an outage on the node that does not lead, unless the third one leads", func() bool {
			now := leader()
			return now == (a+2)%3 || (now >= 0 && nodes[a+b-now].outages.Of(mqttPartition) != nil)
		})
		if now := leader(); now == a || now == b {
			awaitOutage(t, nodes[a+b-now], record.ErrNoLeader)
			button := connectDevice(t, nodes[a+b-now], "")
			button.send(1, "refused")
			if code := button.ack(); code != byte(mqtt.Refused) {
				t.Errorf("PUBACK %#x", code)
			}
		}
	})
}

func TestCutLink_stopsNoDevice(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		var dialers []*cuttableDialer
		nodes := startClusterWith(t, 3, func(_ *Config, o *Options) {
			d := &cuttableDialer{dial: o.Dial, open: map[string][]net.Conn{}}
			dialers, o.Dial, o.Timing = append(dialers, d), d.Dial, partition.DefaultTiming()
		})
		await(t, "all are connected", func() bool { return len(nodes[0].view.Up()) == 3 })
		connectPair(t, nodes[0], nodes[0])
		var a int
		await(t, "a leader", func() bool {
			a = slices.IndexFunc(nodes, func(n *testNode) bool { return n.leadsFirst(mqtt.DefaultTopic) })
			return a >= 0
		})
		b, third := (a+1)%3, nodes[(a+2)%3]
		dialers[a].cut(nodes[b])
		dialers[b].cut(nodes[a])
		await(t, "the third node leads", func() bool {
			return third.leadsFirst(mqtt.DefaultTopic) && third.leadsFirst("__mqtt") && third.view.MetadataLeader() == third.view.Self()
		})
		synctest.Wait() // the followers learn of it
		connectPair(t, nodes[a], nodes[b])
		connectPair(t, nodes[b], nodes[a])
	})
}
