package wiring

import (
	"bufio"
	"bytes"
	"context"
	"crypto/tls"
	"encoding/base64"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"log/slog"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"edged/client"
	"edged/internal/login"
	"edged/node/metadata"
	"edged/record"
	"edged/test/kit/testrun"
	"edged/transport/mqtt"
	"edged/transport/wire"
)

func userKeys(t *testing.T, password string) (out []wire.UserKey) {
	t.Helper()
	keys, err := login.NewKeys(password)
	if err != nil {
		t.Fatal(err)
	}
	for _, k := range keys {
		out = append(out, wire.UserKey{Mechanism: int16(k.Mechanism), Iterations: k.Iterations, Salt: k.Salt, Stored: k.Stored, Server: k.Server})
	}
	return out
}

// Who was an admin a moment ago, and has another password now, is none: also by a node that has not heard of the first.
func TestUsers_aNewPasswordBringsNoRightsBack(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		nodes := startClusterWith(t, 3, withUsers(writeSecret(t, "s")))
		for _, name := range []string{"ann", "bob"} {
			if err := addUser(t, nodes[0], name, "secret"); err != nil {
				t.Fatal(err)
			}
		}
		awaitMetadata(t, nodes)
		at := slices.Index(nodes, awaitMetadataLeader(t, nodes))
		first, late := nodes[at], nodes[(at+1)%3]
		put := func(n *testNode, req wire.PutUserRequest) {
			t.Helper()
			if err := n.Broker().PutUser(within(t), req); err != nil {
				t.Fatal(err)
			}
		}
		for i := range 30 {
			keys := userKeys(t, fmt.Sprint("secret", i))
			put(first, wire.PutUserRequest{Name: "bob", Admin: wire.AdminYes})
			await(t, "an admin", func() bool { return late.view.Picture().Policy().User("bob").Admin })
			put(first, wire.PutUserRequest{Name: "bob", Admin: wire.AdminNo})
			put(late, wire.PutUserRequest{Name: "bob", Admin: wire.AdminAsItIs, Keys: keys})
			if late.view.Picture().Policy().User("bob").Admin {
				t.Fatalf("bob is an admin again after %d new passwords", i+1)
			}
		}
	})
}

