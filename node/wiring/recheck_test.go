package wiring

import (
	"bytes"
	"context"
	"crypto/sha512"
	"crypto/tls"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"edged/client"
	"edged/internal/network/bind"
	"edged/node/cluster"
	"edged/node/config"
	"edged/node/metadata"
	"edged/node/metadata/certledger"
	"edged/node/security/pairing"
	"edged/node/security/trust"
	"edged/record"
	"edged/test/kit/testrun"
	"edged/transport/mqtt"
	"edged/transport/secure"
	"edged/transport/wire"

	"github.com/coder/websocket"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/scram"
)

// follower is a client that reads all MQTT messages by one protocol. It stands for open connections: once it is sealed,
// it can open no new connection.
type follower struct {
	visitor
	sealed atomic.Bool

	mu   sync.Mutex
	seen bytes.Buffer
}

func (f *follower) Write(b []byte) (int, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.seen.Write(b)
}

func (f *follower) saw(text string) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	return bytes.Contains(f.seen.Bytes(), []byte(text))
}

func (f *follower) dial(ctx context.Context, _, addr string) (net.Conn, error) {
	if f.sealed.Load() {
		return nil, errors.New("the follower is sealed")
	}
	if f.tls == nil {
		return dialContext(ctx, "tcp", addr)
	}
	return dialTLS(ctx, addr, f.tls)
}

func (f *follower) native(t *testing.T, n *testNode) {
	dial := func(ctx context.Context, addr string) (net.Conn, error) { return f.dial(ctx, "tcp", addr) }
	c := native(t, client.Config{Nodes: []string{n.Addrs().Native}, Dial: dial, User: f.user, Password: f.password})
	go func() {
		for next := record.Offset(0); ; {
			resp, err := c.Fetch(t.Context(), record.TopicPartition{Topic: "mqtt"}, next, 1<<20, 10*time.Second)
			if err != nil {
				return
			}
			_, _ = f.Write(resp.Batches) // It never fails.
			next = resp.HighWatermark
		}
	}()
}

func (f *follower) kafka(t *testing.T, addr string) {
	opts := []kgo.Opt{kgo.SeedBrokers(addr), kgo.Dialer(f.dial), kgo.ConsumeTopics("mqtt")}
	if f.user != "" {
		opts = append(opts, kgo.SASL(scram.Auth{User: f.user, Pass: f.password}.AsSha256Mechanism()))
	}
	c, err := newKafkaClient(opts...)
	noErrors(t, err)
	closed := make(chan struct{})
	t.Cleanup(func() { <-closed })
	go func() {
		defer close(closed)
		defer c.Close() // franz-go repeats a refused fetch without a pause, which would stop the virtual clock.
		for {
			fetches := c.PollFetches(t.Context())
			fetches.EachRecord(func(r *kgo.Record) { _, _ = f.Write(r.Value) })
			if fetches.Err() != nil {
				return
			}
		}
	}()
}

// subscribe connects by MQTT on nc.
func (f *follower) subscribe(t *testing.T, nc net.Conn, filter string) {
	t.Cleanup(func() { _ = nc.Close() })
	s, err := f.connectBy(t, nc)
	noErrors(t, err)
	noErrors(t, errorOf(nc.Write(mqttPacket(0x82, "\x00\x01\x00"+mqttText(filter)+"\x00"))))
	noErrors(t, errorOf(s.answer(mqtt.SUBACK)), nc.SetReadDeadline(time.Time{}))
	go func() { _, _ = io.Copy(f, s.r) }() // It ends with the connection.
}

func (f *follower) mqtt(t *testing.T, n *testNode, listener int, filter string) {
	nc, err := f.dial(within(t), "tcp", n.mqtt.listeners[listener].ln.Addr().String())
	noErrors(t, err)
	f.subscribe(t, nc, filter)
}

func (f *follower) webSocket(t *testing.T, n *testNode) {
	web := &http.Client{Transport: &http.Transport{DialContext: f.dial}}
	options := &websocket.DialOptions{HTTPClient: web, Subprotocols: []string{"mqtt"}}
	ws, _, err := websocket.Dial(within(t), "ws://"+n.Addrs().MQTT, options)
	noErrors(t, err)
	f.subscribe(t, websocket.NetConn(t.Context(), ws, websocket.MessageBinary), "plant/#")
}

