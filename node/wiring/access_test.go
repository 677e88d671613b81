package wiring

import (
	"bytes"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"edged/client"
	"edged/internal/rights"
	"edged/node/config"
	"edged/test/kit/testrun"
	"edged/transport/secure"
	"edged/transport/wire"
)

// ownAuthority returns a function that writes certificates as mosquitto's recipe makes them: for 127.0.0.1, with no usages but
// those that are given.
func ownAuthority(t *testing.T) func(name string, usages ...x509.ExtKeyUsage) secure.Files {
	t.Helper()
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	dir, from, until := t.TempDir(), time.Now().Add(-70*24*time.Hour), time.Now().Add(20*24*time.Hour)
	write := func(name, kind string, der []byte) string {
		path := filepath.Join(dir, name)
		check(os.WriteFile(path, pem.EncodeToMemory(&pem.Block{Type: kind, Bytes: der}), 0o600))
		return path
	}
	pair, err := secure.NewAuthority("plant", from, until)
	check(err)
	ca, err := tls.X509KeyPair(pair.Cert, pair.Key)
	check(err)
	caFile := write("ca.crt", "CERTIFICATE", ca.Leaf.Raw)
	return func(name string, usages ...x509.ExtKeyUsage) secure.Files {
		key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
		check(err)
		cert, err := x509.CreateCertificate(rand.Reader, &x509.Certificate{
			Subject: pkix.Name{CommonName: name}, NotBefore: from, NotAfter: until, ExtKeyUsage: usages,
			IPAddresses: []net.IP{{127, 0, 0, 1}}, DNSNames: []string{name + ".example"},
		}, ca.Leaf, key.Public(), ca.PrivateKey)
		check(err)
		der, err := x509.MarshalPKCS8PrivateKey(key)
		check(err)
		return secure.Files{Cert: write(name+".crt", "CERTIFICATE", cert), Key: write(name+".key", "PRIVATE KEY", der), CA: caFile}
	}
}

func reloadWith(t *testing.T, n *testNode, change func(*Config)) {
	t.Helper()
	cfg := n.Config()
	change(&cfg)
	if err := n.Reload(cfg, cfg.Validate()); err != nil {
		t.Fatal(err)
	}
}

// writers write a record on each port that clients use.
var writers = map[string]func(*testing.T, *testNode, *tls.Config, string) error{
	"Kafka": writeKafka, "native": writeNative, "HTTP": writeHTTP, "MQTT": writeMQTT,
}

func TestAccess_aDeviceCertificateIsNoNode(t *testing.T) {
	testrun.SkipIn(t, testrun.Quick, "its nodes wait in real time")
	t.Parallel()
	issue := ownAuthority(t)
	broker := issue("broker")
	n := startClusterWith(t, 1, func(c *Config, _ *Options) { c.TLSCert, c.TLSKey, c.TLSCA = broker.Cert, broker.Key, broker.CA })[0]
	await(t, "the first user", func() bool { return addUser(t, n, "ann", "pw") == nil })
	for _, device := range []secure.Files{issue("none"), issue("both", x509.ExtKeyUsageClientAuth, x509.ExtKeyUsageServerAuth)} {
		for protocol, write := range writers {
			if write(t, n, plainTLS(t, device), "t") == nil {
				t.Errorf("%s wrote by %s without a right", device.Cert, protocol)
			}
		}
	}
	if err := writeNative(t, n, plainTLS(t, issue("ann")), "t"); err != nil {
		t.Errorf("the admin's certificate: %v", err)
	}
	if d := n.describeSelf(); !strings.Contains(fmt.Sprint(d.Warnings), `add "broker" to tls-node-name`) || strings.Contains(fmt.Sprint(d.Problems), "certificate") {
		t.Errorf("a single node has the warnings %q and the problems %q", d.Warnings, d.Problems)
	}
}

func TestAccess_nodesWithOtherCertificatesSayWhatToSet(t *testing.T) {
	testrun.SkipIn(t, testrun.Quick, "its nodes wait in real time")
	t.Parallel()
	issue := ownAuthority(t)
	var nodes []*testNode
	var join []string
	for _, name := range []string{"pi1", "pi2"} {
		f, log := issue(name), filepath.Join(t.TempDir(), "log")
		out, err := os.Create(log)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = out.Close() })
		n := startNodeWith(t, t.TempDir(), func(c *Config, o *Options) {
			c.TLSCert, c.TLSKey, c.TLSCA, o.Logger = f.Cert, f.Key, f.CA, slog.New(slog.NewTextHandler(out, nil))
		}, 2, join...)
		nodes, join = append(nodes, n), []string{n.Addrs().Gossip}
		logged, err := os.ReadFile(log)
		for where, text := range map[string]any{"the log": string(logged), "problems": n.describeSelf().Problems, "validate": n.Config().CheckNodeCertificate()} {
			if err != nil || !strings.Contains(fmt.Sprint(text), "to tls-node-name") {
				t.Errorf("%s of %s: %v, %v", where, name, text, err)
			}
		}
	}
	for _, n := range nodes {
		reloadWith(t, n, func(c *Config) { c.TLSNodeNames = []string{"pi1", "pi2"} })
		if err := n.Config().CheckNodeCertificate(); err != nil {
			t.Error(err)
		}
	}
	await(t, "a cluster", func() bool { return len(nodes[0].view.Picture().NodesSorted()) == 2 && len(nodes[0].view.Up()) == 2 })
}