// The first user closes the cluster: strangers are out, users are in, and the nodes go on among themselves, also after a
// restart. A node without the secret does not come in.
func TestUsers_theFirstOneClosesTheCluster(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		secret := writeSecret(t, "s")
		nodes := startClusterWith(t, 3, withUsers(secret))
		before := kafkaClient(t, nodes, kgo.DefaultProduceTopic("t"))
		if err := before.ProduceSync(within(t), kgo.StringRecord("open")).FirstErr(); err != nil {
			t.Fatal(err)
		}
		if err := addUser(t, nodes[0], "ann", "secret"); err != nil {
			t.Fatal(err)
		}
		awaitMetadata(t, nodes)
		if err := addUser(t, nodes[1], "bob", "secret"); err != nil {
			t.Fatal(err)
		}
		for _, n := range nodes {
			await(t, "users on every node", func() bool { return len(n.view.Picture().Policy().Users) == 2 })
		}
		soon, cancel := context.WithTimeout(t.Context(), 2*time.Second) // it tries again for ever
		defer cancel()
		if err := before.Ping(soon); err == nil {
			t.Error("who had connected before goes on")
		}
		addrs := []string{nodes[0].Addrs().Native, nodes[1].Addrs().Native, nodes[2].Addrs().Native}
		if _, err := native(t, client.Config{Nodes: addrs}).Metadata(within(t), nil); !errors.Is(err, record.ErrNotSignedIn) {
			t.Errorf("a stranger: %v", err)
		}
		if _, err := native(t, client.Config{Nodes: addrs, User: "ann", Password: "Secret"}).Metadata(within(t), nil); !errors.Is(err, record.ErrNotSignedIn) {
			t.Errorf("a wrong password: %v", err)
		}
		if md, err := native(t, client.Config{Nodes: addrs, User: "ann", Password: "secret"}).Metadata(within(t), nil); err != nil || len(md.Topics) != 1 {
			t.Errorf("the admin: %+v, %v", md.Topics, err)
		}
		if md, err := native(t, client.Config{Nodes: addrs, User: "bob", Password: "secret"}).Metadata(within(t), nil); err != nil || len(md.Topics) != 0 {
			t.Errorf("a user without rights: %+v, %v", md.Topics, err)
		}
		ann := kgo.SASL(scram.Auth{User: "ann", Pass: "secret"}.AsSha512Mechanism())
		if err := kafkaClient(t, nodes, ann, kgo.DefaultProduceTopic("t")).ProduceSync(within(t), kgo.StringRecord("ann")).FirstErr(); err != nil {
			t.Error(err)
		}
		if err := kafkaClient(t, nodes, kgo.SASL(scram.Auth{User: "bob", Pass: "x"}.AsSha256Mechanism())).Ping(within(t)); !errors.Is(err, kerr.SaslAuthenticationFailed) {
			t.Errorf("a wrong password: %v", err)
		}

		nodes[2].stop()
		again := startNodeWith(t, nodes[2].cfg.DataDir, withUsers(secret), 3, nodes[0].Addrs().Gossip)
		await(t, "the third node is back", func() bool { return len(again.view.Up()) == 3 && again.view.CaughtUp() })
		await(t, "the first node sees it", func() bool { return len(nodes[0].view.Up()) == 3 })
		for _, n := range []*testNode{nodes[0], again} {
			for _, s := range n.peers.Peers() {
				if !s.Up {
					t.Errorf("%v is not connected: %s", s.Node, s.LastError)
				}
			}
		}

		stranger := startNode(t, 0, nodes[0].Addrs().Gossip)
		if _, _, err := stranger.askInfo(within(t), nodes[0].Addrs().Native); err == nil || !strings.Contains(err.Error(), "cluster-secret-file") {
			t.Errorf("a node without the secret: %v", err)
		}
	})
}

// Nodes that could not prove to each other that they are nodes stay open.
func TestUsers_needNodesThatCanProveThemselves(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		nodes := startClusterWith(t, 2, withUsers(""))
		if err := addUser(t, nodes[0], "ann", "secret"); !errors.Is(err, record.ErrRefused) || !strings.Contains(err.Error(), "cluster-secret-file") {
			t.Errorf("%v", err)
		}
		if nodes[0].ports.trust.Closed() {
			t.Error("the cluster is closed")
		}
	})
}

// Without its last user the cluster is open again, and the node says so.
func TestUsers_theLastOneOpensTheCluster(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		n := startNodeWith(t, t.TempDir(), func(*Config, *Options) {}, 0)
		await(t, "ready", func() bool { return n.unready() == nil })
		opened := func() bool {
			found, _ := n.board.Events.After(0)
			return strings.Contains(texts(found), "the last user was removed")
		}
		for _, name := range []string{"ann", "bob"} {
			if err := addUser(t, n, name, "secret"); err != nil {
				t.Fatal(err)
			}
		}
		for _, name := range []string{"bob", "ann"} {
			if opened() {
				t.Errorf("it says so before %s is removed", name)
			}
			if err := n.Broker().RemoveUser(within(t), wire.RemoveUserRequest{Name: name}); err != nil {
				t.Fatal(err)
			}
		}
		if n.ports.trust.Closed() || !opened() {
			t.Errorf("closed: %v, said: %v", n.ports.trust.Closed(), opened())
		}
	})
}

