package wiring

import (
	"context"
	"net"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"edged/partition"
	"edged/record"
	"edged/transport/givenup"
	"edged/transport/wire"
)

// largePacket is more bytes than a wrongMTU lets through.
const largePacket = 3000

// way is one direction between two nodes, by their names.
type way struct{ from, to string }

// wrongMTU is a network that drops large writes on some ways.
type wrongMTU struct {
	nodeAt sync.Map // It maps an address to the name of its node.
	broken sync.Map // Its keys are ways.
	isCut  bool     // A broken way drops small writes too.
}

// plug connects a node to the network.
func (w *wrongMTU) plug(name string, o *Options) {
	dial, listen := o.Dial, o.Listen
	o.Dial = func(ctx context.Context, addr string) (net.Conn, error) {
		nc, err := dial(ctx, addr)
		if err != nil {
			return nil, err
		}
		w.nodeAt.Store(nc.LocalAddr().String(), name)
		return &wrongMTUConn{Conn: nc, network: w, node: name}, nil
	}
	o.Listen = func(addr string) (net.Listener, error) {
		ln, err := listen(addr)
		if err != nil {
			return nil, err
		}
		w.nodeAt.Store(ln.Addr().String(), name)
		return wrongMTUListener{ln, w, name}, nil
	}
}

type wrongMTUListener struct {
	net.Listener
	network *wrongMTU
	node    string
}

func (l wrongMTUListener) Accept() (net.Conn, error) {
	nc, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	return &wrongMTUConn{Conn: nc, network: l.network, node: l.node}, nil
}

// wrongMTUConn acts as the kernel does: all writes wait behind a dropped write, until the connection is given up.
type wrongMTUConn struct {
	net.Conn
	network   *wrongMTU
	node      string
	blockedAt atomic.Pointer[time.Time]
}

func (c *wrongMTUConn) Write(b []byte) (int, error) {
	const mtu, userTimeout = 1400, 5 * time.Second
	remote, _ := c.network.nodeAt.Load(c.RemoteAddr().String())
	to, _ := remote.(string) // A client has no name.
	_, isBroken := c.network.broken.Load(way{c.node, to})
	if isBroken && (c.network.isCut || len(b) > mtu) && c.blockedAt.CompareAndSwap(nil, new(time.Now())) {
		time.AfterFunc(userTimeout, func() { _ = c.Close() })
	}
	if c.blockedAt.Load() != nil {
		return len(b), nil
	}
	return c.Conn.Write(b)
}

// Underlying gives package givenup the retransmissions, whose timeout doubles each time.
func (c *wrongMTUConn) Underlying() net.Conn {
	const firstTimeout = 200 * time.Millisecond
	socket := &givenup.Simulated{Conn: c.Conn}
	if at := c.blockedAt.Load(); at != nil {
		for due := firstTimeout; due <= time.Since(*at); due = 2*due + firstTimeout {
			socket.State.Retransmits++
		}
	}
	return socket
}

// startWitnessed starts the nodes a and b with the topic t, and the witness w. The named node leads the metadata, and a
// leads t.
func (w *wrongMTU) startWitnessed(t *testing.T, metadataLeader string) (a, b *testNode) {
	t.Helper()
	nodes := map[string]*testNode{}
	var join []string
	for _, name := range []string{"a", "b", "w"} {
		nodes[name] = startNodeWith(t, t.TempDir(), func(c *Config, o *Options) {
			quickMarks(c, o)
			// A leader without a majority steps down as soon as it does at a site.
			o.Timing.ElectionTicks = partition.DefaultTiming().ElectionTicks
			w.plug(name, o)
			c.NodeName = name
			if name == "w" {
				c.Role = "witness"
			}
		}, 0, join...)
		awaitReady(t, nodes["a"])
		join = []string{nodes["a"].Addrs().Gossip}
	}
	a, b = nodes["a"], nodes["b"]
	await(t, "the witness votes", func() bool { return len(a.view.Voters(record.MetadataGroup)) == 3 })
	createIn(t, a, wire.CreateTopicRequest{Name: "t", Partitions: 1})
	lead := func(g record.GroupID, leader *testNode) {
		await(t, "the transfer", func() bool {
			for _, n := range nodes {
				n.view.Host().Transfer(g, leader.view.Self(), func(error) {})
			}
			return leader.view.Host().Partition(g).View().Serving
		})
	}
	await(t, "the pair is well", func() bool { return isPairWell(a) && b.view.Picture().Topic("t") != nil })
	lead(a.view.Picture().Topic("t").Partitions[0].Group, a)
	lead(record.MetadataGroup, nodes[metadataLeader])
	return a, b
}

// ackLarge waits until one of the nodes has acknowledged a large record of t, and returns that node.
func ackLarge(t *testing.T, nodes ...*testNode) (leader *testNode) {
	t.Helper()
	await(t, "a large record is acknowledged", func() bool {
		return slices.ContainsFunc(nodes, func(n *testNode) bool {
			batch := record.NewBuilder(record.None, 1<<16)
			batch.Append(1, nil, []byte(strings.Repeat("x", largePacket)), nil)
			req := wire.ProduceRequest{
				Topic: "t", Acks: wire.AcksAll, Epoch: record.NoEpoch, TimeoutMs: 1000, Batch: batch.Build(),
			}
			done := make(chan error, 1)
			n.Broker().Produce(req, func(r wire.ProduceResponse) { done <- r.Err })
			leader = n
			return <-done == nil
		})
	})
	return leader
}

func TestUndelivered_oneOfTwoNodesGoesOnAlone(t *testing.T) {
	slowTest(t)
	faults := map[string][]way{"one way": {{"a", "b"}}, "both ways": {{"a", "b"}, {"b", "a"}}}
	for name, ways := range faults {
		for _, metadataLeader := range []string{"a", "b", "w"} {
			t.Run(name+", "+metadataLeader+" leads the metadata", func(t *testing.T) {
				virtual(t, func(t *testing.T) { goesOnAlone(t, ways, metadataLeader) })
			})
		}
	}
}

func goesOnAlone(t *testing.T, ways []way, metadataLeader string) {
	var network wrongMTU
	a, b := network.startWitnessed(t, metadataLeader)
	group := a.view.Picture().Topic("t").Partitions[0].Group
	ackLarge(t, a, b)

	for _, w := range ways {
		network.broken.Store(w, true)
	}
	began := time.Now()
	ackLarge(t, a, b)
	if paused := time.Since(began); paused > 6*time.Second {
		t.Errorf("the writes paused for %v", paused)
	}
	var winner *testNode
	const later = 60
	for range later {
		time.Sleep(time.Second) // virtual
		winner = ackLarge(t, a, b)
	}
	if err := winner.unready(); err != nil {
		t.Errorf("the node that takes the writes is not ready: %v", err)
	}
	if winner == b && a.unready() == nil {
		t.Error("node a is ready, although its records reach no leader")
	}
	if pair, _ := winner.serve.Pair(); pair.Well {
		t.Errorf("the records are on one disk, and the status says: %s", pair.Text)
	}

	network.broken.Clear()
	await(t, "the pair is well again", func() bool {
		return isPairWell(a) && isPairWell(b) && a.unready() == nil && b.unready() == nil
	})
	for _, n := range []*testNode{a, b} {
		if _, _, next, _ := n.store.Bounds(group); next < 2+later {
			t.Errorf("node %s has %d records, and %d were acknowledged", n.cfg.NodeName, next, 2+later)
		}
	}
}

func isPairWell(n *testNode) bool {
	pair, _ := n.serve.Pair()
	return pair.Well
}