// http repeats a read on one connection, with a pause, until the read fails.
func (f *follower) http(t *testing.T, n *testNode, query string, pause time.Duration) {
	web := &http.Client{Transport: &http.Transport{DialContext: f.dial}}
	url := "http://" + n.Addrs().HTTP + "/topics/mqtt/records?" + query
	req, err := http.NewRequestWithContext(t.Context(), "GET", url, nil)
	noErrors(t, err)
	if f.user != "" {
		req.SetBasicAuth(f.user, f.password)
	}
	go func() {
		defer web.CloseIdleConnections()
		for {
			resp, err := web.Do(req)
			if err != nil {
				return
			}
			_, err = io.Copy(f, resp.Body)
			if errors.Join(err, resp.Body.Close()) != nil || resp.StatusCode != http.StatusOK {
				return
			}
			time.Sleep(pause)
		}
	}()
}

// followAll starts a follower for each protocol, and returns them by its name.
func followAll(t *testing.T, n *testNode, v visitor, group string) map[string]*follower {
	all := map[string]*follower{}
	by := func(protocol string) *follower {
		all[protocol] = &follower{visitor: v}
		return all[protocol]
	}
	by("native").native(t, n)
	by("Kafka").kafka(t, n.Addrs().Kafka)
	by("kafka-proxy").kafka(t, natAddr(n))
	by("MQTT").mqtt(t, n, 0, "plant/#")
	by("mqtt-listener").mqtt(t, n, 1, "plant/#")
	by("MQTT shared").mqtt(t, n, 0, "$share/"+group+"/plant/#")
	by("WebSocket").webSocket(t, n)
	by("HTTP stream").http(t, n, "format=sse", 0)
	by("HTTP long poll").http(t, n, "from=latest&wait=5m", 0)
	by("HTTP keep-alive").http(t, n, "from=earliest", 300*time.Millisecond)
	return all
}

// lockable is a node that requires nothing yet, and whose clients seem to be on other machines.
type lockable struct {
	ruled
	*fenced
	devices *fenced // the authority of tls-client-ca
	writer  visitor
}

func startLockable(t *testing.T) *lockable {
	s := &lockable{fenced: newFenced(t), devices: newFenced(t)}
	s.writer = s.certified(t, s.fenced, "ann")
	s.ruled = ruled{startNodeWith(t, t.TempDir(), s.configure(t), 1), t}
	await(t, "a cluster", func() bool { return s.serves() && s.view.Picture().Enabled(record.Requirements) })
	return s
}

func (s *lockable) configure(t *testing.T) func(*Config, *Options) {
	return func(c *Config, o *Options) {
		s.settings(t, "pi1")(c, o)
		c.TLSRequire = config.RequireNone
		c.TLSClientCA = s.devices.issue(t, "unused", false).CA
		c.TLSNodeNames = []string{"early"}
		c.KafkaListeners = []string{"nat=127.0.0.1:0/127.0.0.1"}
		c.KafkaProxy = "nat"
		c.MQTTListeners = []string{"localhost:0", "127.0.0.2:0 tls=optional"}
	}
}

// certified returns a client with a certificate of an authority.
func (s *lockable) certified(t *testing.T, authority *fenced, name string) visitor {
	files := authority.issue(t, name, false)
	files.CA = s.issue(t, "unused", false).CA
	return visitor{tls: plainTLS(t, files)}
}

// encrypted returns a client with TLS up to a version, and no certificate.
func (s *lockable) encrypted(version uint16) visitor {
	return visitor{tls: &tls.Config{RootCAs: s.writer.tls.RootCAs, MaxVersion: version}}
}

func (s *lockable) reload(change func(*Config)) { reloadWith(s.t, s.testNode, change) }

func (s *lockable) require(level metadata.Requirement) {
	s.must(errorOf(s.proposer.Propose(within(s.t), &metadata.SetRequirement{Requirement: level})))
}