// Who gets the name of a user who was removed does not get that quota, however the user was removed.
func TestUsers_leaveNoQuota(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		n := startNodeWith(t, t.TempDir(), func(*Config, *Options) {}, 0)
		await(t, "ready", func() bool { return n.unready() == nil })
		for _, name := range []string{"ann", "bob", "eve"} {
			if err := addUser(t, n, name, "secret"); err != nil {
				t.Fatal(err)
			}
			if err := n.Broker().PutQuota(within(t), wire.PutQuotaRequest{Quota: wire.Quota{User: name, Write: 5}}); err != nil {
				t.Fatal(err)
			}
		}
		if err := n.Broker().RemoveUser(within(t), wire.RemoveUserRequest{Name: "bob"}); err != nil {
			t.Fatal(err)
		}
		byKafka := func(name string) error {
			return brokerDeps{n.Node}.Change(within(t), &metadata.RemoveUser{Name: name, KeepLast: true})
		}
		if err := byKafka("eve"); err != nil {
			t.Fatal(err)
		}
		if err := byKafka("ann"); !errors.Is(err, record.ErrRefused) {
			t.Errorf("the last user: %v", err)
		}
		if q := n.view.Picture().Policy().Quotas; len(q) != 1 || q[0].User != "ann" {
			t.Errorf("left are %+v", q)
		}
	})
}

// The socket in the data directory serves without a password, for this node and for others.
func TestUsers_rootIsNeverLockedOut(t *testing.T) {
	testrun.SkipIn(t, testrun.Quick, "its nodes wait in real time")
	t.Parallel()
	nodes := startClusterWith(t, 2, withUsers(writeSecret(t, "s")))
	if err := addUser(t, nodes[0], "ann", "secret"); err != nil {
		t.Fatal(err)
	}
	awaitMetadata(t, nodes)
	socket := filepath.Join(nodes[0].cfg.DataDir, wire.LocalSocket)
	if st, err := os.Stat(socket); err != nil || st.Mode().Perm() != 0o660 {
		t.Fatalf("%v, %v", st, err)
	}
	cl := native(t, client.Config{Nodes: []string{"here:7400"}, Dial: func(ctx context.Context, addr string) (net.Conn, error) {
		nc, err := new(net.Dialer).DialContext(ctx, "unix", socket)
		if err != nil {
			return nil, err
		}
		if addr == "here:7400" {
			addr = ""
		}
		return nc, wire.DialLocal(nc, addr)
	}})
	p := cl.NewProducer(client.ProducerConfig{})
	for i := range int32(6) { // led by both nodes
		if err := p.ProduceTo(within(t), i, client.Record{Topic: "t", Value: []byte("v")}, func(a client.Ack) {
			if a.Err != nil {
				t.Error(a.Err)
			}
		}); err != nil {
			t.Fatal(err)
		}
	}
	if err := p.Flush(within(t)); err != nil {
		t.Error(err)
	}
	if err := cl.Admin().RemoveUser(within(t), "ann"); err != nil {
		t.Error(err)
	}
	await(t, "an open cluster", func() bool { return !nodes[0].ports.trust.Closed() && !nodes[1].ports.trust.Closed() })
}

