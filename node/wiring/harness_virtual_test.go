package wiring

import (
	"bytes"
	"context"
	"crypto/tls"
	"flag"
	"net"
	"net/http"
	"os"
	"os/exec"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"edged/client"
	"edged/gossip"
	"edged/test/kit/inputs"
	"edged/test/kit/memnet"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/klauspost/compress/zstd"
	"github.com/twmb/franz-go/pkg/kgo"
)

// virtualEnv names the test for which a process was started.
const virtualEnv = "EDGED_TEST_VIRTUAL"

// virtualMinute is how long after a full hour each virtual test begins. Summaries follow the hours of the clock, and a
// test must not depend on the minute at which somebody runs it.
const virtualMinute = 20 * time.Minute

// The machine of a virtual test. All are nil in real time.
var (
	virtualNetwork *memnet.Network
	virtualHost    *memnet.Host
	virtualDisk    vfs.FS
)

// virtual runs the body of a test in a synctest bubble. Its nodes and clients use a network and a disk in memory.
//
// The bubble gets a process of its own. Libraries keep channels in global pools, and a channel must not leave its bubble.
// The process has one processor, because timers that fire in parallel can crash the race detector (Go issue 78156).
func virtual(t *testing.T, body func(*testing.T)) {
	t.Helper()
	if os.Getenv(virtualEnv) != t.Name() {
		runInOwnProcess(t)
		return
	}
	today := time.Now().Truncate(time.Hour).Add(time.Hour + virtualMinute)
	synctest.Test(t, func(t *testing.T) {
		time.Sleep(time.Until(today)) // a bubble starts in the year 2000
		virtualNetwork = memnet.New()
		virtualHost, virtualDisk, waitTimeout = virtualNetwork.Host("127.0.0.1"), vfs.NewMem(), 20*time.Second
		http.DefaultTransport = &http.Transport{DialContext: dialContext}
		t.Cleanup(func() {
			virtualHost.Kill()
			time.Sleep(time.Minute) // memberlist's last probe outlives its node
		})
		body(t)
	})
}

// virtualOnFiles is virtual with the real disk, for a test that changes a store's files or needs the size of the disk.
// File operations take no virtual time.
func virtualOnFiles(t *testing.T, body func(*testing.T)) {
	t.Helper()
	virtual(t, func(t *testing.T) {
		virtualDisk = vfs.Default
		body(t)
	})
}

func runInOwnProcess(t *testing.T) {
	t.Helper()
	only := "^" + strings.ReplaceAll(regexp.QuoteMeta(t.Name()), "/", "$/^") + "$"
	args := []string{"-test.run=" + only, "-test.v", "-test.timeout=5m", inputs.OfChild(t)}
	for _, name := range []string{"test.short", "test.gocoverdir"} {
		args = append(args, "-"+name+"="+flag.Lookup(name).Value.String())
	}
	cmd := exec.CommandContext(t.Context(), os.Args[0], args...)
	cmd.Env = append(os.Environ(), virtualEnv+"="+t.Name(), "GOMAXPROCS=1", "GORACE=atexit_sleep_ms=0 "+os.Getenv("GORACE"))
	out, err := cmd.CombinedOutput()
	if err != nil || !bytes.Contains(out, []byte("--- PASS: "+t.Name())) {
		t.Fatalf("in virtual time: %v\n%s", err, out)
	}
	t.Logf("%s", out)
}

// useVirtualMachine gives a node of a virtual test its gossip port, and the disk unless the test has brought one.
func useVirtualMachine(t testing.TB, o *Options) {
	t.Helper()
	ln, err := virtualHost.Listen(0)
	if err != nil {
		t.Fatal(err)
	}
	packets, err := virtualHost.ListenPackets(portNumber(ln.Addr().String()))
	if err != nil {
		t.Fatal(err)
	}
	o.Gossip = gossip.NewTransport(ln, packets, virtualHost.Dial)
	if o.FS == nil {
		o.FS = virtualDisk
	}
}

func portNumber(addr string) int {
	port, _ := strconv.Atoi(addr[strings.LastIndex(addr, ":")+1:]) // 0 asks for a free port
	return port
}

// The functions below use the test's network: loopback, or the one in memory.

func listenAt(addr string) (net.Listener, error) {
	if virtualHost != nil {
		return virtualHost.Listen(portNumber(addr))
	}
	return net.Listen("tcp", addr)
}

func dialContext(ctx context.Context, network, addr string) (net.Conn, error) {
	if virtualHost != nil {
		return virtualHost.Dial(ctx, addr)
	}
	return (&net.Dialer{Control: loopbackOnly}).DialContext(ctx, network, addr)
}

func dialAt(addr string) (net.Conn, error) { return dialContext(context.Background(), "tcp", addr) }

func dialTLS(ctx context.Context, addr string, cfg *tls.Config) (*tls.Conn, error) {
	nc, err := dialContext(ctx, "tcp", addr)
	if err != nil {
		return nil, err
	}
	if cfg = cfg.Clone(); cfg.ServerName == "" {
		cfg.ServerName, _, _ = net.SplitHostPort(addr) // the dial has checked it
	}
	c := tls.Client(nc, cfg)
	if err := c.HandshakeContext(ctx); err != nil {
		_ = nc.Close()
		return nil, err
	}
	return c, nil
}

// bubbleDecompressor replaces franz-go's zstd decoder, whose finalizer uses a channel from outside its bubble.
type bubbleDecompressor struct{ kgo.Decompressor }

func (d bubbleDecompressor) Decompress(src []byte, codec kgo.CompressionCodecType) ([]byte, error) {
	if codec != kgo.CodecZstd {
		return d.Decompressor.Decompress(src, codec)
	}
	r, err := zstd.NewReader(nil)
	if err != nil {
		return nil, err
	}
	defer r.Close()
	return r.DecodeAll(src, nil)
}

func newKafkaClient(opts ...kgo.Opt) (*kgo.Client, error) {
	if virtualHost != nil {
		opts = append([]kgo.Opt{kgo.Dialer(dialContext), kgo.WithDecompressor(bubbleDecompressor{kgo.DefaultDecompressor()})}, opts...)
	}
	return kgo.NewClient(opts...)
}

func newNativeClient(cfg client.Config) (*client.Client, error) {
	if virtualHost != nil && cfg.Dial == nil {
		cfg.Dial = virtualHost.Dial
	}
	return client.New(cfg)
}