// publish sends a message, and gives the followers the time to get it.
func (s *lockable) publish(text string) {
	c, err := s.writer.connect(s.t, s.testNode, 0)
	s.must(err)
	p := mqtt.Packet{Kind: mqtt.PUBLISH, Topic: "plant/door", Payload: []byte(text), QoS: 1, ID: 1}
	noErrors(s.t, errorOf(c.nc.Write(p.Append(nil, mqtt.V5))), errorOf(c.answer(mqtt.PUBACK)), c.nc.Close())
	time.Sleep(2 * time.Second)
}

// reader adds a user who may read all messages. The first call adds the writer as the admin.
func (s *lockable) reader(name string) visitor {
	if !s.view.Picture().Policy().Closed() {
		s.user("ann")
	}
	s.user(name, "allow read topic mqtt", "allow read mqtt #")
	return visitor{user: name, password: "secret"}
}

// tightening is a change after which the connections of loser get nothing, and those of keeper go on.
type tightening struct {
	loser, keeper visitor
	change        func()
	// event is a part of the event that the change causes. It is empty if the change closes no connection.
	event string
	// spared is the prefix of the protocols on which loser goes on too.
	spared string
}

var tightenings = map[string]func(*testing.T, *lockable) tightening{
	"tls-require tls": func(_ *testing.T, s *lockable) tightening {
		change := func() { s.reload(func(c *Config) { c.TLSRequire = config.RequireTLS }) }
		return tightening{visitor{}, s.encrypted(0), change, "they are not encrypted: ", ""}
	},
	"tls-require cert": func(t *testing.T, s *lockable) tightening {
		change := func() { s.reload(func(c *Config) { c.TLSRequire = config.RequireCert }) }
		return tightening{s.encrypted(0), s.writer, change, "they showed no certificate: ", ""}
	},
	"the cluster requires TLS": func(_ *testing.T, s *lockable) tightening {
		change := func() { s.require(metadata.RequireTLS) }
		return tightening{visitor{}, s.encrypted(0), change, "they are not encrypted: ", ""}
	},
	"the cluster requires certificates": func(_ *testing.T, s *lockable) tightening {
		change := func() { s.require(metadata.RequireCertificate) }
		return tightening{s.encrypted(0), s.writer, change, "they showed no certificate: ", ""}
	},
	"tls-min-version": func(_ *testing.T, s *lockable) tightening {
		change := func() { s.reload(func(c *Config) { c.TLSMinVersion = "1.3" }) }
		return tightening{s.encrypted(tls.VersionTLS12), s.encrypted(0), change, "version of TLS is too old: ", ""}
	},
	"tls-client-ca by a reload": func(t *testing.T, s *lockable) tightening {
		change := func() { s.reload(func(c *Config) { c.TLSClientCA = "" }) }
		return tightening{s.certified(t, s.devices, "lamp"), s.writer, change, "is no longer trusted: ", ""}
	},
	"tls-client-ca by its file": func(t *testing.T, s *lockable) tightening {
		change := func() {
			s.must(os.Rename(newFenced(t).issue(t, "unused", false).CA, s.Config().TLSClientCA))
			time.Sleep(time.Minute)
		}
		return tightening{s.certified(t, s.devices, "lamp"), s.writer, change, "is no longer trusted: ", ""}
	},
	"tls-ca": func(t *testing.T, s *lockable) tightening {
		loser := s.certified(t, s.fenced, "lamp")
		s.writer = s.certified(t, s.devices, "ann")
		change := func() {
			files := newFenced(t).issue(t, "pi1", true)
			s.reload(func(c *Config) { c.TLSCert, c.TLSKey, c.TLSCA = files.Cert, files.Key, files.CA })
			s.writer.tls = s.writer.tls.Clone()
			s.writer.tls.RootCAs = plainTLS(t, files).RootCAs
		}
		return tightening{loser, s.writer, change, "is no longer trusted: ", ""}
	},
	"tls-node-name": func(t *testing.T, s *lockable) tightening {
		keeper := s.reader("panel")
		ca, err := tls.X509KeyPair(s.authority.Cert, s.authority.Key)
		s.must(err)
		loser := s.encrypted(0)
		loser.tls.Certificates = []tls.Certificate{*signCertificate(t, &ca, 5, "early")}
		change := func() { s.reload(func(c *Config) { c.TLSNodeNames = nil }) }
		return tightening{loser, keeper, change, "is no longer a node's: ", ""}
	},
	"a revocation": func(t *testing.T, s *lockable) tightening {
		change := func() { s.must(errorOf(s.Broker().Revoke(within(t), wire.RevokeRequest{Name: "lamp"}))) }
		return tightening{s.certified(t, s.fenced, "lamp"), s.writer, change, "their certificate was revoked: ", ""}
	},
	"an expiry": func(t *testing.T, s *lockable) tightening {
		now := time.Now()
		pair, err := s.authority.Issue(secure.Request{Name: "lamp", From: now, Until: now.Add(time.Minute)})
		s.must(err)
		brief, err := tls.X509KeyPair(pair.Cert, pair.Key)
		s.must(err)
		loser := s.encrypted(0)
		loser.tls.Certificates = []tls.Certificate{brief}
		return tightening{loser, s.writer, func() { time.Sleep(90 * time.Second) }, "certificate has expired: ", ""}
	},
	"the first user": func(_ *testing.T, s *lockable) tightening {
		return tightening{visitor{}, s.writer, func() { s.user("ann") }, "they have to sign in now: ", ""}
	},
	"the last user": func(t *testing.T, s *lockable) tightening {
		s.reload(func(c *Config) { c.OpenTo = nil })
		keeper := s.certified(t, s.devices, "lamp")
		s.writer = keeper
		s.user("ann")
		for _, right := range []string{"allow read topic mqtt", "allow read mqtt #", "allow write mqtt #"} {
			s.must(s.rule("lamp", right))
		}
		change := func() { s.must(s.Broker().RemoveUser(within(t), wire.RemoveUserRequest{Name: "ann"})) }
		return tightening{visitor{user: "ann", password: "secret"}, keeper, change, "the cluster has no users", ""}
	},
	"open-to": func(_ *testing.T, s *lockable) tightening {
		change := func() { s.reload(func(c *Config) { c.OpenTo = []string{"10.0.0.0/8"} }) }
		return tightening{visitor{}, s.writer, change, "the machines that need no password have changed: ", ""}
	},
	"a removed user": func(t *testing.T, s *lockable) tightening {
		change := func() { s.must(s.Broker().RemoveUser(within(t), wire.RemoveUserRequest{Name: "bob"})) }
		return tightening{s.reader("bob"), s.reader("panel"), change, "their user was removed: ", ""}
	},
	"a new password": func(t *testing.T, s *lockable) tightening {
		change := func() {
			s.must(s.Broker().PutUser(within(t), wire.PutUserRequest{Name: "bob", Keys: userKeys(t, "another")}))
		}
		return tightening{s.reader("bob"), s.reader("panel"), change, "their password was changed: ", ""}
	},
	"removed allow rules": func(t *testing.T, s *lockable) tightening {
		remove := []wire.Rule{
			{User: "bob", Access: wire.Allow, Operation: "read", Kind: "topic", Name: "mqtt"},
			{User: "bob", Access: wire.Allow, Operation: "read", Kind: "mqtt", Name: "#"},
		}
		change := func() { s.must(s.Broker().ChangeRules(within(t), wire.ChangeRulesRequest{Remove: remove})) }
		return tightening{s.reader("bob"), s.reader("panel"), change, "", ""}
	},
	"a deny rule": func(_ *testing.T, s *lockable) tightening {
		change := func() { s.must(s.rule("bob", "deny read mqtt plant/door")) }
		return tightening{s.reader("bob"), s.reader("panel"), change, "", ""}
	},
	"a renewed certificate": func(t *testing.T, s *lockable) tightening {
		change := func() {
			s.issue(t, "pi1", true)
			s.reload(func(*Config) {})
		}
		return tightening{visitor{}, s.writer, change, "", everyProtocol}
	},
}