// HTTP asks for a name and a password, and whether the user may. Health is for everybody.
func TestUsers_byHTTP(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		n := startNode(t, 1)
		await(t, "a cluster", n.serves)
		for _, topic := range []string{"mine", "other"} {
			if _, err := n.Broker().CreateTopic(within(t), wire.CreateTopicRequest{Name: topic, Partitions: 1}); err != nil {
				t.Fatal(err)
			}
		}
		if err := addUser(t, n, "ann", "secret"); err != nil {
			t.Fatal(err)
		}
		if err := addUser(t, n, "bob", "secret"); err != nil {
			t.Fatal(err)
		}
		add := []wire.Rule{{User: "bob", Access: wire.Allow, Operation: "read", Kind: "topic", Name: "mine"}}
		if err := n.Broker().ChangeRules(within(t), wire.ChangeRulesRequest{Add: add}); err != nil {
			t.Fatal(err)
		}
		basic := func(user, password string) string {
			return "Basic " + base64.StdEncoding.EncodeToString([]byte(user+":"+password))
		}
		_, _, missing := ask(t, n, "GET", "/topics/there-not", "", "Authorization", basic("bob", "secret"))
		for _, c := range []struct {
			method, path, login string
			want                int
		}{
			{"GET", "/livez", "", 200}, {"GET", "/readyz", "", 200},
			{"GET", "/", "", 401}, {"GET", "/metrics", "", 401}, {"GET", "/api/cluster", "", 401}, {"GET", "/topics", "", 401}, {"GET", "/debug/pprof/", "", 401},
			{"GET", "/topics/mine", "", 401}, {"POST", "/topics/mine", "", 401}, {"GET", "/topics/mine/records", "", 401},
			{"GET", "/topics", basic("bob", "wrong"), 401},
			{"GET", "/metrics", basic("ann", "secret"), 200}, {"GET", "/api/cluster", "Bearer ann:secret", 200}, {"POST", "/topics/mine", basic("ann", "secret"), 200},
			{"GET", "/", basic("bob", "secret"), 200}, {"GET", "/metrics", basic("bob", "secret"), 403}, {"GET", "/api/cluster", basic("bob", "secret"), 403},
			{"GET", "/debug/pprof/", basic("bob", "secret"), 403},
			{"GET", "/topics/mine", basic("bob", "secret"), 200}, {"GET", "/topics/mine/records", basic("bob", "secret"), 200}, {"POST", "/topics/mine", basic("bob", "secret"), 403},
			{"GET", "/topics/other", basic("bob", "secret"), 404}, {"GET", "/topics/other/records", basic("bob", "secret"), 404}, {"POST", "/topics/other", basic("bob", "secret"), 404},
		} {
			status, _, body := ask(t, n, c.method, c.path, "v", "Authorization", c.login)
			if status != c.want {
				t.Errorf("%s %s as %q: %d, want %d: %s", c.method, c.path, c.login, status, c.want, body)
			}
			if status == 404 && strings.ReplaceAll(body, "other", "there-not") != missing {
				t.Errorf("%s tells that it exists: %s", c.path, body)
			}
		}
		if _, _, body := ask(t, n, "GET", "/topics", "", "Authorization", basic("bob", "secret")); strings.TrimSpace(body) != `["mine"]` {
			t.Errorf("the topics of bob: %s", body)
		}
	})
}

// A node that is cut off from all others knows who may do what, also after a restart.
func TestUsers_holdOnANodeThatIsCutOff(t *testing.T) {
	testrun.SkipIn(t, testrun.Raced, "it takes seconds with the race detector")
	t.Parallel()
	virtual(t, func(t *testing.T) {
		secret := writeSecret(t, "s")
		nodes := startClusterWith(t, 3, withUsers(secret))
		if _, err := nodes[0].Broker().CreateTopic(within(t), wire.CreateTopicRequest{Name: "mine", Partitions: 1}); err != nil {
			t.Fatal(err)
		}
		for _, name := range []string{"ann", "bob"} {
			if err := addUser(t, nodes[0], name, "secret"); err != nil {
				t.Fatal(err)
			}
		}
		add := []wire.Rule{{User: "bob", Access: wire.Allow, Operation: "read", Kind: "topic", Name: "mine"}}
		if err := nodes[0].Broker().ChangeRules(within(t), wire.ChangeRulesRequest{Add: add}); err != nil {
			t.Fatal(err)
		}
		alone := nodes[2]
		await(t, "the rule on the last node", func() bool { return len(alone.view.Picture().Policy().Rules) == 1 })
		nodes[0].stop()
		nodes[1].stop()
		await(t, "the node is alone", func() bool { return len(alone.view.Up()) == 1 })
		for _, when := range []string{"alone", "after a restart"} {
			as := func(user, password string) (names []string, err error) {
				md, err := native(t, client.Config{Nodes: []string{alone.Addrs().Native}, User: user, Password: password}).Metadata(within(t), nil)
				for _, topic := range md.Topics {
					names = append(names, topic.Name)
				}
				return names, err
			}
			for _, login := range [][2]string{{"", ""}, {"bob", "wrong"}, {"joe", "secret"}} {
				if names, err := as(login[0], login[1]); !errors.Is(err, record.ErrNotSignedIn) {
					t.Errorf("%s, %q gets %v, %v", when, login, names, err)
				}
			}
			for user, want := range map[string]string{"ann": "[mine t]", "bob": "[mine]"} {
				if names, err := as(user, "secret"); err != nil || fmt.Sprint(names) != want {
					t.Errorf("%s, %s sees %v, %v", when, user, names, err)
				}
				auth := kgo.SASL(scram.Auth{User: user, Pass: "secret"}.AsSha256Mechanism())
				if topics, err := kadm.NewClient(kafkaClient(t, []*testNode{alone}, auth)).ListTopics(within(t)); err != nil || fmt.Sprint(topics.Names()) != want {
					t.Errorf("%s, %s sees %v by Kafka's protocol, %v", when, user, topics.Names(), err)
				}
			}
			if when == "alone" {
				alone.stop()
				alone = startNodeWith(t, alone.cfg.DataDir, withUsers(secret), 3, nodes[0].Addrs().Gossip)
			}
		}
	})
}

