//go:build linux

package test

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"edged/transport/mqtt"
)

// trusting returns the TLS of a client that has the authority which edgectl has left in the box's working directory.
func (b box) trusting() *tls.Config {
	b.t.Helper()
	file := filepath.Join(b.dir, "edged-ca.crt")
	ca, err := os.ReadFile(file)
	roots := x509.NewCertPool()
	if err != nil || !roots.AppendCertsFromPEM(ca) {
		b.t.Fatalf("%s: %v", file, err)
	}
	if info, err := os.Stat(file); err != nil || info.Mode().Perm() != 0o644 {
		b.t.Fatalf("other accounts cannot read %s: %v", file, err)
	}
	return &tls.Config{RootCAs: roots}
}

// exchange sends an MQTT packet, and returns the two bytes of its acknowledgement.
func exchange(nc net.Conn, packet []byte) ([]byte, error) {
	if err := nc.SetDeadline(time.Now().Add(time.Minute)); err != nil {
		return nil, err
	}
	if _, err := nc.Write(packet); err != nil {
		return nil, err
	}
	ack := make([]byte, 4)
	_, err := io.ReadFull(nc, ack)
	return ack[2:], err
}

// device connects to the box by MQTT from another machine, with TLS unless that is nil.
func (b box) device(user, password string, secure *tls.Config) (nc net.Conn, err error) {
	if secure != nil {
		nc, err = tls.Dial("tcp", b.ip+":1883", secure)
	} else {
		nc, err = net.Dial("tcp", b.ip+":1883")
	}
	if err != nil {
		return nil, err
	}
	connect := "\x10\x0c\x00\x04MQTT\x04\x02\x00\x00\x00\x00" // without a name, with a clean session
	if user != "" {
		field := func(text string) string { return string([]byte{0, byte(len(text))}) + text }
		body := field("MQTT") + "\x04\xc2\x00\x00" + field("") + field(user) + field(password)
		connect = string([]byte{0x10, byte(len(body))}) + body
	}
	ack, err := exchange(nc, []byte(connect))
	if err != nil || ack[1] != 0 {
		return nil, errors.Join(fmt.Errorf("%q is refused with %v", user, ack), err, nc.Close())
	}
	return nc, nil
}

// publishes sends each topic its own name, as a device on another machine.
func (b box) publishes(user, password string, secure *tls.Config, topics ...string) error {
	nc, err := b.device(user, password, secure)
	if err != nil {
		return err
	}
	defer func() { _ = nc.Close() }()
	for _, topic := range topics {
		p := mqtt.Packet{Kind: mqtt.PUBLISH, Topic: topic, Payload: []byte(topic), QoS: 1, ID: 1}
		if _, err := exchange(nc, p.Append(nil, mqtt.V3)); err != nil {
			return fmt.Errorf("%s is not acknowledged: %w", topic, err)
		}
	}
	return nil
}

// servesPage returns an error unless a user on another machine gets the page, by TLS unless that is nil.
func (b box) servesPage(user, password string, secure *tls.Config) error {
	scheme := "http://"
	if secure != nil {
		scheme = "https://"
	}
	once := &http.Transport{TLSClientConfig: secure, DisableKeepAlives: true}
	web := http.Client{Transport: once, Timeout: time.Minute}
	resp, err := web.Get(scheme + user + ":" + password + "@" + b.ip + ":7480/")
	if err != nil {
		return err
	}
	if resp.StatusCode != http.StatusOK {
		err = errors.New(resp.Status)
	}
	return errors.Join(err, resp.Body.Close())
}

// refusesPlain reports each port that serves a user on another machine without TLS.
func (b box) refusesPlain(user, password string) {
	b.t.Helper()
	if b.publishes(user, password, nil) == nil || b.servesPage(user, password, nil) == nil {
		b.t.Errorf("%s serves MQTT or HTTP without TLS", b.name)
	}
}

func newLockBox(t *testing.T, name, ip string) box {
	b := newBox(t, name, ip)
	b.args = []string{"--node-name", name, "--http-addr", ":7480"}
	b.boot()
	return b
}