// everyProtocol is the tightening.spared of a change that tightens nothing.
const everyProtocol = "*"

func TestRecheck_aTighterRuleHoldsForOpenConnections(t *testing.T) {
	testrun.SkipIn(t, testrun.Quick, "it takes seconds")
	t.Parallel()
	for name, prepare := range tightenings {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			virtual(t, func(t *testing.T) {
				s := startLockable(t)
				testTightening(t, s, prepare(t, s))
			})
		})
	}
}

func testTightening(t *testing.T, s *lockable, tc tightening) {
	s.publish("the topic exists")
	losers := followAll(t, s.testNode, tc.loser, "losers")
	keepers := followAll(t, s.testNode, tc.keeper, "keepers")
	time.Sleep(time.Second)
	s.publish("before")
	for protocol, loser := range losers {
		if !loser.saw("before") || !keepers[protocol].saw("before") {
			t.Fatalf("%s: a follower gets nothing before the change", protocol)
		}
		loser.sealed.Store(true)
		keepers[protocol].sealed.Store(true)
	}
	tc.change()
	time.Sleep(10 * time.Millisecond)
	s.publish("afterwards")
	for protocol, loser := range losers {
		spared := tc.spared == everyProtocol || (tc.spared != "" && strings.HasPrefix(protocol, tc.spared))
		if got := loser.saw("afterwards"); got != spared {
			t.Errorf("%s: the client that the change concerns got the message: %v", protocol, got)
		}
		if !keepers[protocol].saw("afterwards") {
			t.Errorf("%s: a client that satisfies the rule was cut off", protocol)
		}
	}
	events, _ := s.board.Events.After(0)
	all := texts(events)
	if ended := strings.Contains(all, "connections were ended"); ended != (tc.event != "") {
		t.Errorf("an event tells of ended connections: %v\n%s", ended, all)
	}
	wantEvents(t, s.testNode, tc.event)
}

