package wiring

import (
	"bytes"
	"context"
	"crypto/tls"
	"encoding/base64"
	"errors"
	"io"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"edged/client"
	"edged/gossip"
	"edged/node/config"
	"edged/node/security/pairing"
	"edged/record"
	"edged/test/kit/testrun"
	"edged/transport/secure"
	"edged/transport/wire"
)

// within5s is what is promised of a revocation.
const within5s = 5 * time.Second

// fenced is a cluster whose nodes are on different machines, take certificates only, and have one each.
type fenced struct {
	nodes     []*testNode
	dir       string // of the files
	authority secure.Pair
	first     []byte // the gossip key of the files
}

func (f *fenced) issue(t *testing.T, name string, serves bool) secure.Files {
	t.Helper()
	now := time.Now()
	p, err := f.authority.Issue(secure.Request{Name: name, Hosts: []string{"127.0.0.1"}, Node: serves, From: now, Until: now.AddDate(1, 0, 0)})
	if err != nil {
		t.Fatal(err)
	}
	return secure.Files{Cert: f.write(t, name+".crt", p.Cert), Key: f.write(t, name+".key", p.Key), CA: f.write(t, "ca.crt", f.authority.Cert)}
}

func (f *fenced) write(t *testing.T, name string, b []byte) string {
	t.Helper()
	path := filepath.Join(f.dir, name)
	if err := os.WriteFile(path, b, 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

// settings are those of a node with a certificate for name.
func (f *fenced) settings(t *testing.T, name string) func(*Config, *Options) {
	files := f.issue(t, name, true)
	return func(c *Config, o *Options) {
		c.NodeName, c.TLSCert, c.TLSKey, c.TLSCA, c.TLSRequire = name, files.Cert, files.Key, files.CA, config.RequireCert
		c.ClusterSecretFile = filepath.Join(f.dir, "cluster.key")
		listen := o.Listen
		o.Listen = func(addr string) (net.Listener, error) {
			ln, err := listen(addr)
			return distant{ln}, err
		}
	}
}

// newFenced makes the files of a cluster, and starts no node.
func newFenced(t *testing.T) *fenced {
	t.Helper()
	f := &fenced{dir: t.TempDir(), first: bytes.Repeat([]byte{1}, 32)}
	var err error
	if f.authority, err = secure.NewAuthority("test", time.Now().Add(-time.Hour), time.Now().AddDate(9, 0, 0)); err != nil {
		t.Fatal(err)
	}
	f.write(t, "cluster.key", []byte("\ufeff"+base64.StdEncoding.EncodeToString(f.first)+"  \r\n"))
	return f
}

func startFenced(t *testing.T, names ...string) *fenced {
	t.Helper()
	f := newFenced(t)
	started := 0
	f.nodes = startClusterWith(t, len(names), func(c *Config, o *Options) {
		started++
		settings := f.settings
		if slices.Index(names, names[started-1]) < started-1 {
			settings = f.ownSettings
		}
		settings(t, names[started-1])(c, o)
	})
	return f
}

// ownSettings keeps a node's files in a directory of their own. Another node with the same name would load the new
// files from the common directory.
func (f *fenced) ownSettings(t *testing.T, name string) func(*Config, *Options) {
	own := *f
	own.dir = t.TempDir()
	settings := own.settings(t, name)
	return func(c *Config, o *Options) {
		settings(c, o)
		c.ClusterSecretFile = filepath.Join(f.dir, "cluster.key")
	}
}

// hearGossip reports whether a node takes gossip under a key. Its answer may come under the new one.
func hearGossip(t *testing.T, n *testNode, key []byte) bool {
	t.Helper()
	m := n.gossipMeta()
	m.Node, m.Instance, m.Boot = m.Node+1000, record.InstanceID{9}, 99
	keys := append([][]byte{key}, n.ports.trust.GossipKeys([][]byte{key})...)
	g, err := gossip.Start(gossip.Config{Meta: m, ClusterName: n.cfg.Cluster, Keys: keys, BindAddr: "127.0.0.1:0", Logger: n.log})
	if err != nil {
		t.Error(err)
		return false
	}
	defer g.Close()
	_, err = g.Ping(gossip.Member{Meta: n.gossipMeta(), Addr: n.gossip.Addr()})
	return err == nil
}

// What a client says first: it asks for the versions of Kafka's protocol, or connects by MQTT 3.1.1.
const (
	askVersions = "\x00\x00\x00\x0a\x00\x12\x00\x00\x00\x00\x00\x01\xff\xff"
	connectMQTT = "\x10\x0d\x00\x04MQTT\x04\x02\x00\x3c\x00\x01a"
)

// tlsConn connects with a certificate and waits for the first answer: TLS 1.3 tells a client no earlier that it is refused.
func tlsConn(t *testing.T, addr string, f secure.Files, first string) (*tls.Conn, error) {
	t.Helper()
	c, err := dialTLS(t.Context(), addr, plainTLS(t, f))
	if err != nil {
		return nil, err
	}
	t.Cleanup(func() { _ = c.Close() })
	if _, err = c.Write([]byte(first)); err == nil {
		_, err = c.Read(make([]byte, 4))
	}
	return c, err
}

func kafkaConn(t *testing.T, n *testNode, f secure.Files) (*tls.Conn, error) {
	t.Helper()
	return tlsConn(t, n.Addrs().Kafka, f, askVersions)
}

// A client whose certificate is revoked is out on every node and every port, with the connections that it has. Others stay,
// and an admin can allow a new certificate for its name. The admin's clock is two days behind.
func TestRevoke_aClient(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		f := startFenced(t, "pi1", "pi2", "pi3")
		lost, kept := f.issue(t, "gateway", false), f.issue(t, "panel", false)
		var ends, stays []*tls.Conn
		for _, n := range f.nodes {
			a, err := kafkaConn(t, n, lost)
			b, err2 := kafkaConn(t, n, kept)
			if err := errors.Join(err, err2); err != nil {
				t.Fatal(err)
			}
			ends, stays = append(ends, a), append(stays, b)
		}
		resp, err := f.nodes[0].Broker().Revoke(within(t), wire.RevokeRequest{Name: "gateway", Until: time.Now().AddDate(0, 0, -2)})
		if err != nil || resp.Name != "gateway" || resp.Open || len(resp.Away) > 0 {
			t.Fatalf("%+v, %v", resp, err)
		}
		if _, err := tlsConn(t, f.nodes[0].Addrs().MQTT, kept, connectMQTT); err != nil {
			t.Errorf("another client at the MQTT port: %v", err)
		}
		for i, c := range ends {
			_ = c.SetReadDeadline(time.Now().Add(20 * time.Second)) // a connection without a request stays open for minutes
			if _, err := io.Copy(io.Discard, c); errors.Is(err, os.ErrDeadlineExceeded) {
				t.Errorf("node %d: the open connection: %v", i, err)
			}
			if _, err := kafkaConn(t, f.nodes[i], lost); err == nil {
				t.Errorf("node %d takes it again", i)
			}
			if _, err := tlsConn(t, f.nodes[i].Addrs().MQTT, lost, connectMQTT); err == nil {
				t.Errorf("node %d takes it at the MQTT port", i)
			}
			cl, err := newNativeClient(client.Config{Nodes: []string{f.nodes[i].Addrs().Native}, Dial: overTLS(t, lost)})
			if err != nil {
				t.Fatal(err)
			}
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			if _, err := cl.Admin().Status(ctx); err == nil {
				t.Errorf("node %d takes it at the native port", i)
			}
			cancel()
			_ = cl.Close()
		}
		for i, c := range stays {
			if _, err := c.Write([]byte{0, 0, 0, 10, 0, 18, 0, 0, 0, 0, 0, 2, 0xff, 0xff}); err != nil {
				t.Errorf("node %d: the connection of another client: %v", i, err)
			}
		}
		for _, n := range f.nodes {
			await(t, "no ended connection is remembered", func() bool { return n.ports.trust.Recheck() == 0 })
			await(t, "an event names the certificate", func() bool {
				events, _ := n.board.Events.After(0)
				return strings.Contains(texts(events), `, of "gateway" (`)
			})
		}
		next := f.issue(t, "gateway", false)
		if _, err := kafkaConn(t, f.nodes[1], next); err == nil {
			t.Error("an unseen certificate with the name connects")
		}
		await(t, "it is allowed", func() bool {
			_, err := f.nodes[1].pairer.Allow(within(t), pairing.AllowRequest{Cert: plainTLS(t, next).Certificates[0].Leaf.Raw})
			return err == nil
		})
		if _, err := kafkaConn(t, f.nodes[1], next); err != nil {
			t.Errorf("a new certificate for the name: %v", err)
		}
		_, err = f.nodes[1].Broker().Revoke(within(t), wire.RevokeRequest{Name: "gateway"})
		if _, refused := kafkaConn(t, f.nodes[1], next); err != nil || refused == nil {
			t.Errorf("a second revocation misses the allowed certificate: %v", err)
		}
		if _, err := f.nodes[0].Broker().Revoke(within(t), wire.RevokeRequest{Name: "pi3", Until: time.Now().Add(time.Hour)}); !errors.Is(err, record.ErrRefused) || !strings.Contains(err.Error(), "(pi3) would be cut off too") {
			t.Errorf("the certificate of a node: %v", err)
		}
	})
}

