package wiring

import (
	"bytes"
	"context"
	"crypto"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/sha256"
	"crypto/sha512"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/asn1"
	"encoding/base64"
	"encoding/pem"
	"errors"
	"fmt"
	"math/big"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/coder/websocket"

	"edged/internal/login"
	"edged/internal/rights"
	"edged/node/metadata"
	"edged/test/kit/testrun"
)

// negativeSerial is how signCertificate gives a certificate the serial number -1.
const negativeSerial = 0x7f

// signCertificate makes a certificate with these common names, and the chain of its parent. Without a parent it signs
// itself. Each one may sign others.
func signCertificate(t *testing.T, parent *tls.Certificate, serial int64, names ...string) *tls.Certificate {
	t.Helper()
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	template := &x509.Certificate{
		SerialNumber: big.NewInt(serial), NotBefore: time.Now().Add(-time.Hour), NotAfter: time.Now().Add(time.Hour),
		IsCA: true, BasicConstraintsValid: true, KeyUsage: x509.KeyUsageCertSign | x509.KeyUsageCRLSign | x509.KeyUsageDigitalSignature,
	}
	for _, name := range names {
		template.Subject.ExtraNames = append(template.Subject.ExtraNames, pkix.AttributeTypeAndValue{Type: asn1.ObjectIdentifier{2, 5, 4, 3}, Value: name})
	}
	if parent == nil {
		parent = &tls.Certificate{Leaf: template, PrivateKey: key}
	}
	der, err := x509.CreateCertificate(rand.Reader, template, parent.Leaf, key.Public(), parent.PrivateKey)
	if err == nil && serial == negativeSerial {
		der, err = negateSerial(der, parent.PrivateKey.(*ecdsa.PrivateKey))
	}
	leaf, err2 := x509.ParseCertificate(der)
	if err := errors.Join(err, err2); err != nil {
		t.Fatal(err)
	}
	return &tls.Certificate{Certificate: append([][]byte{der}, parent.Certificate...), PrivateKey: key, Leaf: leaf}
}

// negateSerial replaces negativeSerial and signs again. CreateCertificate refuses a negative number.
func negateSerial(der []byte, signer *ecdsa.PrivateKey) ([]byte, error) {
	var c struct {
		Signed, Algorithm asn1.RawValue
		Signature         asn1.BitString
	}
	_, err := asn1.Unmarshal(bytes.Replace(der, []byte{2, 1, negativeSerial}, []byte{2, 1, 0xff}, 1), &c)
	hash := sha256.Sum256(c.Signed.FullBytes)
	signature, err2 := ecdsa.SignASN1(rand.Reader, signer, hash[:])
	c.Signature = asn1.BitString{Bytes: signature, BitLength: 8 * len(signature)}
	der, err3 := asn1.Marshal(c)
	return der, errors.Join(err, err2, err3)
}

func TestMQTTSignIn_byTheCertificatesOfDevices(t *testing.T) {
	t.Parallel()
	own, _ := fleetKeys(t)
	root := signCertificate(t, nil, 1, "root")
	list, err := x509.CreateRevocationList(rand.Reader, &x509.RevocationList{
		Number: big.NewInt(1), RevokedCertificateEntries: []x509.RevocationListEntry{{SerialNumber: big.NewInt(7), RevocationTime: time.Now()}},
	}, root.Leaf, root.PrivateKey.(crypto.Signer))
	ca, crl := filepath.Join(t.TempDir(), "ca"), filepath.Join(t.TempDir(), "crl")
	write := func(path, kind string, der []byte) error {
		return os.WriteFile(path, pem.EncodeToMemory(&pem.Block{Type: kind, Bytes: der}), 0o600)
	}
	if err := errors.Join(err, write(ca, "CERTIFICATE", root.Leaf.Raw), write(crl, "X509 CRL", list)); err != nil {
		t.Fatal(err)
	}
	n := startListeners(t, func(*Config) {}, fmt.Sprintf("cert=%s key=%s client-cert=user ca=%s crl=%s", own.Cert, own.Key, ca, crl))
	if err := addUser(t, n, "admin", "secret"); err != nil {
		t.Fatal(err)
	}
	allowMQTT(t, n, "* write by/%u", "aa:bb write extra", ":anonymous write extra")
	for name, c := range map[string]struct {
		cert *tls.Certificate
		want string
	}{
		"colons":          {signCertificate(t, root, 2, "aa:bb"), "by/aa:bb extra"},
		"two names":       {signCertificate(t, root, 3, "lamp", "admin"), "by/lamp"},
		"negative serial": {signCertificate(t, root, negativeSerial, "lamp"), "by/lamp"},
		"reserved name":   {signCertificate(t, root, 4, rights.AnonymousUser), "refused"},
		"without a list":  {signCertificate(t, signCertificate(t, root, 5, "branch"), 6, "lamp"), "refused"},
		"revoked":         {signCertificate(t, root, 7, "lamp"), "refused"},
		"a stranger's":    {signCertificate(t, nil, 8, "lamp"), "refused"},
		"none":            {&tls.Certificate{}, "refused"},
	} {
		v := visitor{tls: &tls.Config{
			RootCAs:              plainTLS(t, own).RootCAs,
			GetClientCertificate: func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return c.cert, nil },
		}}
		if got := v.writable(t, n, 0, "by/aa:bb", "by/lamp", "extra"); got != c.want {
			t.Errorf("%s: %q, want %q", name, got, c.want)
		}
	}
	if _, err := (visitor{}).connect(t, n, 0); err == nil {
		t.Error("a plain client connects")
	}
	for _, cause := range []string{`no revocation list of "CN=branch"`, "was revoked (lamp)", "of no authority in " + ca, "didn't provide a certificate", "takes TLS only"} {
		await(t, "an event with "+cause, func() bool {
			events, _ := n.board.Events.After(0)
			return bytes.Contains(fmt.Append(nil, events), []byte(cause))
		})
	}
}

