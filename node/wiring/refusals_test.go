package wiring

import (
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sasl/plain"

	"edged/internal/refusals"
	"edged/internal/rights"
	"edged/node/config"
	"edged/record"
	"edged/transport/wire"
)

// wantRefusals waits until a node's table has exactly one line for each beginning of
// "PROTOCOL KIND USER/CLIENT COUNT: REASON". No line may have a password or a payload, which begin with "hunter".
func wantRefusals(t *testing.T, n *testNode, want ...string) {
	t.Helper()
	synctest.Wait()
	var got []string
	for _, l := range n.ports.auth.Refusals() {
		got = append(got, fmt.Sprintf("%s %s %s/%s %d: %s", l.Protocol, l.Kind, l.User, l.Client, l.Count, l.Reason))
		if net.ParseIP(l.Address) == nil || l.Advice == "" || l.Last.IsZero() {
			t.Errorf("a line is incomplete: %+v", l)
		}
	}
	all := strings.Join(got, "\n")
	for _, line := range want {
		if !slices.ContainsFunc(got, func(s string) bool { return strings.HasPrefix(s, line) }) {
			t.Errorf("no %s in\n%s", line, all)
		}
	}
	if len(got) != len(want) || strings.Contains(all, "hunter") {
		t.Errorf("the table has\n%s", all)
	}
}

// wantAdvice checks the beginning of the advice in a node's newest line.
func wantAdvice(t *testing.T, n *testNode, want string) {
	t.Helper()
	synctest.Wait()
	if line := n.ports.auth.Refusals()[0]; !strings.HasPrefix(line.Advice, want) {
		t.Errorf("the advice is not %q: %+v", want, line)
	}
}

// sendUntilClosed sends bytes, and waits until the node has closed the connection.
func sendUntilClosed(t *testing.T, nc net.Conn, bytes string) {
	t.Helper()
	noErrors(t, errorOf(io.WriteString(nc, bytes)))
	_, _ = io.Copy(io.Discard, nc) // A reset is an end too.
	_ = nc.Close()
}

func mustDial(t *testing.T, addr string) net.Conn {
	t.Helper()
	nc, err := dialAt(addr)
	noErrors(t, err)
	t.Cleanup(func() { _ = nc.Close() })
	return nc
}

// connectWithKeepAlive returns a CONNECT of MQTT 3.1.1 with a keep-alive of 2 seconds.
func connectWithKeepAlive(id string) string {
	return fmt.Sprintf("\x10%c\x00\x04MQTT\x04\x02\x00\x02\x00%c%s", 12+len(id), len(id), id)
}

func TestRefusals_countWrongPasswordsAndMissingRights(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		n := auditedNode(t)
		publishAs(t, n, "bob", "hunter3")
		publishAs(t, n, "bob", "hunter4")
		publishAs(t, n, "bob", "hunter2")
		dialDevice(t, n, "nameless", false)
		noErrors(t, addUser(t, n, "joe", "hunter2"))
		connectDevice(t, n, "lamp", "joe", "hunter2").subscribe()
		wantRefusals(t, n,
			"MQTT password bob/c 2: the password is wrong",
			`MQTT right bob/c 1: a message is refused: this user may not write "door/open"`,
			"MQTT password /nameless 1: a user name and a password are needed",
			"MQTT right joe/lamp 1: a subscription brings nothing")
	})
}

func TestRefusals_countBrokenAndSilentClientsOnEachTransport(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		own, _ := fleetKeys(t)
		n := startListeners(t, func(*Config) {}, "tls=optional cert="+own.Cert+" key="+own.Key)
		overTCP := func() net.Conn { return mustDial(t, n.mqttAddr()) }
		transports := map[string]func() net.Conn{
			"tcp": overTCP,
			"tls": func() net.Conn { return tls.Client(overTCP(), &tls.Config{InsecureSkipVerify: true}) },
			"ws":  func() net.Conn { return inWebSocket(t, overTCP()) },
		}
		var want []string
		for name, dial := range transports {
			noErrors(t, dial().Close())
			leaves := dial()
			go func() { _, _ = io.Copy(io.Discard, leaves) }()
			noErrors(t, errorOf(io.WriteString(leaves, connectWithKeepAlive("leaves"))))
			pause(t, time.Second)
			_ = leaves.Close()
			sendUntilClosed(t, dial(), connectWithKeepAlive(name))
			sendUntilClosed(t, dial(), connectWithKeepAlive(name)+"\x30\x0b\x00\x09home/up/#")
			sendUntilClosed(t, dial(), connectWithKeepAlive(name)+"\x30\xff\xff\xff\x7f")
			want = append(want, "MQTT keep_alive /"+name+" 1: nothing came", "MQTT limit /"+name+" 1: ",
				"MQTT malformed /"+name+` 1: the topic "home/up/#" has a wildcard`)
		}
		wantRefusals(t, n, want...)
	})
}

