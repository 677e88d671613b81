package wiring

import (
	"bufio"
	"crypto/ecdsa"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/binary"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"math/big"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"edged/internal/rights"
	"edged/node/config"
	"edged/record"
	"edged/test/kit/testrun"
	"edged/transport/mqtt"
	"edged/transport/secure"
	"edged/transport/wire"
)

// visitor is an MQTT 5 client of one listener.
type visitor struct {
	tls            *tls.Config // nil: plain
	user, password string
	will           string // its topic
}

// connect returns the connection, or why it is refused.
func (v visitor) connect(t *testing.T, n *testNode, listener int) (*sensor, error) {
	t.Helper()
	nc, err := dialAt(n.mqtt.listeners[listener].ln.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	return v.connectBy(t, v.secure(t, nc))
}

// secure adds the visitor's TLS to a connection.
func (v visitor) secure(t *testing.T, nc net.Conn) net.Conn {
	if v.tls != nil {
		v.tls = v.tls.Clone()
		v.tls.ServerName = "127.0.0.1"
		nc = tls.Client(nc, v.tls)
	}
	t.Cleanup(func() { _ = nc.Close() })
	return nc
}

func (v visitor) connectBy(t *testing.T, nc net.Conn) (*sensor, error) {
	t.Helper()
	text := func(s string) string { return string(binary.BigEndian.AppendUint16(nil, uint16(len(s)))) + s }
	flags, payload := byte(0x02), text(rand.Text())
	if v.will != "" {
		flags, payload = flags|0x04, payload+"\x00"+text(v.will)+text("gone")
	}
	if v.user != "" || v.password != "" {
		flags, payload = flags|0xc0, payload+text(v.user)+text(v.password)
	}
	body := text("MQTT") + string([]byte{5, flags, 0, 0, 0}) + payload
	if _, err := nc.Write(append([]byte{0x10, byte(len(body))}, body...)); err != nil {
		return nil, err
	}
	s := &sensor{nc: nc, r: bufio.NewReader(nc)}
	answer, err := s.answer(mqtt.CONNACK)
	if err == nil && answer[1] != 0 {
		err = fmt.Errorf("refused with %d", answer[1])
	}
	return s, err
}

// writable returns those of the topics that a client may publish to, or "refused".
func (v visitor) writable(t *testing.T, n *testNode, listener int, topics ...string) string {
	t.Helper()
	s, err := v.connect(t, n, listener)
	if err != nil {
		return "refused"
	}
	var allowed []string
	for _, topic := range topics {
		p := mqtt.Packet{Kind: mqtt.PUBLISH, Topic: topic, QoS: 1, ID: 1}
		_, err := s.nc.Write(p.Append(nil, mqtt.V5))
		answer, err2 := s.answer(mqtt.PUBACK)
		if err := errors.Join(err, err2); err != nil {
			t.Fatal(err)
		}
		if len(answer) == 2 || answer[2] < 0x80 {
			allowed = append(allowed, topic)
		}
	}
	return strings.Join(allowed, " ")
}

func awaitEnd(t *testing.T, s *sensor) {
	t.Helper()
	_ = s.nc.SetReadDeadline(time.Now().Add(20 * time.Second))
	if _, err := io.Copy(io.Discard, s.r); errors.Is(err, os.ErrDeadlineExceeded) {
		t.Error("the connection stays open")
	}
}

// allowMQTT adds rules, each "USER OPERATION FILTER".
func allowMQTT(t *testing.T, n *testNode, rules ...string) {
	t.Helper()
	await(t, "the feature", func() bool {
		p := n.view.Picture()
		return p.Enabled(record.LargeLimits) && p.Enabled(record.MixedGroups)
	})
	var req wire.ChangeRulesRequest
	for _, r := range rules {
		words := strings.Fields(r)
		req.Add = append(req.Add, wire.Rule{User: words[0], Access: wire.Allow, Operation: words[1], Kind: "mqtt", Name: words[2]})
	}
	if err := n.Broker().ChangeRules(within(t), req); err != nil {
		t.Fatal(err)
	}
}

// startListeners starts a node whose MQTT clients seem to be on another machine. Each listener is given by its options.
func startListeners(t *testing.T, change func(*Config), options ...string) *testNode {
	t.Helper()
	n := startNodeWith(t, t.TempDir(), func(c *Config, o *Options) {
		c.MQTTAddr = config.Off
		for _, text := range options {
			c.MQTTListeners = append(c.MQTTListeners, "localhost:0 "+text)
		}
		change(c)
		listen := o.Listen
		o.Listen = func(addr string) (net.Listener, error) {
			if addr != "localhost:0" {
				return listen(addr)
			}
			ln, err := listen("127.0.0.1:0")
			return distant{ln}, err
		}
	}, 1)
	await(t, "a cluster", n.serves)
	return n
}

func TestMQTTListeners_anonymousClientsHaveTheirOwnRights(t *testing.T) {
	testrun.SkipIn(t, testrun.Quick, "its nodes wait in real time")
	t.Parallel()
	const usual, no, yes, all = 0, 1, 2, 3
	n := startListeners(t, func(*Config) {}, "", "anonymous=no", "anonymous=yes", "anonymous=all")
	check := func(v visitor, want ...string) {
		t.Helper()
		for l := range want {
			if got := v.writable(t, n, l, "public/x", "users/x", "$kafka/mqtt/k"); got != want[l] {
				t.Errorf("%+v on listener %d: %q, want %q", v, l, got, want[l])
			}
		}
	}
	const everything = "public/x users/x $kafka/mqtt/k"
	check(visitor{}, everything, "refused", everything, everything)
	early, err := visitor{}.connect(t, n, yes)
	if err != nil {
		t.Fatal(err)
	}
	allowMQTT(t, n, ":anonymous write public/#", "* write users/#")
	awaitEnd(t, early)
	check(visitor{}, everything, "refused", "public/x", "public/x")
	check(visitor{user: "any"}, everything, "refused", "refused", "public/x")
	if err := errors.Join(addUser(t, n, "root", "secret"), addUser(t, n, "ann", "secret")); err != nil {
		t.Fatal(err)
	}
	check(visitor{}, "refused", "refused", "public/x", "public/x")
	check(visitor{user: "ann", password: "secret"}, "users/x", "users/x", "users/x", "public/x")
	check(visitor{password: "no name"}, "refused", "refused", "public/x", "public/x")
	ports := n.describePorts()
	if ports = ports[len(ports)-4:]; ports[usual].Anonymous || ports[no].Anonymous || !ports[yes].Anonymous || !ports[all].Anonymous {
		t.Errorf("described as %+v", ports)
	}
}

// The node that leads the state log publishes a will by the stored principal.
func TestMQTTListeners_anAnonymousWillFollowsTheRules(t *testing.T) {
	t.Parallel()
	n := startListeners(t, func(*Config) {}, "anonymous=yes")
	if err := addUser(t, n, "root", "secret"); err != nil {
		t.Fatal(err)
	}
	allowMQTT(t, n, ":anonymous write will/revoked", ":anonymous write will/allowed", ":anonymous read will/#", "* write #")
	var clients []*sensor
	for _, will := range []string{"", "will/revoked", "will/allowed"} {
		s, err := visitor{will: will}.connect(t, n, 0)
		if err != nil {
			t.Fatal(err)
		}
		clients = append(clients, s)
	}
	reader := clients[0]
	_, err := reader.nc.Write([]byte("\x82\x0c\x00\x01\x00\x00\x06will/#\x00"))
	_, err2 := reader.answer(mqtt.SUBACK)
	revoked := wire.Rule{User: rights.AnonymousUser, Access: wire.Allow, Operation: "write", Kind: "mqtt", Name: "will/revoked"}
	if err := errors.Join(err, err2, n.Broker().ChangeRules(within(t), wire.ChangeRulesRequest{Remove: []wire.Rule{revoked}})); err != nil {
		t.Fatal(err)
	}
	for _, s := range clients[1:] {
		_ = s.nc.(*net.TCPConn).CloseWrite()
		awaitEnd(t, s)
	}
	if got, err := reader.answer(mqtt.PUBLISH); err != nil || !strings.Contains(string(got), "will/allowed") {
		t.Errorf("the first will: %q, %v", got, err)
	}
}

func TestMQTTListeners_eachHasItsOwnTLS(t *testing.T) {
	t.Parallel()
	node, _ := fleetKeys(t)
	own, device := fleetKeys(t)
	pair := "cert=" + own.Cert + " key=" + own.Key
	n := startListeners(t, func(c *Config) { c.TLSCert, c.TLSKey, c.TLSCA = node.Cert, node.Key, node.CA },
		"anonymous=yes", "tls=off", "tls=optional "+pair, "tls-version=1.3 "+pair,
		pair+" client-cert=required ca="+own.CA, pair+" client-cert=user ca="+filepath.Dir(own.CA),
		pair+" client-cert=user ca="+node.CA)
	if err := errors.Join(addUser(t, n, "root", "secret"), addUser(t, n, "ann", "secret")); err != nil {
		t.Fatal(err)
	}
	allowMQTT(t, n, "* write by/%u")
	roots := plainTLS(t, own).RootCAs
	roots.AddCert(plainTLS(t, node).Certificates[0].Leaf)
	showing := func(f secure.Files) *tls.Config {
		always := func(*tls.CertificateRequestInfo) (*tls.Certificate, error) {
			return &plainTLS(t, f).Certificates[0], nil
		}
		return &tls.Config{RootCAs: roots, GetClientCertificate: always}
	}
	const no, ann = "refused", "by/ann"
	for name, c := range map[string]struct {
		visitor
		want [7]string
	}{
		"plain":       {visitor{nil, "ann", "secret", ""}, [7]string{no, ann, ann, no, no, no, no}},
		"TLS":         {visitor{&tls.Config{RootCAs: roots}, "ann", "secret", ""}, [7]string{ann, no, ann, ann, no, no, no}},
		"TLS 1.2":     {visitor{&tls.Config{RootCAs: roots, MaxVersion: tls.VersionTLS12}, "ann", "secret", ""}, [7]string{ann, no, ann, no, no, no, no}},
		"certificate": {visitor{tls: showing(device)}, [7]string{no, no, no, no, no, "by/client", no}},
		"both":        {visitor{showing(device), "ann", "secret", ""}, [7]string{no, no, ann, ann, ann, "by/client", no}},
		"a node's":    {visitor{tls: showing(node)}, [7]string{"by/ann by/client by/node", no, no, no, no, no, "by/node"}},
	} {
		for l, want := range c.want {
			if got := c.writable(t, n, l, "by/ann", "by/client", "by/node"); got != want {
				t.Errorf("%s on listener %d: %q, want %q", name, l, got, want)
			}
		}
	}
}

func TestMQTTListeners_aReloadRenewsAndRevokes(t *testing.T) {
	t.Parallel()
	own, _ := fleetKeys(t)
	renewed, _ := fleetKeys(t)
	from, until := time.Now(), time.Now().Add(time.Hour)
	authority, err := secure.NewAuthority("devices", from, until)
	issued, err2 := authority.Issue(secure.Request{Name: "lamp", From: from, Until: until})
	signer, err3 := tls.X509KeyPair(authority.Cert, authority.Key)
	lamp, err4 := tls.X509KeyPair(issued.Cert, issued.Key)
	ca, crl := filepath.Join(t.TempDir(), "ca"), filepath.Join(t.TempDir(), "crl")
	revoke := func(serial *big.Int) error {
		list := &x509.RevocationList{Number: big.NewInt(1), ThisUpdate: from, NextUpdate: until,
			RevokedCertificateEntries: []x509.RevocationListEntry{{SerialNumber: serial, RevocationTime: from}}}
		der, err := x509.CreateRevocationList(rand.Reader, list, signer.Leaf, signer.PrivateKey.(*ecdsa.PrivateKey))
		return errors.Join(err, os.WriteFile(crl, pem.EncodeToMemory(&pem.Block{Type: "X509 CRL", Bytes: der}), 0o600))
	}
	if err := errors.Join(err, err2, err3, err4, os.WriteFile(ca, authority.Cert, 0o600), revoke(big.NewInt(7))); err != nil {
		t.Fatal(err)
	}
	n := startListeners(t, func(*Config) {}, fmt.Sprintf("cert=%s key=%s client-cert=user ca=%s crl=%s", own.Cert, own.Key, ca, crl))
	v := visitor{tls: &tls.Config{RootCAs: plainTLS(t, renewed).RootCAs, Certificates: []tls.Certificate{lamp}}}
	if err := os.Rename(renewed.Cert, own.Cert); err != nil {
		t.Fatal(err)
	}
	if err := n.Reload(n.Config(), nil); err == nil || !strings.Contains(err.Error(), "does not match") {
		t.Errorf("a certificate with the wrong key: %v", err)
	}
	if err := errors.Join(os.Rename(renewed.Key, own.Key), n.Reload(n.Config(), nil)); err != nil {
		t.Fatal(err)
	}
	s, err := v.connect(t, n, 0)
	if err := errors.Join(err, revoke(lamp.Leaf.SerialNumber), n.Reload(n.Config(), nil)); err != nil {
		t.Fatal(err)
	}
	awaitEnd(t, s)
	if _, err := v.connect(t, n, 0); err == nil {
		t.Error("a revoked certificate connects")
	}
}

func TestMQTTListeners_validateNamesTheCause(t *testing.T) {
	t.Parallel()
	own, other := fleetKeys(t)
	pair := ":8883 cert=" + own.Cert + " key=" + own.Key
	for entry, want := range map[string]string{
		":1883":                  `taken by mqtt-addr; set mqtt-addr = "off"`,
		"8883":                   "write HOST:PORT",
		":8883 tls=required":     "needs a certificate",
		":8883 cert=/no key=/no": `":8883": cert: open /no: no such file`,
		":8883 cert=" + own.Cert + " key=" + other.Key:             "key: " + other.Key + ": tls: private key does not match",
		pair + " client-cert=user ca=" + t.TempDir():               "has no authority",
		pair + " client-cert=user ca=" + own.CA + " crl=" + own.CA: "holds no revocation list",
	} {
		cfg := config.Default()
		cfg.MQTTListeners = []string{entry}
		if err := cfg.Validate(); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v, want %q", entry, err, want)
		}
	}
}