func TestRecheck_leavesTheWillAndSparesAnOptionalListener(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		s := startLockable(t)
		exempt := &follower{}
		exempt.mqtt(t, s.testNode, 2, "plant/#")
		for range 2 {
			_, err := visitor{will: "plant/will"}.connect(t, s.testNode, 0)
			s.must(err)
		}
		s.require(metadata.RequireCertificate)
		time.Sleep(time.Minute)
		s.publish("afterwards")
		if !exempt.saw("afterwards") || !exempt.saw("plant/will") {
			t.Errorf("got the message: %v; got a will: %v", exempt.saw("afterwards"), exempt.saw("plant/will"))
		}
		wantEvents(t, s.testNode, "connections were ended because they are not encrypted: 2, of 192.168.7.7")
	})
}

func TestRecheck_followsTheFileOfMQTTUsers(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		n := startListeners(t, func(*Config) {}, "")
		file := filepath.Join(t.TempDir(), "passwords")
		hash := sha512.Sum512([]byte("secretsalt"))
		entry := ":$6$c2FsdA==$" + base64.StdEncoding.EncodeToString(hash[:]) + "\n"
		use := func(content string) {
			noErrors(t, os.WriteFile(file, []byte(content), 0o600))
			reloadWith(t, n, func(c *Config) { c.MQTTUsers = file })
		}
		connect := func(v visitor) *sensor {
			s, err := v.connect(t, n, 0)
			noErrors(t, err)
			return s
		}
		stranger := connect(visitor{})
		use("bob" + entry + "panel" + entry)
		awaitEnd(t, stranger)
		bob := connect(visitor{user: "bob", password: "secret"})
		panel := connect(visitor{user: "panel", password: "secret"})
		use("panel" + entry)
		awaitEnd(t, bob)
		noErrors(t, errorOf(panel.nc.Write(mqttPacket(0xc0, ""))), errorOf(panel.answer(mqtt.PINGRESP)))
		wantEvents(t, n, "they have to sign in now: 1, of 192.168.7.7", `mqtt-users no longer holds: 1, of "bob"`)
	})
}

