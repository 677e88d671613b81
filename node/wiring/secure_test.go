package wiring

import (
	"context"
	"errors"
	"net"
	"os"
	"strings"
	"testing"
	"time"

	"edged/client"
	"edged/node/config"
	"edged/record"
	"edged/test/kit/testrun"
	"edged/transport/secure"

	"github.com/twmb/franz-go/pkg/kgo"
)

// distant is a listener whose connections seem to come from another machine.
type distant struct{ net.Listener }

type distantConn struct{ net.Conn }

func (distantConn) RemoteAddr() net.Addr {
	return &net.TCPAddr{IP: net.IPv4(192, 168, 7, 7), Port: 7777}
}

func (d distant) Accept() (net.Conn, error) {
	c, err := d.Listener.Accept()
	if err != nil {
		return nil, err
	}
	return distantConn{c}, nil
}

func overTLS(t *testing.T, f secure.Files) func(context.Context, string) (net.Conn, error) {
	t.Helper()
	keys, err := secure.Load(f, nil)
	if err != nil {
		t.Fatal(err)
	}
	return func(ctx context.Context, addr string) (net.Conn, error) {
		nc, err := dialContext(ctx, "tcp", addr)
		if err != nil {
			return nil, err
		}
		return keys.Dial(ctx, nc)
	}
}

// A cluster whose nodes and clients are on different machines speaks TLS and nothing else: nodes with each other,
// Kafka's clients with their own check of names, native clients.
func TestSecure_aClusterThatTakesCertificatesOnly(t *testing.T) {
	testrun.SkipIn(t, testrun.Quick|testrun.Raced, "it takes seconds")
	t.Parallel()
	virtual(t, func(t *testing.T) {
		nodeFiles, clientFiles := fleetKeys(t)
		nodes := startClusterWith(t, 3, func(c *Config, o *Options) {
			c.TLSCert, c.TLSKey, c.TLSCA, c.TLSRequire = nodeFiles.Cert, nodeFiles.Key, nodeFiles.CA, config.RequireCert
			listen := o.Listen
			o.Listen = func(addr string) (net.Listener, error) {
				ln, err := listen(addr)
				return distant{ln}, err
			}
		})
		clientTLS := plainTLS(t, clientFiles)
		kafkaTLS := kgo.Dialer(func(ctx context.Context, _, addr string) (net.Conn, error) { return dialTLS(ctx, addr, clientTLS) })
		c := kafkaClient(t, nodes, kafkaTLS, kgo.DefaultProduceTopic("t"))
		large := strings.Repeat("x", 300<<10) // more than a record of TLS, and than a piece of an answer
		for range 5 {
			if err := c.ProduceSync(within(t), kgo.StringRecord(large)).FirstErr(); err != nil {
				t.Fatal(err)
			}
		}
		for _, r := range consume(t, nodes, "t", 5, kafkaTLS) {
			if string(r.Value) != large {
				t.Errorf("%d bytes of %d came back", len(r.Value), len(large))
			}
		}

		stranger := startNodeWith(t, t.TempDir(), func(c *Config, o *Options) {}, 0, nodes[0].Addrs().Gossip)
		await(t, "a node without a certificate knows what it lacks", func() bool {
			return strings.Contains(stranger.member.Text(), "set tls-cert, tls-key and tls-ca")
		})

		plain := kafkaClient(t, nodes, kgo.DefaultProduceTopic("t"), kgo.RetryTimeout(time.Second), kgo.RecordDeliveryTimeout(time.Second))
		if err := plain.ProduceSync(within(t), kgo.StringRecord("x")).FirstErr(); err == nil {
			t.Error("a plain Kafka client was taken")
		}
		for _, tc := range []struct {
			name string
			dial func(context.Context, string) (net.Conn, error)
			ok   bool
		}{{"with a certificate", overTLS(t, clientFiles), true}, {"without", overTLS(t, secure.Files{CA: clientFiles.CA}), false}, {"plain", nil, false}} {
			cl, err := newNativeClient(client.Config{Nodes: []string{nodes[0].Addrs().Native}, Dial: tc.dial})
			if err != nil {
				t.Fatal(err)
			}
			timeout := 2 * time.Second // a refused client tries again until then
			if tc.ok {
				timeout = waitTimeout
			}
			ctx, cancel := context.WithTimeout(t.Context(), timeout)
			if _, err := cl.Admin().Status(ctx); (err == nil) != tc.ok {
				t.Errorf("a native client %s: %v", tc.name, err)
			}
			cancel()
			if err := cl.Close(); err != nil {
				t.Error(err)
			}
		}
	})
}