func TestMQTTListeners_haveRuleSetsAndFixedClientIDs(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		n := startListeners(t, func(*Config) {}, "anonymous=yes", "anonymous=yes rules=a client-id=user", "anonymous=named rules=b")
		if err := errors.Join(addUser(t, n, "root", "secret"), addUser(t, n, "ann", "secret")); err != nil {
			t.Fatal(err)
		}
		allowMQTT(t, n, "ann write all", "ann write #a/id/%c", "* write #b/name/%u", ":anonymous read #")
		for user, want := range map[string][]string{
			"ann": {"all", "all id/ann", "name/ann"}, "root": {"all id/ann name/ann", "all id/ann name/ann", ""}, "": {"", "refused", ""},
		} {
			for l := range want {
				if got := (visitor{user: user, password: "secret"}).writable(t, n, l, "all", "id/ann", "name/ann"); got != want[l] {
					t.Errorf("%q on listener %d: %q, want %q", user, l, got, want[l])
				}
			}
		}
		reader, err := visitor{}.connect(t, n, 0)
		dying, err2 := visitor{user: "bob", will: "name/bob"}.connect(t, n, 2)
		if err := errors.Join(err, err2); err != nil {
			t.Fatal(err)
		}
		_, err = reader.nc.Write([]byte("\x82\x0e\x00\x01\x00\x00\x08name/bob\x00"))
		_, err2 = reader.answer(mqtt.SUBACK)
		if err := errors.Join(err, err2, dying.nc.Close()); err != nil {
			t.Fatal(err)
		}
		if got, err := reader.answer(mqtt.PUBLISH); err != nil || !strings.HasSuffix(string(got), "gone") {
			t.Errorf("the will: %q, %v", got, err)
		}
	})
}
