package wiring

import (
	"crypto/pbkdf2"
	"crypto/sha512"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"edged/internal/login"
	"edged/internal/rights"
	"edged/node/metadata"
	"edged/node/mqtt/roster"
)

// importUser gives the user plug a password with the 101 iterations of mosquitto.
func importUser(t *testing.T, n *testNode, password string) {
	t.Helper()
	const iterations = 101
	salt := []byte("twelve bytes")
	salted, err := pbkdf2.Key(sha512.New, password, salt, iterations, sha512.Size)
	noErrors(t, err)
	key, err := login.KeyOf(rights.SHA512, iterations, salt, salted)
	noErrors(t, err)
	user := rights.User{Name: "plug", Admin: true, Keys: []rights.Key{key}}
	noErrors(t, n.users.Change(within(t), &metadata.PutUser{User: user}))
	pause(t, time.Second) // The other nodes apply the change.
}

// connectTogether signs in devices of the user plug at the same moment, on all nodes.
func connectTogether(t *testing.T, nodes []*testNode, password string) []*sensor {
	t.Helper()
	devices := make([]*sensor, 8*len(nodes))
	failures := make([]error, len(devices))
	var storm sync.WaitGroup
	for i := range devices {
		nc := mustDial(t, nodes[i%len(nodes)].mqttAddr())
		storm.Go(func() { devices[i], failures[i] = visitor{user: "plug", password: password}.connectBy(t, nc) })
	}
	storm.Wait()
	noErrors(t, errors.Join(failures...))
	return devices
}

func TestSignIn_devicesThatShareAnImportedUserAllGetInAndEndWithItsPassword(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		secret := writeSecret(t, "s")
		nodes := startClusterWith(t, 3, func(c *Config, _ *Options) {
			c.MQTTAddr = "127.0.0.1:0"
			c.ClusterSecretFile = secret
		})
		noErrors(t, addUser(t, nodes[0], "ann", "hunter2"))
		importUser(t, nodes[0], "first")
		for i, change := range []func(){
			func() { importUser(t, nodes[1], "first") },
			func() {
				noErrors(t, nodes[2].users.Change(within(t), &metadata.RemoveUser{Name: "plug"}))
				importUser(t, nodes[2], "first")
			},
			func() { importUser(t, nodes[0], "second") },
		} {
			devices := connectTogether(t, nodes, "first")
			pause(t, time.Minute)
			for _, n := range nodes {
				if _, got := n.mqtt.server().Connections(roster.Query{}); got != int64(len(devices)/len(nodes)) {
					t.Fatalf("before change %d, a node has %d connections", i, got)
				}
			}
			change()
			for _, d := range devices {
				awaitEnd(t, d)
			}
		}
	})
}

// computing is the connection of a microcontroller, which needs some time for the node's first answer.
type computing struct {
	net.Conn
	needs time.Duration
}

func (c *computing) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	time.Sleep(c.needs)
	c.needs = 0
	return n, err
}

func TestSignIn_onlyAnMQTTClientHasThirtySecondsForItsHandshake(t *testing.T) {
	t.Parallel()
	virtualOnFiles(t, func(t *testing.T) {
		own, _ := fleetKeys(t)
		n := startListeners(t, func(c *Config) { c.TLSServerCert, c.TLSServerKey = own.Cert, own.Key }, "tls=required")
		shake := func(addr string, needs time.Duration) error {
			// With TLS 1.2 a client learns whether the node has taken its handshake.
			settings := &tls.Config{InsecureSkipVerify: true, MaxVersion: tls.VersionTLS12}
			nc := tls.Client(&computing{mustDial(t, addr), needs}, settings)
			defer func() { _ = nc.NetConn().Close() }()
			return nc.Handshake()
		}
		noErrors(t, shake(n.mqttAddr(), 29*time.Second), shake(n.Addrs().Kafka, 9*time.Second))
		wantRefusals(t, n)
		if shake(n.mqttAddr(), 31*time.Second) == nil || shake(n.Addrs().Kafka, 11*time.Second) == nil {
			t.Error("a handshake has outlasted its timeout")
		}
		const reason = " tls / 1: the TLS handshake was too slow"
		wantRefusals(t, n, "MQTT"+reason, "Kafka"+reason)
		synctest.Wait()
		if said := fmt.Sprint(n.ports.auth.Refusals()); strings.Contains(said, "certificate") {
			t.Errorf("the certificate gets the blame: %s", said)
		}
	})
}