func TestRequirement_plainHTTPIsRefusedBeforeThePassword(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		s := startLockable(t)
		s.require(metadata.RequireTLS)
		if status, _, body := ask(t, s.testNode, "GET", "/metrics", ""); status != http.StatusOK {
			t.Errorf("the metrics without users: %d %s", status, body)
		}
		s.user("ann")
		for _, path := range []string{"/", "/topics", "/debug/pprof/", "/metrics"} {
			status, header, body := ask(t, s.testNode, "GET", path, "")
			asksForPassword := header.Get("WWW-Authenticate") != ""
			if status != http.StatusForbidden || asksForPassword || !strings.Contains(body, "https://") {
				t.Errorf("%s: %d %v %s", path, status, header, body)
			}
		}
		for _, path := range []string{"/livez", "/readyz"} {
			if status, _, body := s.get("ann:secret", path); status != http.StatusOK {
				t.Errorf("%s: %d %s", path, status, body)
			}
		}
		var plain []string
		for _, p := range s.describePorts() {
			if !p.TLS {
				plain = append(plain, fmt.Sprint(p.Protocol, p.Number))
			}
		}
		want := fmt.Sprint("MQTT", bind.PortOf(s.mqtt.listeners[2].ln.Addr()))
		if !slices.Equal(plain, []string{want}) {
			t.Errorf("the ports without TLS are %v, want %s", plain, want)
		}
	})
}

func TestRequirement_aScraperNeedsTLSOnlyIfTheClusterRequiresIt(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		s := startLockable(t)
		s.user("ann")
		s.reload(func(c *Config) { c.TLSRequire = config.RequireCert })
		if status, _, body := s.get("ann:secret", "/metrics"); status != http.StatusOK {
			t.Errorf("under the node's own setting: %d %s", status, body)
		}
		s.reload(func(c *Config) { c.TLSRequire = config.RequireNone })
		s.require(metadata.RequireTLS)
		scraper := &follower{visitor: s.encrypted(0)}
		web := &http.Client{Transport: &http.Transport{DialContext: scraper.dial, DisableKeepAlives: true}}
		resp, err := web.Get("http://ann:secret@" + s.Addrs().HTTP + "/metrics")
		s.must(err)
		s.must(resp.Body.Close())
		if resp.StatusCode != http.StatusOK {
			t.Errorf("by TLS: %s", resp.Status)
		}
	})
}

func TestRequirement_aRestartedNodeRefusesItsFirstPlainClient(t *testing.T) {
	t.Parallel()
	virtualOnFiles(t, func(t *testing.T) {
		s := startLockable(t)
		s.require(metadata.RequireTLS)
		s.stop()
		result := make(chan error, 1)
		visit := func(addr string) {
			nc, err := dialAt(addr)
			if err == nil {
				_, err = visitor{}.connectBy(t, nc)
				_ = nc.Close() // The node may have reset the connection.
			}
			result <- err
		}
		restarted := startNodeWith(t, s.cfg.DataDir, func(c *Config, o *Options) {
			s.configure(t)(c, o)
			listen := o.Listen
			o.Listen = func(addr string) (net.Listener, error) {
				ln, err := listen(addr)
				if err == nil && addr == "localhost:0" { // The client waits before the node accepts.
					go visit(ln.Addr().String())
				}
				return ln, err
			}
		}, 1)
		if <-result == nil {
			t.Error("a plain client connects")
		}
		time.Sleep(time.Second)
		events, _ := restarted.board.Events.After(0)
		if !strings.Contains(texts(events), "takes TLS only") {
			t.Errorf("the client failed for another reason:\n%s", texts(events))
		}
	})
}