// A certificate signs its owner in by its name, in every protocol: he may what the rules allow that name.
func TestUsers_byCertificate(t *testing.T) {
	testrun.SkipIn(t, testrun.Quick, "its nodes wait in real time")
	t.Parallel()
	nodeFiles, clientFiles := fleetKeys(t)
	n := startNodeWith(t, t.TempDir(), func(c *Config, _ *Options) {
		c.TLSCert, c.TLSKey, c.TLSCA = nodeFiles.Cert, nodeFiles.Key, nodeFiles.CA
	}, 1)
	await(t, "a cluster", n.serves)
	for _, topic := range []string{"mine", "other"} {
		if _, err := n.Broker().CreateTopic(within(t), wire.CreateTopicRequest{Name: topic, Partitions: 1}); err != nil {
			t.Fatal(err)
		}
	}
	if err := addUser(t, n, "ann", "secret"); err != nil {
		t.Fatal(err)
	}
	allow := func(op, kind, name string) wire.Rule {
		return wire.Rule{User: "client", Access: wire.Allow, Operation: op, Kind: kind, Name: name}
	}
	if err := n.Broker().ChangeRules(within(t), wire.ChangeRulesRequest{Add: []wire.Rule{allow("write", "topic", "mine"), allow("write", "mqtt", "mine/#")}}); err != nil {
		t.Fatal(err)
	}
	known := plainTLS(t, clientFiles)
	for _, c := range []struct {
		name string
		tls  *tls.Config
		want bool
	}{{"client", known, true}, {"nobody", &tls.Config{RootCAs: known.RootCAs}, false}} {
		for _, topic := range []string{"mine", "other"} {
			want := c.want && topic == "mine"
			for protocol, write := range map[string]func(*testing.T, *testNode, *tls.Config, string) error{"kafka": writeKafka, "native": writeNative, "mqtt": writeMQTT, "http": writeHTTP} {
				if err := write(t, n, c.tls, topic); (err == nil) != want {
					t.Errorf("%s writes to %s by %s: %v", c.name, topic, protocol, err)
				}
			}
		}
	}
}

// deliveryTimeout ends the retries of a refused Kafka client. An accepted one must succeed within it.
const deliveryTimeout = 5 * time.Second

func writeKafka(t *testing.T, n *testNode, c *tls.Config, topic string) error {
	t.Helper()
	cl := kafkaClient(t, []*testNode{n}, kgo.DialTLSConfig(c.Clone()), kgo.RequestRetries(0), kgo.RecordDeliveryTimeout(deliveryTimeout), kgo.DisableIdempotentWrite())
	return cl.ProduceSync(within(t), &kgo.Record{Topic: topic, Value: []byte("v")}).FirstErr()
}

