package wiring

import (
	"bufio"
	"context"
	"crypto/tls"
	"errors"
	"io"
	"log/slog"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"edged/node/config"
	"edged/transport/mqtt"

	"github.com/coder/websocket"
)

// tappedListener passes each connection that it accepts through a function.
type tappedListener struct {
	net.Listener
	tap func(net.Conn) net.Conn
}

func (l tappedListener) Accept() (net.Conn, error) {
	nc, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	return l.tap(nc), nil
}

// startTapped starts a node with one MQTT listener, and returns a function that dials the listener.
func startTapped(t *testing.T, options string, log io.Writer, tap func(net.Conn) net.Conn) func() net.Conn {
	const addr = "localhost:0"
	n := startNodeWith(t, t.TempDir(), func(c *Config, o *Options) {
		c.MQTTAddr = config.Off
		c.MQTTListeners = []string{addr + " " + options}
		o.Logger = slog.New(slog.NewTextHandler(log, nil))
		listen := o.Listen
		o.Listen = func(at string) (net.Listener, error) {
			if at != addr {
				return listen(at)
			}
			ln, err := net.Listen("tcp", "127.0.0.1:0")
			return tappedListener{ln, tap}, err
		}
	}, 1)
	await(t, "a cluster", n.serves)
	return func() net.Conn {
		nc, err := net.Dial("tcp", n.mqtt.listeners[0].ln.Addr().String())
		noErrors(t, err)
		return nc
	}
}

// connectAndPing returns when the node has finished with the CONNECT.
func connectAndPing(t *testing.T, nc net.Conn, keepAliveSeconds byte) {
	t.Helper()
	s := &sensor{nc: nc, r: bufio.NewReader(nc)}
	_, written := nc.Write([]byte{0x10, 12, 0, 4, 'M', 'Q', 'T', 'T', 4, 2, 0, keepAliveSeconds, 0, 0, 0xc0, 0})
	_, accepted := s.answer(mqtt.CONNACK)
	_, answered := s.answer(mqtt.PINGRESP)
	noErrors(t, written, accepted, answered)
}

func inWebSocket(t *testing.T, nc net.Conn) net.Conn {
	dial := func(context.Context, string, string) (net.Conn, error) { return nc, nil }
	ws, _, err := websocket.Dial(within(t), "ws://127.0.0.1", &websocket.DialOptions{
		HTTPClient: &http.Client{Transport: &http.Transport{DialContext: dial}}, Subprotocols: []string{"mqtt"},
	})
	noErrors(t, err)
	t.Cleanup(func() { _ = ws.CloseNow() })
	return websocket.NetConn(within(t), ws, websocket.MessageBinary)
}

func sendsTCPProbes(t *testing.T, nc net.Conn) bool {
	raw, err := nc.(syscall.Conn).SyscallConn()
	noErrors(t, err)
	var on int
	noErrors(t, raw.Control(func(fd uintptr) {
		on, err = syscall.GetsockoptInt(int(fd), syscall.SOL_SOCKET, syscall.SO_KEEPALIVE)
	}))
	noErrors(t, err)
	return on != 0
}

func TestMQTTProbes_goOnlyToClientsWithoutAKeepAlive(t *testing.T) {
	t.Parallel()
	own, _ := fleetKeys(t)
	accepted := make(chan net.Conn, 1)
	dial := startTapped(t, "tls=optional cert="+own.Cert+" key="+own.Key, io.Discard, func(nc net.Conn) net.Conn {
		accepted <- nc
		return nc
	})
	encrypted := visitor{tls: &tls.Config{RootCAs: plainTLS(t, own).RootCAs}}
	for way, open := range map[string]func() net.Conn{
		"plain":              func() net.Conn { return visitor{}.secure(t, dial()) },
		"TLS":                func() net.Conn { return encrypted.secure(t, dial()) },
		"WebSocket":          func() net.Conn { return inWebSocket(t, dial()) },
		"WebSocket over TLS": func() net.Conn { return inWebSocket(t, encrypted.secure(t, dial())) },
	} {
		for _, seconds := range []byte{0, 200} {
			connectAndPing(t, open(), seconds)
			if got := sendsTCPProbes(t, <-accepted); got != (seconds == 0) {
				t.Errorf("%s with a keep-alive of %d s: probes are %t", way, seconds, got)
			}
		}
	}
}

// timingOutConn ends as a connection does on which the kernel has given up.
type timingOutConn struct{ net.Conn }

func (c timingOutConn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	if errors.Is(err, io.EOF) {
		err = &net.OpError{Op: "read", Err: syscall.ETIMEDOUT}
	}
	return n, err
}

func TestMQTTProbes_theLogTellsATimeoutOfTCPFromTheKeepAlive(t *testing.T) {
	t.Parallel()
	log, err := os.Create(filepath.Join(t.TempDir(), "log"))
	noErrors(t, err)
	t.Cleanup(func() { _ = log.Close() })
	dial := startTapped(t, "", log, func(nc net.Conn) net.Conn { return timingOutConn{nc} })
	nc := dial()
	connectAndPing(t, nc, 200)
	noErrors(t, nc.Close())
	await(t, "the reason in the log", func() bool {
		text, err := os.ReadFile(log.Name())
		return err == nil && strings.Contains(string(text), "TCP has timed out")
	})
}