func TestAccess_clientsGetACertificateOfTheirOwnByTLS12(t *testing.T) {
	testrun.SkipIn(t, testrun.Quick, "its nodes wait in real time")
	t.Parallel()
	own, _ := fleetKeys(t)
	public, sensor := ownAuthority(t)("mqtt", x509.ExtKeyUsageServerAuth), ownAuthority(t)("sensor")
	for _, size := range []int{1, 2} {
		n := startClusterWith(t, size, func(c *Config, _ *Options) {
			c.TLSServerCert, c.TLSServerKey, c.TLSClientCA, c.TLSRequire = public.Cert, public.Key, sensor.CA, config.RequireCert
			if size > 1 {
				c.TLSCert, c.TLSKey, c.TLSCA = own.Cert, own.Key, own.CA
			}
		})[0]
		device := func(ca string) *tls.Config {
			c := plainTLS(t, secure.Files{Cert: sensor.Cert, Key: sensor.Key, CA: ca})
			c.MaxVersion, c.ServerName = tls.VersionTLS12, "mqtt.example"
			return c
		}
		for protocol, write := range writers {
			if err := write(t, n, device(public.CA), "t"); err != nil {
				t.Errorf("%d nodes, %s: %v", size, protocol, err)
			}
		}
		if d := n.describeSelf(); strings.Contains(fmt.Sprint(d.Problems, d.Warnings), "certificate") {
			t.Errorf("a certificate with 20 of 90 days left: %q, %q", d.Problems, d.Warnings)
		}
		renewed := ownAuthority(t)("mqtt", x509.ExtKeyUsageServerAuth)
		reloadWith(t, n, func(c *Config) { c.TLSServerCert, c.TLSServerKey = renewed.Cert, renewed.Key })
		if err := writeMQTT(t, n, device(renewed.CA), "t"); err != nil {
			t.Errorf("after the renewal: %v", err)
		}
		reloadWith(t, n, func(c *Config) { c.TLSMinVersion = "1.3" })
		if nc, err := tls.Dial("tcp", n.mqttAddr(), device(renewed.CA)); err == nil {
			t.Errorf("tls-min-version = 1.3 lets TLS 1.2 in: %v", nc.Close())
		}
	}
}

func TestAccess_requireCertCoversHTTPButNotHealthChecks(t *testing.T) {
	t.Parallel()
	own, device := fleetKeys(t)
	n := startClusterWith(t, 1, func(c *Config, o *Options) {
		c.TLSCert, c.TLSKey, c.TLSCA, c.TLSRequire = own.Cert, own.Key, own.CA, config.RequireCert
		listen := o.Listen
		o.Listen = func(addr string) (net.Listener, error) {
			ln, err := listen(addr)
			return distant{ln}, err
		}
	})[0]
	awaitReady(t, n)
	anonymous := plainTLS(t, device)
	anonymous.Certificates = nil
	for _, c := range []struct {
		scheme string
		tls    *tls.Config
		admit  bool
	}{{"http", nil, false}, {"https", anonymous, false}, {"https", plainTLS(t, device), true}} {
		web := &http.Client{Transport: &http.Transport{TLSClientConfig: c.tls, DisableKeepAlives: true}}
		for route, open := range map[string]bool{
			"GET /": false, "GET /api/cluster": false, "GET /topics": false, "POST /topics/t": false, "GET /topics/t/records": false,
			"GET /livez": true, "GET /readyz": true, "GET /metrics": true,
		} {
			method, path, _ := strings.Cut(route, " ")
			req, err := http.NewRequestWithContext(within(t), method, c.scheme+"://"+n.Addrs().HTTP+path, strings.NewReader("v"))
			if err != nil {
				t.Fatal(err)
			}
			resp, err := web.Do(req)
			if err != nil {
				t.Fatal(err)
			}
			body, err := io.ReadAll(resp.Body)
			refused := resp.StatusCode == http.StatusForbidden && bytes.Contains(body, []byte("tls-require"))
			err = errors.Join(err, resp.Body.Close())
			if err != nil || (open || c.admit) != (resp.StatusCode == http.StatusOK) ||
				(!open && !c.admit && !refused) {
				t.Errorf("%s by %s, certificate %v: %s %.80s, %v", route, c.scheme, c.admit, resp.Status, body, err)
			}
		}
	}
	wantEvents(t, n, "a client at 192.168.7.7 may not use HTTP without a certificate")
}