func writeNative(t *testing.T, n *testNode, c *tls.Config, topic string) error {
	t.Helper()
	cl := native(t, client.Config{Nodes: []string{n.Addrs().Native}, Dial: func(ctx context.Context, addr string) (net.Conn, error) {
		return (&tls.Dialer{Config: c}).DialContext(ctx, "tcp", addr)
	}})
	_, err := cl.NewProducer(client.ProducerConfig{}).ProduceSync(within(t), client.Record{Topic: topic, Value: []byte("v")})
	return err
}

func writeHTTP(t *testing.T, n *testNode, c *tls.Config, topic string) error {
	t.Helper()
	web := &http.Client{Transport: &http.Transport{TLSClientConfig: c, DisableKeepAlives: true}}
	req, err := http.NewRequestWithContext(within(t), http.MethodPost, "https://"+n.Addrs().HTTP+"/topics/"+topic, strings.NewReader("v"))
	if err != nil {
		return err
	}
	resp, err := web.Do(req)
	if err != nil {
		t.Error(err)
		return err
	}
	_ = resp.Body.Close()
	if resp.StatusCode != http.StatusOK {
		return errors.New(resp.Status)
	}
	return nil
}

// writeMQTT publishes with QoS 1 to a topic of MQTT.
func writeMQTT(t *testing.T, n *testNode, c *tls.Config, topic string) error {
	t.Helper()
	nc, err := tls.Dial("tcp", n.mqttAddr(), c)
	if err != nil {
		t.Error(err)
		return err
	}
	defer nc.Close()
	_ = nc.SetDeadline(time.Now().Add(20 * time.Second))
	return publishMQTT5(nc, "\x10\x0e\x00\x04MQTT\x05\x02\x00\x00\x00\x00\x01c", topic+"/x")
}

// publishMQTT5 sends a CONNECT and a message with QoS 1. It speaks MQTT 5, because only that reports a forbidden publish.
func publishMQTT5(nc net.Conn, connect, topic string) error {
	publish := mqtt.Packet{Kind: mqtt.PUBLISH, Topic: topic, QoS: 1, ID: 1, Payload: []byte("v")}
	if _, err := nc.Write(publish.Append([]byte(connect), mqtt.V5)); err != nil {
		return err
	}
	in := bufio.NewReader(nc)
	for _, want := range []struct {
		kind   mqtt.Kind
		codeAt int
	}{{mqtt.CONNACK, 1}, {mqtt.PUBACK, 2}} {
		first, length, err := mqtt.ReadHeader(in, 1<<10)
		if err != nil {
			return err
		}
		body := make([]byte, length)
		if _, err := io.ReadFull(in, body); err != nil {
			return err
		}
		if mqtt.Kind(first>>4) != want.kind || length > want.codeAt && body[want.codeAt] != 0 {
			return fmt.Errorf("%x % x", first, body)
		}
	}
	return nil
}

// A cluster that was switched off comes back closed, and whole.
func TestUsers_afterARestartOfAllNodes(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		secret := writeSecret(t, "s")
		nodes := startClusterWith(t, 3, withUsers(secret))
		if err := addUser(t, nodes[0], "ann", "secret"); err != nil {
			t.Fatal(err)
		}
		for _, n := range nodes {
			await(t, "the user on every node", func() bool { return n.view.Picture().Policy().User("ann") != nil })
		}
		for _, n := range nodes {
			n.stop()
		}
		var again []*testNode
		var join []string
		for _, n := range nodes {
			a := startNodeWith(t, n.cfg.DataDir, withUsers(secret), 3, join...)
			if !a.ports.trust.Closed() {
				t.Error("a node that starts is open")
			}
			again = append(again, a)
			join = []string{again[0].Addrs().Gossip}
		}
		for _, n := range again {
			await(t, "the cluster is back", func() bool { return n.notReady() == nil && n.view.CaughtUp() && len(n.view.Up()) == 3 })
		}
		ann := kgo.SASL(scram.Auth{User: "ann", Pass: "secret"}.AsSha256Mechanism())
		if err := kafkaClient(t, again, ann, kgo.DefaultProduceTopic("t")).ProduceSync(within(t), kgo.StringRecord("v")).FirstErr(); err != nil {
			t.Error(err)
		}
	})
}