// Where all certificates of nodes have one name, the one of the stolen node is revoked alone.
func TestRevoke_aNodeWithTheNameOfOthers(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		f := startFenced(t, "edge", "edge", "edge")
		id := f.nodes[2].ident.Get().Node
		resp, err := f.nodes[0].Broker().Revoke(within(t), wire.RevokeRequest{Node: id, Until: time.Now()})
		if err != nil || resp.Name != "" || len(resp.Fingerprint) != 64 {
			t.Fatalf("%+v, %v", resp, err)
		}
		for _, n := range f.nodes[:2] {
			await(t, "it alone is out", func() bool { up := n.view.Up(); return len(up) == 2 && !up[id] })
		}
		again, err := f.nodes[0].Broker().Revoke(within(t), wire.RevokeRequest{Fingerprint: resp.Fingerprint})
		if err != nil || again.Fingerprint != resp.Fingerprint {
			t.Errorf("the same by its fingerprint: %+v, %v", again, err)
		}
		if _, err := f.nodes[0].Broker().Revoke(within(t), wire.RevokeRequest{Fingerprint: "ab"}); !errors.Is(err, record.ErrInvalidRequest) {
			t.Errorf("half a fingerprint: %v", err)
		}
	})
}

func TestRevoke_sparesAnAwayNodeWithTheSameName(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		f := startFenced(t, "pi1", "pi2", "pi3")
		for range 2 { // Nodes that join later get no vote, so the cluster keeps its majority without them.
			settings := f.ownSettings(t, "edge")
			f.nodes = append(f.nodes, startNodeWith(t, t.TempDir(), settings, 0, f.nodes[0].Addrs().Gossip))
		}
		awaitSettled(t, f.nodes)
		time.Sleep(time.Minute)
		f.nodes[3].stop()
		time.Sleep(time.Minute)
		req := wire.RevokeRequest{Node: f.nodes[4].ident.Get().Node, Until: time.Now()}
		resp, err := f.nodes[0].Broker().Revoke(within(t), req)
		if err != nil || resp.Name != "" || resp.Fingerprint == "" {
			t.Fatalf("the revocation must cover one certificate alone: %+v, %v", resp, err)
		}
	})
}