func TestAccess_webSocketsAndHTTPKnowTheSameHosts(t *testing.T) {
	t.Parallel()
	public := ownAuthority(t)("mqtt", x509.ExtKeyUsageServerAuth)
	n := startClusterWith(t, 1, func(c *Config, _ *Options) { c.TLSServerCert, c.TLSServerKey = public.Cert, public.Key })[0]
	for host, known := range map[string]bool{"test.local": true, "[::1]": true, "mqtt.example": true, "other.example": false} {
		for addr, served := range map[string]int{n.Addrs().HTTP: http.StatusOK, n.mqttAddr(): http.StatusSwitchingProtocols} {
			req, err := http.NewRequestWithContext(within(t), http.MethodGet, "http://"+addr, nil)
			if err != nil {
				t.Fatal(err)
			}
			req.Host, req.Header = host+":1883", http.Header{
				"Origin": {"http://" + host + ":1883"}, "Upgrade": {"websocket"}, "Connection": {"Upgrade"},
				"Sec-Websocket-Version": {"13"}, "Sec-Websocket-Key": {"AAAAAAAAAAAAAAAAAAAAAA=="}, "Sec-Websocket-Protocol": {"mqtt"},
			}
			resp, err := (&http.Transport{DisableKeepAlives: true}).RoundTrip(req)
			if err != nil {
				t.Fatal(err)
			}
			_ = resp.Body.Close()
			if (known && resp.StatusCode != served) || (!known && resp.StatusCode != http.StatusMisdirectedRequest) {
				t.Errorf("%s at %s: %s", host, addr, resp.Status)
			}
		}
	}
}

// startWithPasswordFile starts a node whose mqtt-users, which every account can read, has the user old with the password alt.
func startWithPasswordFile(t *testing.T) *testNode {
	t.Helper()
	file := filepath.Join(t.TempDir(), "passwords")
	line := "old:$6$9tYZtR5q/ro09F/m$L3HsWHZbyZpZjEEAOH7Zulgc5v/mqN7dR4NMTPEtU+OBsayQC4M0MtuQgM/TBY53KLAaAeGrwEdXY8wdgF6K2Q==\n"
	if err := errors.Join(os.WriteFile(file, []byte(line), 0o600), os.Chmod(file, 0o644)); err != nil {
		t.Fatal(err)
	}
	return startClusterWith(t, 1, func(c *Config, _ *Options) { c.MQTTUsers = file })[0]
}

func TestAccess_thePageWarnsOfMQTTUsersAlone(t *testing.T) {
	testrun.SkipIn(t, testrun.Quick, "its nodes wait in real time")
	t.Parallel()
	n := startWithPasswordFile(t)
	d, err := native(t, client.Config{Nodes: []string{n.Addrs().Native}}).Admin().DescribeNode(within(t), n.view.Self())
	if err != nil || !strings.Contains(fmt.Sprint(d.Warnings), "chmod o-rwx "+n.cfg.MQTTUsers) {
		t.Errorf("warnings %q, %v", d.Warnings, err)
	}
	const warning = "anyone can read and write the same records"
	if _, _, body := ask(t, n, "GET", "/api/cluster", ""); !strings.Contains(body, warning) || !strings.Contains(body, `"well":false`) {
		t.Errorf("the page has %s", body)
	}
	await(t, "the first user", func() bool { return addUser(t, n, "ann", "pw") == nil })
	await(t, "that the warning ends", func() bool {
		status, _, body := ask(t, n, "GET", "/api/cluster", "", "Authorization", "Bearer ann:pw")
		return status == http.StatusOK && !strings.Contains(body, warning)
	})
}

func TestAccess_aDenyRuleHoldsForMQTTUsersWithoutAUserOfTheCluster(t *testing.T) {
	t.Parallel()
	n := startWithPasswordFile(t)
	deny := wire.Rule{User: "old", Access: wire.Deny, Operation: "write", Kind: rights.Message.String(), Name: "door/#"}
	if err := native(t, client.Config{Nodes: []string{n.Addrs().Native}}).Admin().ChangeRules(within(t), nil, []wire.Rule{deny}); err != nil {
		t.Fatal(err)
	}
	for topic, allowed := range map[string]bool{"door/open": false, "hall/light": true} {
		nc, err := dialAt(n.mqttAddr())
		if err != nil {
			t.Fatal(err)
		}
		if err := nc.SetDeadline(time.Now().Add(20 * time.Second)); err != nil {
			t.Fatal(err)
		}
		if err := publishMQTT5(nc, "\x10\x17\x00\x04MQTT\x05\xc2\x00\x00\x00\x00\x00\x00\x03old\x00\x03alt", topic); (err == nil) != allowed {
			t.Errorf("%s: %v", topic, err)
		}
		_ = nc.Close()
	}
}