func mustSay(t *testing.T, out string, parts ...string) {
	t.Helper()
	for _, part := range parts {
		if !strings.Contains(out, part) {
			t.Errorf("%q is missing in:\n%s", part, out)
		}
	}
}

func TestLock_threeNodesAndTenDevicesTakeThirteenCommands(t *testing.T) {
	notInShort(t)
	t.Parallel()
	if !inOwnNamespaces(t) {
		return
	}
	makeBridge(t)
	a, b, c := newLockBox(t, "a", "10.77.0.11"), newLockBox(t, "b", "10.77.0.12"), newLockBox(t, "c", "10.77.0.13")
	b.do(a.pair()...)
	c.do(a.pair()...)
	eventually(t, "the three are well", func() error { return a.well(3) })

	commands := 0
	typed := func(args ...string) string {
		commands++
		return a.do(args...)
	}
	passwords := map[string]string{}
	add := func(user string, flags ...string) {
		out := typed(append([]string{"user", "add", user, "--generate-password"}, flags...)...)
		_, rest, _ := strings.Cut(out, "password: ")
		passwords[user], _, _ = strings.Cut(rest, "\n")
	}
	add("ann", "--yes")
	const devices = 10
	for i := range devices {
		add(fmt.Sprint("room", i), "--write", fmt.Sprintf("home/room%d/#", i))
	}
	var plain net.Conn
	eventually(t, "a device connects without TLS", func() (err error) {
		plain, err = b.device("room0", passwords["room0"], nil)
		return err
	})
	said := typed("pair", "--tls")
	mustSay(t, said, "connected to b without TLS: 10.77.0.1 at port 1883", filepath.Join(a.dir, "edged-ca.crt"),
		"This node has: ", "a.local")
	eventually(t, "b lists the change that a has made", func() error {
		out, err := b.try("", "events")
		if err == nil && !strings.Contains(out, "on a: root on the local socket changed what all nodes require") {
			err = errors.New(out)
		}
		return err
	})
	commands++
	report, err := a.try("", "doctor") // It may find fault with the machine that runs the test.
	t.Logf("doctor: %v\n%s", err, report)
	if commands > 13 {
		t.Errorf("the lock took %d commands", commands)
	}

	secure := a.trusting()
	if _, err := io.ReadAll(plain); errors.Is(err, os.ErrDeadlineExceeded) {
		t.Error("the device without TLS stays connected")
	}
	_ = plain.Close() // The node has reset it.
	for _, x := range []box{a, b, c} {
		x.refusesPlain("ann", passwords["ann"])
		if x.publishes("", "", secure) == nil {
			t.Errorf("%s asks for no password", x.name)
		}
		if err := x.servesPage("ann", passwords["ann"], secure); err != nil {
			t.Errorf("the page of %s: %v", x.name, err)
		}
		for i := range devices {
			user, foreign := fmt.Sprint("room", i), fmt.Sprintf("home/room%d/foreign", (i+1)%devices)
			eventually(t, user+" publishes at "+x.name, func() error {
				return x.publishes(user, passwords[user], secure, foreign, "home/"+user+"/at-"+x.name)
			})
		}
	}
	stored := a.do("consume", "mqtt")
	if strings.Contains(stored, "foreign") {
		t.Error("a device has written the topic of another device")
	}
	mustSay(t, stored, "home/room0/at-a", "home/room5/at-b", "home/room9/at-c")

	// A node that is away obeys on its return, and so does a node that joins later.
	c.kill()
	eventually(t, "a has lost c", func() error {
		out, err := a.try("", "cert", "require", "cert")
		if err == nil && !strings.Contains(out, "c is away") {
			err = errors.New(out)
		}
		return err
	})
	c.boot()
	d := newLockBox(t, "d", "10.77.0.14")
	d.do(a.pair("--tls")...) // The flag does not lower the requirement.
	stem := a.issue("ann", "--client")
	for _, x := range []box{a, b, c, d} {
		eventually(t, x.name+" is well", func() error { return x.well(4) })
		if err := x.admits(stem); err != nil || x.publishes("ann", passwords["ann"], secure) == nil {
			t.Errorf("%s does not admit just the clients with a certificate: %v", x.name, err)
		}
	}

	b.do("cert", "require", "none")
	for _, x := range []box{a, b, c, d} {
		err := errors.Join(x.publishes("ann", passwords["ann"], nil), x.servesPage("ann", passwords["ann"], nil))
		if err != nil {
			t.Errorf("%s after the way back: %v", x.name, err)
		}
	}
}