// While certificates are handed out one by one, nodes with and without them are one cluster.
func TestSecure_comesOneNodeAtATime(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		files, _ := fleetKeys(t)
		started := 0
		nodes := startClusterWith(t, 3, func(c *Config, o *Options) {
			if started++; started <= 2 {
				c.TLSCert, c.TLSKey, c.TLSCA, c.TLSRequire = files.Cert, files.Key, files.CA, config.RequireNone
			}
			listen := o.Listen
			o.Listen = func(addr string) (net.Listener, error) {
				ln, err := listen(addr)
				return distant{ln}, err
			}
		})
		if err := kafkaClient(t, nodes, kgo.DefaultProduceTopic("t")).ProduceSync(within(t), kgo.StringRecord("x")).FirstErr(); err != nil {
			t.Error(err)
		}
		cfg := nodes[2].Config()
		cfg.TLSCert, cfg.TLSKey, cfg.TLSCA = files.Cert, files.Key, files.CA
		if err := nodes[2].Reload(cfg, cfg.Validate()); err != nil {
			t.Fatal(err)
		}
		cl, err := newNativeClient(client.Config{Nodes: []string{nodes[2].Addrs().Native}, Dial: overTLS(t, secure.Files{CA: files.CA})})
		if err != nil {
			t.Fatal(err)
		}
		defer func() { _ = cl.Close() }()
		if _, err := cl.Admin().Status(within(t)); err != nil {
			t.Errorf("after the reload: %v", err)
		}
		await(t, "that nodes speak nothing but TLS with each other", func() bool {
			secured := 0
			for _, n := range nodes {
				n.peers.Renew(func(nc net.Conn) bool {
					if n.ports.trust.Caller(nc).Private {
						secured++
					}
					return false
				})
			}
			return secured == 6 // both ends of each
		})
	})
}

// New certificates in the same files are shown from the reload on, and who is connected stays so.
func TestSecure_renewsCertificatesWithoutEndingConnections(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		files, _ := fleetKeys(t)
		later, _ := fleetKeys(t) // of another authority, which the old clients do not know
		nodes := startClusterWith(t, 3, func(c *Config, o *Options) { c.TLSCert, c.TLSKey, c.TLSCA = files.Cert, files.Key, files.CA })
		connect := func(f secure.Files) (*client.Client, error) {
			cl, err := newNativeClient(client.Config{Nodes: []string{nodes[0].Addrs().Native}, Dial: overTLS(t, f)})
			if err != nil {
				t.Fatal(err)
			}
			t.Cleanup(func() { _ = cl.Close() })
			_, err = cl.Admin().Status(within(t))
			return cl, err
		}
		old, err := connect(secure.Files{CA: files.CA})
		if err != nil {
			t.Fatal(err)
		}
		since := map[record.NodeID]time.Time{}
		for _, p := range nodes[0].peers.Peers() {
			since[p.Node] = p.Since
		}
		both := func(a, b string) []byte {
			one, err := os.ReadFile(a)
			two, err2 := os.ReadFile(b)
			if err := errors.Join(err, err2); err != nil {
				t.Fatal(err)
			}
			return append(one, two...)
		}
		for _, step := range []map[string][]byte{{files.CA: both(files.CA, later.CA)}, {files.Cert: both(later.Cert, os.DevNull), files.Key: both(later.Key, os.DevNull)}} {
			for path, b := range step {
				if err := os.WriteFile(path, b, 0o600); err != nil {
					t.Fatal(err)
				}
			}
			for _, n := range nodes {
				if err := n.Reload(n.Config(), nil); err != nil {
					t.Fatal(err)
				}
			}
		}
		if _, err := connect(secure.Files{CA: later.CA}); err != nil {
			t.Errorf("a client that knows the new authority: %v", err)
		}
		if _, err := old.Admin().Status(within(t)); err != nil {
			t.Errorf("a client that was connected: %v", err)
		}
		for _, p := range nodes[0].peers.Peers() {
			if !p.Up || !p.Since.Equal(since[p.Node]) {
				t.Errorf("node %d: connected %v since %v, before since %v", p.Node, p.Up, p.Since, since[p.Node])
			}
		}
	})
}

// A certificate that Kafka's clients will refuse for its names is a problem that people see.
func TestSecure_tellsOfACertificateForOtherNames(t *testing.T) {
	t.Parallel()
	files, _ := fleetKeys(t)
	for _, tc := range []struct {
		advertise string
		problem   bool
	}{{"", false}, {"pi9.local", true}} {
		n := startNodeWith(t, t.TempDir(), func(c *Config, _ *Options) {
			c.TLSCert, c.TLSKey, c.TLSCA, c.KafkaAdvertise = files.Cert, files.Key, files.CA, tc.advertise
		}, 1)
		problems := n.describeSelf().Problems
		if got := strings.Contains(strings.Join(problems, "\n"), "not for pi9.local"); got != tc.problem {
			t.Errorf("advertised %q: %v", tc.advertise, problems)
		}
	}
}