// Clients that use the whole cluster through one node have their rights on all of them: for what others lead, and for groups
// that others coordinate.
func TestUsers_throughAProxy(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		secret := writeSecret(t, "s")
		nodes := startProxiesWith(t, 3, withUsers(secret))
		for _, name := range []string{"ann", "bob"} {
			if err := addUser(t, nodes[0], name, "secret"); err != nil {
				t.Fatal(err)
			}
		}
		add := []wire.Rule{{User: "bob", Access: wire.Allow, Operation: "read", Kind: "topic", Name: "t"}, {User: "ann", Access: wire.Allow, Operation: "read", Kind: "group", Name: "hers"}}
		if err := nodes[0].Broker().ChangeRules(within(t), wire.ChangeRulesRequest{Add: add}); err != nil {
			t.Fatal(err)
		}
		for _, n := range nodes {
			await(t, "the rules on every node", func() bool { return len(n.view.Picture().Policy().Rules) == 2 })
		}
		as := func(name string, opts ...kgo.Opt) *kgo.Client {
			opts = append(opts, kgo.SASL(scram.Auth{User: name, Pass: "secret"}.AsSha512Mechanism()))
			return kafkaClient(t, nil, append(onlyAt(natAddr(nodes[0])), opts...)...)
		}
		ann := as("ann", kgo.RecordPartitioner(kgo.ManualPartitioner()))
		for i := range int32(6) {
			if err := ann.ProduceSync(within(t), &kgo.Record{Topic: "t", Partition: i, Value: []byte("v")}).FirstErr(); err != nil {
				t.Errorf("partition %d: %v", i, err)
			}
		}
		if err := as("bob").ProduceSync(within(t), &kgo.Record{Topic: "t", Value: []byte("v")}).FirstErr(); !errors.Is(err, kerr.TopicAuthorizationFailed) && !errors.Is(err, kerr.ClusterAuthorizationFailed) {
			t.Errorf("bob writes: %v", err)
		}
		for i := range 4 { // coordinated by different nodes
			c := as("bob", kgo.ConsumerGroup(fmt.Sprint("g", i)), kgo.ConsumeTopics("t"), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()))
			for got := 0; got < 6; {
				fetches := c.PollFetches(within(t))
				if err := fetches.Err(); err != nil {
					t.Fatalf("group g%d: %v", i, err)
				}
				got += fetches.NumRecords()
			}
			if err := c.CommitUncommittedOffsets(within(t)); err != nil {
				t.Errorf("group g%d: %v", i, err)
			}
			c.Close() // A member that outlives the nodes rejoins under a mutex, which stops virtual time.
		}
		if _, err := kadm.NewClient(as("bob")).FetchOffsets(within(t), "hers"); !errors.Is(err, kerr.GroupAuthorizationFailed) {
			t.Errorf("a group of ann's: %v", err)
		}
	})
}

