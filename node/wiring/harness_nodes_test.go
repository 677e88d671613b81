package wiring

import (
	"crypto/tls"
	"crypto/x509"
	"encoding/base64"
	"maps"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"edged/client"
	"edged/record"
	"edged/transport/secure"
	"edged/transport/wire"
)

func makeStates(t *testing.T, n *testNode, configs map[string]string) *states {
	t.Helper()
	all := map[string]string{"cleanup.policy": "compact"}
	maps.Copy(all, configs)
	request := wire.CreateTopicRequest{Name: "states", Partitions: 1, Configs: all}
	if _, err := n.Broker().CreateTopic(t.Context(), request); err != nil {
		t.Fatal(err)
	}
	await(t, "compaction is enabled", func() bool { return n.view.Picture().Enabled(record.CompactedTopics) })
	return &states{t: t, newest: map[string]string{}}
}

// smallTables makes compaction worth while after some KiB.
func smallTables(_ *Config, o *Options) {
	o.MemTable = 64 << 10
}

// natAddr is where a node takes clients that can reach no other node.
func natAddr(n *testNode) string { return n.ports.kafka[1].ln.Addr().String() }

func awaitReady(t testing.TB, n *testNode) {
	t.Helper()
	defer func() {
		if t.Failed() {
			t.Logf("it is not ready: %v", n.unready())
		}
	}()
	await(t, "ready", func() bool { return n.unready() == nil })
}

func restartAlone(t *testing.T, dir string) []*testNode {
	t.Helper()
	n := startNodeWith(t, dir, smallTables, 0)
	await(t, "the node leads the metadata", func() bool {
		return n.view.Host() != nil && n.view.MetadataLeader() != record.NoNode
	})
	return []*testNode{n}
}

func startRuled(t *testing.T, change func(*Config, *Options)) ruled {
	t.Helper()
	n := ruled{startNodeWith(t, t.TempDir(), func(c *Config, o *Options) {
		c.KafkaGroupDelay = 0
		if change != nil {
			change(c, o)
		}
	}, 1), t}
	await(t, "a cluster", n.serves)
	n.user("ann")
	for _, topic := range []string{"readings", "weather"} {
		_, err := n.Broker().CreateTopic(within(t), wire.CreateTopicRequest{Name: topic, Partitions: 1})
		n.must(err)
		n.write(topic)
	}
	return n
}

func (n ruled) user(name string, rules ...string) {
	n.t.Helper()
	n.must(addUser(n.t, n.testNode, name, "secret"))
	for _, text := range rules {
		n.must(n.rule(name, text))
	}
}

func (n ruled) native(user string) *client.Client {
	return native(n.t, client.Config{Nodes: []string{n.Addrs().Native}, User: user, Password: "secret"})
}

func (n ruled) get(login, path string) (int, http.Header, string) {
	return ask(n.t, n.testNode, "GET", path, "", "Authorization", "Bearer "+login)
}

// fleetKeys writes an authority, a certificate for all nodes and one for a client.
func fleetKeys(t *testing.T) (node, cl secure.Files) {
	t.Helper()
	dir := t.TempDir()
	from, until := time.Now().Add(-time.Hour), time.Now().AddDate(1, 0, 0)
	authority, err := secure.NewAuthority("test", from, until)
	if err != nil {
		t.Fatal(err)
	}
	write := func(name string, b []byte) string {
		path := filepath.Join(dir, name)
		if err := os.WriteFile(path, b, 0o600); err != nil {
			t.Fatal(err)
		}
		return path
	}
	ca := write("ca.crt", authority.Cert)
	issue := func(name string, serves bool) secure.Files {
		p, err := authority.Issue(secure.Request{
			Name: name, Hosts: []string{"127.0.0.1"}, Node: serves, From: from, Until: until,
		})
		if err != nil {
			t.Fatal(err)
		}
		return secure.Files{Cert: write(name+".crt", p.Cert), Key: write(name+".key", p.Key), CA: ca}
	}
	return issue("node", true), issue("client", false)
}

// plainTLS returns the settings of a program that knows nothing of edged.
func plainTLS(t *testing.T, f secure.Files) *tls.Config {
	t.Helper()
	pair, err := tls.LoadX509KeyPair(f.Cert, f.Key)
	if err != nil {
		t.Fatal(err)
	}
	ca, err := os.ReadFile(f.CA)
	if err != nil {
		t.Fatal(err)
	}
	pool := x509.NewCertPool()
	pool.AppendCertsFromPEM(ca)
	return &tls.Config{RootCAs: pool, Certificates: []tls.Certificate{pair}}
}

// serves reports whether a node takes requests, has caught up with the metadata, and has its cluster's features.
func (n *Node) serves() bool {
	return n.notReady() == nil && n.admission.WhyUnknown() == nil && n.view.CaughtUp() && n.features.Pending() == nil
}

// awaitSettled waits until all nodes are connected, and agree on features, topics and leaders. The preferred replicas
// lead, and every replica has what is committed. Nothing may write to the cluster meanwhile.
func awaitSettled(t testing.TB, nodes []*testNode) {
	t.Helper()
	var err error
	defer func() {
		if err != nil {
			t.Log("not settled:", err)
		}
	}()
	await(t, "a settled cluster", func() bool { err = unsettled(nodes); return err == nil })
}

// nodeByID returns nil if no node has the id.
func nodeByID(nodes []*testNode, id record.NodeID) *testNode {
	if i := slices.IndexFunc(nodes, func(n *testNode) bool { return n.view.Self() == id }); i >= 0 {
		return nodes[i]
	}
	return nil
}

// writeSecret writes a cluster secret.
func writeSecret(t *testing.T, fill string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "secret")
	secret := base64.StdEncoding.EncodeToString([]byte(strings.Repeat(fill, 32)))
	if err := os.WriteFile(path, []byte(secret), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

// withUsers gives a node a secret, which it needs in a cluster with users.
func withUsers(secret string) func(*Config, *Options) {
	return func(c *Config, _ *Options) {
		c.ClusterSecretFile = secret
	}
}

func addUser(t *testing.T, n *testNode, name, password string) error {
	t.Helper()
	return n.Broker().PutUser(within(t), wire.PutUserRequest{Name: name, New: true, Keys: userKeys(t, password)})
}

func native(t *testing.T, cfg client.Config) *client.Client {
	t.Helper()
	cl, err := newNativeClient(cfg)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = cl.Close() })
	return cl
}
