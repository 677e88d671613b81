//go:build linux && (amd64 || arm64)

package interop

import (
	"crypto"
	"crypto/pbkdf2"
	"crypto/rand"
	"crypto/sha512"
	"crypto/tls"
	"crypto/x509"
	"encoding/base64"
	"encoding/pem"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"edged/test/kit/nodeproc"
	"edged/test/kit/pi"
)

// piBroker is an MQTT broker on a board of its own. The board is not yet limited when the broker is returned.
type piBroker struct {
	name, addr string
	board      *pi.Board
	tls        *tls.Config // tls is nil unless the broker has a lock.
	pid        func() int
	// restart stops the broker gracefully and starts it again. It does not wait for the broker to listen.
	restart func()
}

func (b piBroker) column() string { return b.name }

func (b piBroker) spent(t *testing.T) time.Duration { return pi.CPUTime(t, b.pid()) }

// devicePassword is the password of each device.
const devicePassword = "correct horse"

func deviceName(number int) string { return fmt.Sprint("device", number) }

// brokerLock is a certificate for TLS, and a file of passwords as mosquitto writes it.
type brokerLock struct {
	cert, key, passwords string
	client               *tls.Config
}

// newBrokerLock makes a certificate for a key, and a user for each of so many devices.
func newBrokerLock(t *testing.T, key crypto.Signer, users int) *brokerLock {
	const host = "pi.example"
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	write := func(name string, content []byte) string {
		file := filepath.Join(t.TempDir(), name)
		check(os.WriteFile(file, content, 0o600))
		return file
	}
	now := time.Now()
	wanted := &x509.Certificate{
		DNSNames: []string{host}, NotBefore: now.Add(-time.Hour), NotAfter: now.AddDate(1, 0, 0),
	}
	cert, err := x509.CreateCertificate(rand.Reader, wanted, wanted, key.Public(), key)
	check(err)
	private, err := x509.MarshalPKCS8PrivateKey(key)
	check(err)
	certPEM := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: cert})
	trusted := x509.NewCertPool()
	trusted.AppendCertsFromPEM(certPEM)

	var passwords []byte
	for i := range users {
		const iterations, saltSize = 101, 12 // These are mosquitto's.
		salt := []byte(rand.Text()[:saltSize])
		hash, err := pbkdf2.Key(sha512.New, devicePassword, salt, iterations, sha512.Size)
		check(err)
		encode := base64.StdEncoding.EncodeToString
		passwords = fmt.Appendf(passwords, "%s:$7$%d$%s$%s\n", deviceName(i), iterations, encode(salt), encode(hash))
	}
	return &brokerLock{
		cert:      write("cert.pem", certPEM),
		key:       write("key.pem", pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: private})),
		passwords: write("passwords", passwords),
		// Devices speak TLS 1.2, and have no post-quantum keys.
		client: &tls.Config{
			RootCAs: trusted, ServerName: host, MinVersion: tls.VersionTLS12, MaxVersion: tls.VersionTLS12,
		},
	}
}

// broker starts a single node. With a lock, the node imports mosquitto's users.
func (build edgedBuild) broker(t *testing.T, model pi.Model, lock *brokerLock) piBroker {
	board := pi.New(t, model)
	n := startNodes(t, 1, func(i int, n *node) {
		withMQTT(t)(i, n)
		n.program, n.dir = build.asOnBoard(t, model), board.Dir
		if lock != nil {
			// startNodes names nodes to join, and those would need certificates of their own if TLS were required.
			n.args = []string{"--tls-server-cert", lock.cert, "--tls-server-key", lock.key, "--tls-require", "none"}
		}
	}).nodes[0]
	board.Admit(n.proc.PID())
	b := piBroker{name: build.name, addr: n.mqtt, board: board, pid: func() int { return n.proc.PID() }}
	b.restart = func() {
		stopGracefully(t, n.proc)
		n.launch(t)
		board.Admit(n.proc.PID())
	}
	if lock != nil {
		b.tls = lock.client
		importUsers(t, n, lock.passwords)
	}
	return b
}

func importUsers(t *testing.T, n *node, passwords string) {
	adminPassword := filepath.Join(t.TempDir(), "password")
	err := os.WriteFile(adminPassword, []byte(rand.Text()), 0o600)
	if err != nil {
		t.Fatal(err)
	}
	edgectl := filepath.Join(filepath.Dir(edged(t)), "edgectl")
	for _, command := range [][]string{
		{"user", "add", "ann", "--password-file", adminPassword, "--yes"},
		{"user", "import", "--passwords", passwords},
	} {
		err := run("", edgectl, append([]string{"--node", filepath.Join(n.dir, "data", "edged.sock")}, command...)...)
		if err != nil {
			t.Fatal(err)
		}
	}
}

func stopGracefully(t *testing.T, p *nodeproc.Process) {
	err := p.Stop(waitTimeout)
	if err != nil {
		t.Fatal(err)
	}
}

// mosquittoBroker starts mosquitto with persistence.
func mosquittoBroker(t *testing.T, model pi.Model, lock *brokerLock) piBroker {
	withMosquitto(t, &testedClient{})
	b := piBroker{name: "mosquitto", addr: freePort(t, "127.0.0.1"), board: pi.New(t, model)}
	host, port, _ := net.SplitHostPort(b.addr)
	lines := []string{
		"user root", "persistence true", "persistence_location " + b.board.Dir + "/", "listener " + port + " " + host,
	}
	if lock == nil {
		lines = append(lines, "allow_anonymous true")
	} else {
		b.tls = lock.client
		lines = append(lines, "certfile "+lock.cert, "keyfile "+lock.key, "password_file "+lock.passwords)
	}
	settings := filepath.Join(t.TempDir(), "mosquitto.conf")
	err := os.WriteFile(settings, []byte(strings.Join(lines, "\n")+"\n"), 0o600)
	if err != nil {
		t.Fatal(err)
	}
	command := nodeproc.Command{
		Line: []string{"/usr/sbin/mosquitto", "-c", settings}, Log: filepath.Join(b.board.Dir, "log"),
	}
	var proc *nodeproc.Process
	start := func() {
		proc, err = nodeproc.Start(command)
		if err != nil {
			t.Fatal(err)
		}
		b.board.Admit(proc.PID())
	}
	start()
	t.Cleanup(func() { proc.Kill() })
	peerNode{addr: b.addr}.awaitPort(t)
	b.pid = func() int { return proc.PID() }
	b.restart = func() {
		stopGracefully(t, proc)
		start()
	}
	return b
}

// natsBroker starts NATS without a lock. The broker cannot be restarted.
func natsBroker(t *testing.T, model pi.Model) piBroker {
	b := piBroker{name: "NATS", addr: freePort(t, "127.0.0.1"), board: pi.New(t, model)}
	program := asOnBoard(t, model, natsServer(t), "")
	pid := listening(t, b.addr, program, "-c", natsMQTTSettings(t, b.board.Dir, b.addr))
	b.board.Admit(pid)
	b.pid = func() int { return pid }
	return b
}