// A node is not cut off if the others could not remove it then.
func TestRevoke_leavesTheClusterAMajority(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		f := startFenced(t, "pi1", "pi2", "pi3")
		f.nodes[1].stop()
		away, id := f.nodes[1].ident.Get().Node, f.nodes[2].ident.Get().Node
		await(t, "one is away", func() bool { return !f.nodes[0].view.Up()[away] })
		_, revoked := f.nodes[0].Broker().Revoke(within(t), wire.RevokeRequest{Node: id, Until: time.Now()})
		_, removed := f.nodes[0].Broker().RemoveNode(within(t), wire.RemoveNodeRequest{Node: id, Stolen: true})
		for _, err := range []error{revoked, removed} {
			if !errors.Is(err, record.ErrRefused) || !strings.Contains(err.Error(), "first check that ") || !strings.Contains(err.Error(), "(pi2)") {
				t.Errorf("%v", err)
			}
		}
	})
}

// A stolen node that runs on is out within 5 s: its connections, its certificate under any identity, and the gossip key. The
// others go on, and one that was away comes back by itself, although its file has the old key.
func TestRevoke_aStolenNode(t *testing.T) {
	testrun.SkipIn(t, testrun.Quick, "its nodes wait in real time")
	t.Parallel()
	f := startFenced(t, "pi1", "pi2", "pi3")
	addr := lastingAddr(t)
	pi4 := func(c *Config, o *Options) {
		f.settings(t, "pi4")(c, o)
		c.NativeAddr = addr
	}
	fourth := startNodeWith(t, t.TempDir(), pi4, 0, f.nodes[0].Addrs().Gossip)
	for _, n := range append(f.nodes, fourth) {
		await(t, "four nodes", func() bool { return len(n.view.Up()) == 4 && n.view.CaughtUp() })
	}
	away, stolen, left := fourth, f.nodes[2], f.nodes[:2]
	away.stop()
	await(t, "it is away", func() bool { return len(left[0].view.Up()) == 3 })
	if !hearGossip(t, left[0], f.first) {
		t.Fatal("the test cannot speak gossip")
	}
	id := stolen.ident.Get().Node
	broker := left[0].Broker()
	began := time.Now()
	if text := strings.Join(left[0].describeSelf().Problems, " "); strings.Contains(text, "was replaced") {
		t.Errorf("a problem with the secret before it was changed: %s", text)
	}
	resp, err := broker.Revoke(within(t), wire.RevokeRequest{Node: id, Until: time.Now().Add(time.Second)})
	if err != nil || resp.Name != "pi3" {
		t.Fatalf("%+v, %v", resp, err)
	}
	if r, err := broker.RemoveNode(within(t), wire.RemoveNodeRequest{Node: id, Stolen: true}); err != nil || !r.Removed {
		t.Fatalf("%+v, %v", r, err)
	}
	resp, err = broker.Revoke(within(t), wire.RevokeRequest{Secret: true})
	if err != nil || !slices.Equal(resp.Away, []record.NodeID{away.ident.Get().Node}) {
		t.Fatalf("%+v, %v", resp, err)
	}
	var wg sync.WaitGroup
	for _, n := range left {
		wg.Go(func() {
			for hearGossip(t, n, f.first) && time.Since(began) < 2*within5s { // who is not heard waits for a second
			}
		})
		if up := n.view.Up(); up[id] {
			t.Error("it is still connected")
		}
	}
	wg.Wait()
	if took := time.Since(began); took > within5s {
		t.Errorf("it took %v", took)
	} else {
		t.Logf("out after %v", took)
	}
	thief := startNodeWith(t, t.TempDir(), func(c *Config, o *Options) {
		dir := c.DataDir
		*c = stolen.cfg
		c.DataDir = dir
	}, 0, left[0].Addrs().Gossip)
	if _, _, err := thief.askInfo(within(t), left[0].Addrs().Native); err == nil || !strings.Contains(err.Error(), "bad certificate") {
		t.Errorf("with its certificate a new node is answered: %v", err)
	}
	back := startNodeWith(t, away.cfg.DataDir, pi4, 0, left[0].Addrs().Gossip)
	await(t, "the node that was away is back, with the new key", func() bool {
		return back.unready() == nil && slices.Equal(back.ports.trust.GossipKeys([][]byte{f.first})[0], left[0].ports.trust.GossipKeys([][]byte{f.first})[0])
	})
	for _, n := range left {
		await(t, "gossip hears it", func() bool {
			_, err := n.gossip.Ping(gossip.Member{Meta: back.gossipMeta(), Addr: back.gossip.Addr()})
			return err == nil
		})
	}
	if text := strings.Join(left[0].describeSelf().Problems, " "); !strings.Contains(text, "cluster-secret-file has a secret that was replaced") {
		t.Errorf("no advice to change the file: %q", text)
	}
	if err := os.Rename(filepath.Join(left[0].cfg.DataDir, "cluster-secret"), filepath.Join(f.dir, "cluster.key")); err != nil {
		t.Fatal(err)
	}
	joins := startNodeWith(t, t.TempDir(), f.settings(t, "pi5"), 0, left[0].Addrs().Gossip)
	await(t, "a new node joins with the file of another one", func() bool { return joins.unready() == nil })
	if text := strings.Join(left[0].describeSelf().Problems, " "); strings.Contains(text, "was replaced") {
		t.Errorf("the file is right: %s", text)
	}
	// A restart begins with the new key, before there is any metadata.
	again := back.cfg
	back.stop()
	n, err := New(again, Options{})
	if err != nil {
		t.Fatal(err)
	}
	defer n.closeOpened()
	if _, err := n.gossip.Ping(gossip.Member{Meta: left[0].gossipMeta(), Addr: left[0].gossip.Addr()}); err != nil {
		t.Errorf("after a restart: %v", err)
	}
}