func TestRefusals_quoteNothingOfAFirstPacketThatIsNoConnect(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		n := auditedNode(t)
		sendUntilClosed(t, mustDial(t, n.mqttAddr()), "")
		wantRefusals(t, n)
		for i, try := range []struct{ bytes, reason string }{
			{"\x10\x14\x00\x04MQTT\x04\x02\x00\x00\x00\x08hunter2\xff", `"…" is not valid UTF-8`},
			{"\x10\x0a\x00\x07hunter2\x04", `protocol "…", version 4`},
			{"POST /hunter2", "the first packet is incomplete"},
			{"GET hunter2\r\n\r\n", "an HTTP request is incomplete"},
			{"GET /hunter2 HTTP/1.1\r\nHost: localhost\r\n\r\n", "an HTTP request asks for no WebSocket"},
			{"GET / HTTP/1.1\r\nHost: localhost\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n" +
				"Sec-WebSocket-Version: 13\r\nSec-WebSocket-Key: k\r\nSec-WebSocket-Protocol: mqtt\r\n\r\n" +
				"\x82\x07hunter2", "a WebSocket frame is not valid"},
		} {
			sendUntilClosed(t, mustDial(t, n.mqttAddr()), try.bytes)
			wantRefusals(t, n, fmt.Sprintf("MQTT malformed / %d: %s", i+1, try.reason))
		}
	})
}

func TestRefusals_countTLSThatFailsOrIsMissing(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		own, _ := fleetKeys(t)
		n := startListeners(t, func(*Config) {}, "tls=required cert="+own.Cert+" key="+own.Key)
		sendUntilClosed(t, mustDial(t, n.mqttAddr()), connectWithKeepAlive("plain"))
		wantRefusals(t, n, "MQTT tls / 1: ")
		wantAdvice(t, n, "This port's certificate names ")
		for _, addr := range []string{n.mqttAddr(), n.Addrs().Kafka} {
			if tls.Client(mustDial(t, addr), &tls.Config{ServerName: "other.example"}).Handshake() == nil {
				t.Fatal("the handshake has succeeded")
			}
		}
		wantRefusals(t, n, "MQTT tls / 2: ", "Kafka tls / 1: the client speaks TLS, and this node does not")
	})
}

func TestRefusals_nameTheSettingsOfTLSToAKafkaClient(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		own, _ := fleetKeys(t)
		n := startClusterWith(t, 1, func(c *Config, o *Options) {
			c.TLSCert, c.TLSKey, c.TLSCA = own.Cert, own.Key, own.CA
			c.TLSRequire = config.RequireTLS
			listen := o.Listen
			o.Listen = func(addr string) (net.Listener, error) {
				ln, err := listen(addr)
				return distant{ln}, err
			}
		})[0]
		request := kmsg.NewRequestFormatter().AppendRequest(nil, &kmsg.ApiVersionsRequest{}, 1)
		sendUntilClosed(t, mustDial(t, n.Addrs().Kafka), string(request))
		wantAdvice(t, n, "Set security.protocol=SSL in the client.")
		if tls.Client(mustDial(t, n.Addrs().Kafka), &tls.Config{ServerName: "other.example"}).Handshake() == nil {
			t.Fatal("the handshake has succeeded")
		}
		wantAdvice(t, n, "The file to trust goes into ssl.ca.location")
	})
}

func TestRefusals_countKafkaClientsThatFailToSignIn(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		n := auditedNode(t)
		noErrors(t, kafkaAs(t, n, "ann", "hunter2").Ping(within(t)))
		wantRefusals(t, n)
		send := func(requests ...kmsg.Request) {
			nc := mustDial(t, n.Addrs().Kafka)
			for _, req := range requests {
				noErrors(t, errorOf(nc.Write(kmsg.NewRequestFormatter().AppendRequest(nil, req, 1))))
				synctest.Wait()
			}
		}
		send(&kmsg.MetadataRequest{Version: 1})
		wantRefusals(t, n, "Kafka password / 1: the client has not signed in")
		send(&kmsg.SASLHandshakeRequest{Version: 1, Mechanism: "SCRAM-SHA-256"},
			&kmsg.SASLAuthenticateRequest{SASLAuthBytes: []byte("hunter2,hunter2,hunter2,hunter2")})
		byPlain := kafkaClient(t, []*testNode{n}, kgo.SASL(plain.Auth{User: "bob", Pass: "hunter2"}.AsMechanism()))
		if kafkaAs(t, n, "bob", "hunter3").Ping(within(t)) == nil || byPlain.Ping(within(t)) == nil {
			t.Fatal("a client has signed in")
		}
		wantRefusals(t, n, "Kafka password / 2: the user name is missing", "Kafka password bob/kgo ", "Kafka tls /kgo ")
	})
}