// byWebSocket connects to a host name with an Origin. It returns "ok", "refused", or the status of a refused upgrade.
func (v visitor) byWebSocket(t *testing.T, n *testNode, listener int, host, origin string) string {
	t.Helper()
	nc, err := dialAt(n.mqtt.listeners[listener].ln.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	nc = v.secure(t, nc)
	dial := func(context.Context, string, string) (net.Conn, error) { return nc, nil }
	ws, resp, err := websocket.Dial(within(t), "ws://"+host, &websocket.DialOptions{
		HTTPClient: &http.Client{Transport: &http.Transport{DialContext: dial}},
		HTTPHeader: http.Header{"Origin": {"http://" + origin}}, Subprotocols: []string{"mqtt"},
	})
	if resp == nil {
		t.Fatal(err)
	} else if err != nil {
		return fmt.Sprint(resp.StatusCode)
	}
	defer func() { _ = ws.CloseNow() }()
	if _, err := v.connectBy(t, websocket.NetConn(within(t), ws, websocket.MessageBinary)); err != nil {
		return "refused"
	}
	return "ok"
}

func TestMQTTSignIn_anUnknownHostNameNeedsAPasswordOrTLS(t *testing.T) {
	t.Parallel()
	own, _ := fleetKeys(t)
	n := startListeners(t, func(*Config) {}, "", "anonymous=yes tls=optional cert="+own.Cert+" key="+own.Key, "anonymous=all")
	const name = "mqtt.example.com"
	check := func(v visitor, listener int, host, origin, want string) {
		t.Helper()
		if got := v.byWebSocket(t, n, listener, host, origin); got != want {
			t.Errorf("user %q, TLS %v, listener %d, from %s to %s: %s, want %s", v.user, v.tls != nil, listener, origin, host, got, want)
		}
	}
	ann, encrypted := visitor{user: "ann", password: "secret"}, visitor{tls: &tls.Config{RootCAs: plainTLS(t, own).RootCAs}}
	check(ann, 0, name, name, "421") // an open cluster checks no password
	if err := addUser(t, n, "ann", "secret"); err != nil {
		t.Fatal(err)
	}
	anonymous := rights.Rule{User: rights.AnonymousUser, Operation: rights.Write, Kind: rights.Message, Name: "plant/#"}
	check(visitor{}, 1, "127.0.0.1", "127.0.0.1", "refused") // It could do nothing.
	noErrors(t, errorOf(n.proposer.Propose(within(t), &metadata.ChangeRules{Add: []rights.Rule{anonymous}})))
	check(ann, 0, name, name, "ok")
	check(ann, 1, name, name, "ok")
	check(ann, 2, name, name, "421")
	check(ann, 0, name, "other.example", "403")
	check(encrypted, 1, name, name, "ok")
	check(encrypted, 1, name, "other.example", "403")
	check(visitor{}, 1, "127.0.0.1", "127.0.0.1", "ok")
	check(visitor{}, 1, name, name, "refused")
	check(visitor{password: "no name"}, 1, name, name, "refused")
	wantEvents(t, n, "may not use a WebSocket without a password or TLS", "add https://"+name+" to http-origin")
}

func TestMQTTSignIn_neverWithAnEmptyPassword(t *testing.T) {
	testrun.SkipIn(t, testrun.Quick, "its nodes wait in real time")
	t.Parallel()
	line := func(name, password string) string {
		hash := sha512.Sum512([]byte(password + "salt"))
		return name + ":$6$c2FsdA==$" + base64.StdEncoding.EncodeToString(hash[:]) + "\n"
	}
	file, hash := filepath.Join(t.TempDir(), "passwords"), sha512.Sum512([]byte("salt"))
	key, err := login.KeyOfPlainHash([]byte("salt"), hash[:])
	if err := errors.Join(err, os.WriteFile(file, []byte(line("empty", "")+line("twice", "old")+line("twice", "new")), 0o600)); err != nil {
		t.Fatal(err)
	}
	n := startListeners(t, func(c *Config) { c.MQTTUsers = file }, "")
	if err := n.users.Change(within(t), &metadata.PutUser{User: rights.User{Name: "imported", Keys: []rights.Key{key}}}); err != nil {
		t.Fatal(err)
	}
	if n.mqtt.logins().Check("empty", nil) {
		t.Error("mqtt-users accepts the empty password")
	}
	for _, v := range []visitor{{user: "twice", password: "new"}, {user: "imported"}} {
		if _, err := v.connect(t, n, 0); (err == nil) != (v.password != "") {
			t.Errorf("%s: %v", v.user, err)
		}
	}
}
