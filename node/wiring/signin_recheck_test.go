package wiring

import (
	"bufio"
	"crypto/sha512"
	"encoding/base64"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/coder/websocket"

	"edged/transport/wire"
)

// signInChanges each connect an MQTT client, and then make a change after which the same CONNECT is refused or gets
// other rights.
var signInChanges = map[string]func(*testing.T) (client *sensor, change func()){
	"a user of the cluster takes a name of mqtt-users": func(t *testing.T) (*sensor, func()) {
		file := filepath.Join(t.TempDir(), "passwords")
		hash := sha512.Sum512([]byte("oldsalt"))
		entry := "bob:$6$c2FsdA==$" + base64.StdEncoding.EncodeToString(hash[:]) + "\n"
		noErrors(t, os.WriteFile(file, []byte(entry), 0o600))
		n := startRuled(t, func(c *Config, _ *Options) { c.MQTTUsers = file })
		client, err := visitor{user: "bob", password: "old"}.connect(t, n.testNode, 0)
		n.must(err)
		return client, func() { n.user("bob") }
	},
	"the first user, for a certificate with a wrong password": func(t *testing.T) (*sensor, func()) {
		s := startLockable(t)
		v := s.writer
		v.user = "bob"
		v.password = "wrong"
		client, err := v.connect(t, s.testNode, 0)
		s.must(err)
		return client, func() { s.user("ann") }
	},
	"the last user, for a WebSocket to an unknown name": func(t *testing.T) (*sensor, func()) {
		n := startRuled(t, nil)
		ws, _, err := websocket.Dial(within(t), "ws://"+n.Addrs().MQTT, &websocket.DialOptions{
			HTTPClient:   &http.Client{Transport: &http.Transport{DialContext: dialContext}},
			HTTPHeader:   http.Header{"Origin": {"http://other.example"}},
			Host:         "other.example",
			Subprotocols: []string{"mqtt"},
		})
		n.must(err)
		nc := websocket.NetConn(t.Context(), ws, websocket.MessageBinary)
		t.Cleanup(func() { _ = nc.Close() })
		client, err := visitor{user: "ann", password: "secret"}.connectBy(t, nc)
		n.must(err)
		return client, func() { n.must(n.Broker().RemoveUser(within(t), wire.RemoveUserRequest{Name: "ann"})) }
	},
}

func TestRecheck_endsAnMQTTSignInThatANewClientWouldNotGet(t *testing.T) {
	t.Parallel()
	for name, prepare := range signInChanges {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			virtual(t, func(t *testing.T) {
				client, change := prepare(t)
				change()
				awaitEnd(t, client)
			})
		})
	}
}

// uploadAround sends a record to the topic readings by HTTP, and calls change while the node waits for the body.
func (n ruled) uploadAround(header string, change func()) {
	const body = "too late"
	nc, err := dialAt(n.Addrs().HTTP)
	n.must(err)
	defer func() { _ = nc.Close() }()
	const head = "POST /topics/readings HTTP/1.1\r\nHost: localhost\r\n%sContent-Length: %d\r\n\r\n"
	n.must(errorOf(fmt.Fprintf(nc, head, header, len(body))))
	time.Sleep(100 * time.Millisecond)
	change()
	time.Sleep(100 * time.Millisecond)
	_, _ = io.WriteString(nc, body)             // The node may have closed the connection.
	_, _ = bufio.NewReader(nc).ReadString('\n') // The answer or the end follows the write.
	status, _, stored := n.get("ann:secret", "/topics/readings/records?from=earliest")
	if status != http.StatusOK || strings.Contains(stored, body) {
		n.t.Errorf("the topic has %d %s", status, stored)
	}
}

func TestRecheck_anUploadNeedsItsRightWhenItsBodyHasArrived(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		n := startRuled(t, nil)
		n.user("bob", "allow write topic readings")
		n.uploadAround("Authorization: Bearer bob:secret\r\n", func() {
			n.must(n.rule("bob", "deny write topic readings"))
		})
	})
}

func TestRecheck_theFirstUserEndsTheHTTPRequestOfAStranger(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		n := ruled{startCluster(t, 1)[0], t}
		n.must(errorOf(n.Broker().CreateTopic(within(t), wire.CreateTopicRequest{Name: "readings", Partitions: 1})))
		n.uploadAround("", func() { n.user("ann") })
		wantEvents(t, n.testNode, "they have to sign in now: 1")
	})
}