func TestRefusals_areGatheredFromAllNodesAndNameBothAddressesOfATakeover(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		nodes := startClusterWith(t, 3, func(c *Config, _ *Options) { c.MQTTAddr = "127.0.0.1:0" })
		for _, n := range []*testNode{nodes[1], nodes[1], nodes[0]} {
			connectDevice(t, n, "twin")
			pause(t, time.Second)
		}
		wantRefusals(t, nodes[1], "MQTT taken_over /twin 2: a connection from 127.0.0.1 has taken over")
		nodes[2].stop()
		_, _, body := ask(t, nodes[0], "GET", "/api/refusals", "")
		var got refusals.Listing
		noErrors(t, json.Unmarshal([]byte(body), &got))
		nameOf := func(n *testNode) string { return nodes[0].view.NodeText(n.view.Self()) }
		hasLine := len(got.Refusals) == 1 && got.Refusals[0].Node == nameOf(nodes[1])
		if !hasLine || got.Refusals[0].Client != "twin" || !slices.Equal(got.Missing, []string{nameOf(nodes[2])}) {
			t.Errorf("the answer is %s", body)
		}
	})
}

func TestRefusals_needTheRightsForTheFullTextsOfEvents(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		n := auditedNode(t)
		want := func(status int, cause error) {
			t.Helper()
			got, _, body := ask(t, n, "GET", "/api/refusals", "", "Authorization", "Bearer bob:hunter2")
			_, err := refusals.List.Call(within(t), nativeAs(t, n, "bob", "hunter2"), struct{}{})
			if got != status || !errors.Is(err, cause) {
				t.Errorf("HTTP answers %d %s, and the native port %v", got, body, err)
			}
		}
		allow := func(operation, kind, name string) {
			rule := wire.Rule{User: "bob", Access: wire.Allow, Operation: operation, Kind: kind, Name: name}
			noErrors(t, nativeAs(t, n, "ann", "hunter2").ChangeRules(within(t), nil, []wire.Rule{rule}))
		}
		want(http.StatusForbidden, record.ErrForbidden)
		allow("describe", "cluster", rights.ClusterName)
		want(http.StatusForbidden, record.ErrForbidden)
		allow("read", "topic", "*")
		want(http.StatusOK, nil)
	})
}

func TestRefusals_hideASwappedPassword(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		n := auditedNode(t)
		dialDevice(t, n, "id-hunter2", false, "hunter2", "bob")
		publishAs(t, n, "bob ", "hunter2")
		publishAs(t, n, "bob", "")
		ask(t, n, "GET", "/topics", "", "Authorization", "Bearer hunter2:bob")
		_, err := nativeAs(t, n, "hunter2", "bob").Status(within(t))
		if err == nil || kafkaAs(t, n, "hunter2", "bob").Ping(within(t)) == nil {
			t.Fatal("a client has signed in")
		}
		wantRefusals(t, n, "Kafka password /kgo ", "MQTT password / 1: the user name and the password may be swapped",
			`MQTT password bob /c 1: the user "bob " is not known`, "MQTT password bob/c 1: the password is missing")
		n.audit.Summarize(true)
		wantEvents(t, n, `user "bob" at 127.0.0.1 failed to sign in`, "the last by a client at")
	})
}

func TestRefusals_offerARuleUnlessADenyRuleStopsTheUser(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		n := auditedNode(t)
		publishAs(t, n, "bob", "hunter2")
		wantAdvice(t, n, "If this client should have it: `edgectl acl allow bob write mqtt:door/open`")
		rule := wire.Rule{User: "bob", Access: wire.Deny, Operation: "write", Kind: "mqtt", Name: "door/#"}
		noErrors(t, nativeAs(t, n, "ann", "hunter2").ChangeRules(within(t), nil, []wire.Rule{rule}))
		publishAs(t, n, "bob", "hunter2")
		wantAdvice(t, n, "Correct the client, or add a rule")
	})
}

func TestRefusals_quoteAWrongFilterButNoSecondConnect(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		n := startListeners(t, func(*Config) {}, "tls=off")
		send := func(id, packet string) {
			sendUntilClosed(t, mustDial(t, n.mqttAddr()), connectWithKeepAlive(id)+packet)
		}
		send("a", "\x10\x14\x00\x04MQTT\x04\x02\x00\x00\x00\x08hunter2\xff")
		send("b", "\x30\x05\x00\x03T\xfcr")
		send("c", "\x82\x0a\x00\x01\x00\x05home#\x00")
		wantRefusals(t, n, `MQTT malformed /a 1: "…"`, `MQTT malformed /b 1: the topic "T\xfcr"`,
			`MQTT malformed /c 1: the filter "home#"`)
		wantAdvice(t, n, "Correct the topic or the filter")
		wantEvents(t, n)
	})
}