// Neither a password nor a key of one is in the log, in what the node tells, or, for the password, in its files.
func TestUsers_nothingSecretIsShown(t *testing.T) {
	testrun.SkipIn(t, testrun.Quick, "its nodes wait in real time")
	t.Parallel()
	const right, wrong = "correct-horse", "battery-staple"
	var log lockedBuffer
	n := startNodeWith(t, t.TempDir(), func(_ *Config, o *Options) {
		o.Logger = slog.New(slog.NewTextHandler(&log, &slog.HandlerOptions{Level: slog.LevelDebug}))
	}, 1)
	await(t, "a cluster", n.serves)
	if err := addUser(t, n, "ann", right); err != nil {
		t.Fatal(err)
	}
	var shown strings.Builder
	for _, password := range []string{right, wrong} {
		auth := scram.Auth{User: "ann", Pass: password}.AsSha256Mechanism()
		err := kafkaClient(t, []*testNode{n}, kgo.SASL(auth)).Ping(within(t))
		fmt.Fprintln(&shown, err)
		_, err = native(t, client.Config{Nodes: []string{n.Addrs().Native}, User: "ann", Password: password}).Metadata(within(t), nil)
		fmt.Fprintln(&shown, err)
		for _, path := range []string{"/api/cluster", "/metrics", "/topics"} {
			status, header, body := ask(t, n, "GET", path, "", "Authorization", "Bearer ann:"+password)
			fmt.Fprintln(&shown, status, header, body)
		}
		nc, err := dialAt(n.mqttAddr())
		if err != nil {
			t.Fatal(err)
		}
		text := func(s string) string { return "\x00" + string(rune(len(s))) + s }
		body := text("MQTT") + "\x04\xc2\x00\x00" + text("c") + text("ann") + text(password)
		_, err = nc.Write([]byte("\x10" + string(rune(len(body))) + body))
		answer := make([]byte, 4)
		_, err2 := io.ReadFull(nc, answer)
		fmt.Fprintln(&shown, err, err2, answer)
		_ = nc.Close()
	}
	users, err := n.Broker().Users(within(t))
	events, err2 := n.Broker().Events(within(t), wire.EventsRequest{})
	fmt.Fprintf(&shown, "%+v %v %+v %v %+v", users, err, events, err2, n.describeSelf())
	shown.WriteString(log.String())
	secrets := map[string]string{"the password": right, "a wrong password": wrong}
	for i, k := range n.view.Picture().Policy().User("ann").Keys {
		for name, b := range map[string][]byte{"stored key": k.Stored, "server key": k.Server} {
			name = fmt.Sprint(name, " ", i)
			secrets[name], secrets[name+" in hex"], secrets[name+" in base64"], secrets[name+" in Go"] =
				string(b), hex.EncodeToString(b), base64.StdEncoding.EncodeToString(b), strings.Trim(fmt.Sprint(b), "[]")
		}
	}
	for name, secret := range secrets {
		if strings.Contains(shown.String(), secret) {
			t.Errorf("%s is shown", name)
		}
	}
	if !strings.Contains(log.String(), "could not sign in") || len(users.Users) != 1 {
		t.Errorf("this test has seen too little: %s", shown.String())
	}
	n.stop()
	err = filepath.WalkDir(n.cfg.DataDir, func(path string, d fs.DirEntry, err error) error {
		if err != nil || !d.Type().IsRegular() {
			return err
		}
		b, err := os.ReadFile(path)
		if bytes.Contains(b, []byte(right)) || bytes.Contains(b, []byte(wrong)) {
			t.Errorf("a password is in %s", path)
		}
		return err
	})
	if err != nil {
		t.Error(err)
	}
}

// edgectl reaches other nodes by such a connection, and an import adds the first user in the middle of its work.
func TestUsers_connectionToAnotherNodeIsAuthenticatedBeforeTheFirst(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		nodes := startClusterWith(t, 3, withUsers(writeSecret(t, "a")))
		n := nodes[0]
		await(t, "the features", func() bool { return len(n.ports.trust.Identity.Get().Features) > 0 })
		nc, err := n.ports.trust.DialNode(within(t), nodes[1].Addrs().Native)
		if err != nil {
			t.Fatal(err)
		}
		if !n.ports.trust.IsProven(nc) {
			t.Error("the connection is not authenticated")
		}
		noErrors(t, nc.Close())
	})
}