func TestRecheck_followsTheAuthorityOfAListener(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		server, former, present := newFenced(t), newFenced(t), newFenced(t)
		own := server.issue(t, "pi1", true)
		ca := server.write(t, "devices.crt", slices.Concat(former.authority.Cert, present.authority.Cert))
		options := fmt.Sprintf("cert=%s key=%s client-cert=user ca=%s", own.Cert, own.Key, ca)
		n := startListeners(t, func(*Config) {}, options)
		connect := func(authority *fenced) *sensor {
			files := authority.issue(t, "lamp", false)
			files.CA = own.CA
			s, err := visitor{tls: plainTLS(t, files)}.connect(t, n, 0)
			noErrors(t, err)
			return s
		}
		loser, keeper := connect(former), connect(present)
		server.write(t, "devices.crt", present.authority.Cert)
		time.Sleep(time.Minute)
		awaitEnd(t, loser)
		noErrors(t, errorOf(keeper.nc.Write(mqttPacket(0xc0, ""))), errorOf(keeper.answer(mqtt.PINGRESP)))
	})
}

func TestRecheck_aRetiredAuthorityKeepsOnlyItsKnownClients(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		f := startFenced(t, "pi1", "pi2", "pi3")
		n, stolen := f.nodes[0], f.nodes[2].ident.Get().Node
		connect := func(name string) *sensor {
			s, err := visitor{tls: plainTLS(t, f.issue(t, name, false))}.connect(t, n, 0)
			noErrors(t, err)
			time.Sleep(time.Minute) // The ledger records the certificate.
			return s
		}
		keeper := connect("lamp")
		f.nodes[2].stop()
		time.Sleep(time.Minute)
		loser := connect("late")
		der := func(ca secure.Pair) []byte { return pairing.Certificates(ca.Cert)[0].Raw }
		retire := &metadata.ChangeLedger{
			Retire: certledger.Authority{Cert: der(f.authority), Exposed: true, Stolen: stolen},
			Next:   der(newFenced(t).authority),
		}
		noErrors(t, errorOf(n.proposer.Propose(within(t), retire)))
		awaitEnd(t, loser)
		noErrors(t, errorOf(keeper.nc.Write(mqttPacket(0xc0, ""))), errorOf(keeper.answer(mqtt.PINGRESP)))
	})
}

// The Trust of a starting node has an empty view of the metadata.
func TestRequirement_holdsBeforeTheMetadataIsRead(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		s := startLockable(t)
		for _, level := range []metadata.Requirement{metadata.RequireTLS, metadata.RequireNothing} {
			s.require(level)
			time.Sleep(time.Second)
			fresh, err := trust.New(trust.Config{
				View: cluster.NewView(s.view.Self(), s.boot+1, nil, record.KnownFeatures), Identity: s.ident,
				Clock:    s.board.Clock,
				Settings: s.live.Load, Data: s.dataDir(), Logger: s.log,
			})
			s.must(err)
			if got := fresh.ClientDemand().TLS; got != (level == metadata.RequireTLS) {
				t.Errorf("after requirement %d, a starting node requires TLS: %v", level, got)
			}
		}
	})
}

func TestRequirement_aNodeWithoutCertificatesRefusesClientsAndSaysSo(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		n := startListeners(t, func(*Config) {}, "")
		await(t, "the feature", func() bool { return n.view.Picture().Enabled(record.Requirements) })
		open, err := visitor{}.connect(t, n, 0)
		noErrors(t, err)
		noErrors(t, errorOf(n.proposer.Propose(within(t), &metadata.SetRequirement{Requirement: metadata.RequireTLS})))
		awaitEnd(t, open)
		if _, err := (visitor{}).connect(t, n, 0); err == nil {
			t.Error("a plain client connects")
		}
		if got := fmt.Sprint(n.findings()); !strings.Contains(got, "this node has no certificate") {
			t.Errorf("the findings are %s", got)
		}
	})
}

func TestRecheck_aLinkEndsWithTheAuthorityOfItsCertificate(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		f := startFenced(t, "pi1", "pi2", "pi3")
		other := newFenced(t).issue(t, "pi2", true)
		reloadWith(t, f.nodes[1], func(c *Config) { c.TLSCert, c.TLSKey, c.TLSCA = other.Cert, other.Key, other.CA })
		time.Sleep(time.Second)
		for i, want := range []int{2, 1, 2} {
			if got := len(f.nodes[i].view.Up()); got != want {
				t.Errorf("node %d sees %d nodes, want %d", i, got, want)
			}
		}
	})
}