func TestLock_aSingleNodeAndItsBackup(t *testing.T) {
	notInShort(t)
	t.Parallel()
	if !inOwnNamespaces(t) {
		return
	}
	makeBridge(t)
	a, b := newLockBox(t, "a", "10.77.0.11"), newLockBox(t, "b", "10.77.0.12")

	// A script that pairs each device with --tls closes HTTP too. The way back opens the ports of both nodes.
	b.do(a.pair("--tls")...)
	mustSay(t, a.do("pair", "--tls"), "`edgectl cert require tls` closes that too")
	if err := a.servesPage("", "", nil); err == nil || b.fromOutside() == nil {
		t.Errorf("pair --tls has left HTTP or the native port open: %v", err)
	}
	a.do("cert", "require", "none")
	if err := errors.Join(a.fromOutside(), b.fromOutside()); err != nil {
		t.Errorf("after the way back: %v", err)
	}
	a.do("cert", "require", "tls")
	a.kill() // The first of two nodes has the only vote.
	eventually(t, "b goes on alone", func() error {
		_, err := b.try("", "node", "recover", "--yes")
		return err
	})
	eventually(t, "b serves TLS", func() error { return b.servesPage("", "", a.trusting()) })
	b.refusesPlain("", "")
	b.kill()

	single := newLockBox(t, "single", "10.77.0.13")
	single.do("cert", "require", "tls")
	single.refusesPlain("", "")
	eventually(t, "a device publishes by TLS", func() error {
		return single.publishes("", "", single.trusting(), "a/b")
	})
	single.do("cert", "new-authority") // The backup then knows authorities whose keys it lacks.
	backup := t.TempDir()
	single.do("backup", backup)
	single.kill()

	restored := newBox(t, "restored", "10.77.0.14")
	restored.args = []string{"--http-addr", ":7480"}
	said, err := exec.Command(program(t, "edged"), "restore", "--data-dir", restored.data, backup).CombinedOutput()
	if err != nil {
		t.Fatalf("%v: %s", err, said)
	}
	mustSay(t, string(said), "edgectl cert require tls")
	restored.boot()
	eventually(t, "the status names the way in", func() error {
		out, err := restored.try("", "status")
		if !strings.Contains(out, "edgectl cert require") {
			return errors.Join(err, errors.New(out))
		}
		return nil
	})
	restored.refusesPlain("", "")
	restored.do("cert", "require", "tls")
	eventually(t, "a device publishes again", func() error {
		return restored.publishes("", "", restored.trusting(), "a/b")
	})
}

func TestLock_namesTheNodesWithoutACertificate(t *testing.T) {
	notInShort(t)
	t.Parallel()
	if !inOwnNamespaces(t) {
		return
	}
	makeBridge(t)
	a, b := newLockBox(t, "a", "10.77.0.11"), newBox(t, "b", "10.77.0.12")
	b.args = []string{"--node-name", "b", "--join", a.ip + ":7946"}
	eventually(t, "a has formed its cluster", func() error { return a.well(1) })
	b.boot()
	eventually(t, "b has joined", func() error { return a.well(2) })
	a.refuses("no certificate on a, b", "cert", "require", "tls")
	a.refuses("no certificate on a, b", "pair", "--tls")
	if err := b.fromOutside(); err != nil {
		t.Errorf("the refusal has changed something: %v", err)
	}
}
