package wiring

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"math/rand/v2"
	"net"
	"net/netip"
	"sync"
	"syscall"
	"testing"
	"time"

	"edged/node/config"
	"edged/test/kit/steady"
	"edged/transport/wire"

	"github.com/twmb/franz-go/pkg/kgo"
)

// testNode is a node in this process with connections that can be cut, as a power cut would.
type testNode struct {
	*Node
	t      testing.TB
	cancel context.CancelFunc
	done   chan error
	mu     sync.Mutex
	dead   bool
	open   map[io.Closer]bool
}

var errDead = errors.New("the node is dead")

// track keeps something to be closed by die, nil after it.
func (tn *testNode) track(c io.Closer) error {
	tn.mu.Lock()
	defer tn.mu.Unlock()
	if tn.dead {
		_ = c.Close()
		return errDead
	}
	tn.open[c] = true
	return nil
}

// die ends everything that others can notice of the node, at once.
func (tn *testNode) die() {
	tn.mu.Lock()
	tn.dead = true
	open := tn.open
	tn.open = map[io.Closer]bool{}
	tn.mu.Unlock()
	for c := range open {
		_ = c.Close()
	}
}

// deadly is a listener whose connections end with the node.
type deadly struct {
	net.Listener
	tn *testNode
}

func (d deadly) Accept() (net.Conn, error) {
	c, err := d.Listener.Accept()
	if err == nil {
		err = d.tn.track(c)
	}
	return c, err
}

// loopbackOnly refuses to dial other machines. A node calls back the address that a distant listener makes up.
func loopbackOnly(_, addr string, _ syscall.RawConn) error {
	if at, err := netip.ParseAddrPort(addr); err != nil || !at.Addr().IsLoopback() {
		return syscall.ECONNREFUSED
	}
	return nil
}

// lastingAddr returns a free address below the ports that the kernel gives out, so that a node finds it free again
// after a stop.
func lastingAddr(t *testing.T) string {
	t.Helper()
	for range 100 {
		if ln, err := listenAt(fmt.Sprint("127.0.0.1:", 10_000+rand.IntN(20_000))); err == nil {
			_ = ln.Close()
			return ln.Addr().String()
		}
	}
	t.Fatal("no port is free")
	return ""
}

// startNode starts a node on loopback that joins others, or forms a cluster with them.
func startNode(t *testing.T, expect int, join ...string) *testNode {
	t.Helper()
	return startNodeIn(t, t.TempDir(), expect, join...)
}

func startNodeIn(t *testing.T, dir string, expect int, join ...string) *testNode {
	t.Helper()
	return startNodeWith(t, dir, func(*Config, *Options) {}, expect, join...)
}

func startNodeWith(t testing.TB, dir string, change func(*Config, *Options), expect int, join ...string) *testNode {
	t.Helper()
	tn := newNodeWith(t, dir, change, expect, join...)
	tn.runInBackground()
	return tn
}

// newNodeWith returns a node that does not run yet.
func newNodeWith(t testing.TB, dir string, change func(*Config, *Options), expect int, join ...string) *testNode {
	t.Helper()
	cfg := config.Default()
	cfg.DataDir, cfg.NodeName, cfg.Advertise = dir, "test", "127.0.0.1"
	for _, addr := range []*string{&cfg.NativeAddr, &cfg.GossipAddr, &cfg.KafkaAddr, &cfg.HTTPAddr, &cfg.MQTTAddr} {
		*addr = "127.0.0.1:0"
	}
	cfg.OpenTo = []string{config.OpenToAll} // Many tests make their clients look distant.
	cfg.BootstrapExpect, cfg.Join, cfg.KafkaGroupDelay = expect, join, 100
	tn := &testNode{t: t, done: make(chan error, 1), open: map[io.Closer]bool{}}
	opts := Options{
		Timing:      steady.Timing(),
		ClockSynced: func() (bool, string) { return true, "for a test" },
		Logger:      slog.New(slog.NewTextHandler(testLog{t}, &slog.HandlerOptions{Level: slog.LevelInfo})),
		Listen: func(addr string) (net.Listener, error) {
			ln, err := listenAt(addr)
			if err == nil {
				err = tn.track(ln)
			}
			return deadly{ln, tn}, err
		},
		Dial: func(ctx context.Context, addr string) (net.Conn, error) {
			c, err := dialContext(ctx, "tcp", addr)
			if err == nil {
				err = tn.track(c)
			}
			return c, err
		},
	}
	change(&cfg, &opts)
	if virtualHost != nil {
		useVirtualMachine(t, &opts)
	}
	n, err := New(cfg, opts)
	if err != nil {
		t.Fatal(err)
	}
	tn.Node = n
	return tn
}

// runInBackground runs the node until the test ends.
func (tn *testNode) runInBackground() {
	ctx, cancel := context.WithCancel(tn.t.Context())
	tn.cancel = cancel
	go func() { tn.done <- tn.Run(ctx) }()
	tn.t.Cleanup(tn.stop)
}

// stop ends a node in good order.
func (tn *testNode) stop() {
	tn.cancel()
	<-tn.done //nolint:errcheck // A test that cares about the cause reads it before it stops the node.
	tn.done <- nil
	if tn.ports.kafkaServer == nil {
		return
	}
	if got := tn.ports.kafkaServer.Metrics().Unforeseen; len(got) > 0 {
		tn.t.Errorf("errors that Kafka clients do not expect in these responses: %v", got)
	}
}

// testLog writes what a node says into the test's log, until the test is over.
type testLog struct{ t testing.TB }

func (l testLog) Write(b []byte) (int, error) {
	if l.t.Context().Err() == nil {
		l.t.Logf("%s", b[:len(b)-1])
	}
	return len(b), nil
}

// waitTimeout ends a wait for something that must happen. In real time it is no claim about speed; virtual shortens it.
var waitTimeout = time.Minute

// await waits until something holds.
func await(t testing.TB, what string, ok func() bool) {
	t.Helper()
	deadline := time.Now().Add(waitTimeout)
	for !ok() {
		if time.Now().After(deadline) {
			t.Fatalf("%s: not within %v", what, waitTimeout)
		}
		select {
		case <-time.After(5 * time.Millisecond):
		case <-t.Context().Done():
			t.Fatal("interrupted")
		}
	}
}

// startCluster starts nodes that form a cluster, with a topic t of 6 partitions. See awaitSettled for its state.
func startCluster(t testing.TB, size int) []*testNode {
	t.Helper()
	return startClusterWith(t, size, func(*Config, *Options) {})
}

func startClusterWith(t testing.TB, size int, change func(*Config, *Options)) []*testNode {
	t.Helper()
	var nodes []*testNode
	var join []string
	for range size {
		n := startNodeWith(t, t.TempDir(), change, size, join...)
		nodes = append(nodes, n)
		join = []string{nodes[0].Addrs().Gossip}
	}
	awaitSettled(t, nodes)
	topic := wire.CreateTopicRequest{Name: "t", Partitions: 6}
	if _, err := nodes[0].Broker().CreateTopic(t.Context(), topic); err != nil {
		t.Fatal(err)
	}
	awaitSettled(t, nodes)
	return nodes
}

func seeds(nodes []*testNode) kgo.Opt {
	var addrs []string
	for _, n := range nodes {
		addrs = append(addrs, n.Addrs().Kafka)
	}
	return kgo.SeedBrokers(addrs...)
}
