package node

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"strings"
	"syscall"

	"edged/login"
	"edged/mqtt"
	"edged/node/config"
	"edged/node/trust"
	"edged/rights"
	"edged/transport"
)

// mqttListener is a listener for MQTT clients.
type mqttListener struct {
	*trust.Listener
	ln net.Listener
}

// signIn returns how clients sign in on the listener.
func (l mqttListener) signIn() *mqtt.Listener {
	return &mqtt.Listener{
		Caller: l.Caller, Anonymous: l.Anonymous, ClientCert: l.ClientCert, Rules: l.Rules, ClientID: l.ClientID,
	}
}

// listenMQTT opens the listeners for MQTT clients, that of mqtt-addr first.
// A witness has none, so that sensors try another node.
func (n *Node) listenMQTT() error {
	if n.cfg.IsWitness() {
		return nil
	}
	if err := n.listenMQTTAddr(); err != nil {
		return err
	}
	for _, l := range n.ports.trust.Listeners() {
		ln, err := n.listen("mqtt-listener", l.Addr)
		if err != nil {
			return err
		}
		n.ports.mqtt = append(n.ports.mqtt, mqttListener{l, ln})
	}
	return nil
}

// listenMQTTAddr opens the listener of mqtt-addr. If another program has the default port, such as mosquitto, the node
// does without.
func (n *Node) listenMQTTAddr() error {
	if n.cfg.MQTTAddr == config.Off || n.cfg.MQTTAddr == "" { // "" is a Config that a program has written without the field
		return nil
	}
	ln, err := n.listen("mqtt-addr", n.cfg.MQTTAddr)
	if err == nil {
		n.ports.mqtt = append(n.ports.mqtt, mqttListener{n.ports.trust.DefaultListener(), ln})
	}
	if !errors.Is(err, syscall.EADDRINUSE) || n.cfg.MQTTAddr != config.Default().MQTTAddr ||
		n.cfg.Source("mqtt-addr") != "default" {
		return err
	}
	serves := "no MQTT"
	if len(n.cfg.MQTTListeners) > 0 {
		serves = "MQTT only at mqtt-listener"
	}
	text := fmt.Sprintf("another program has the port %s, so this node serves %s; "+
		"stop that program and restart this node, or choose another port with --mqtt-addr", n.cfg.MQTTAddr, serves)
	n.log.Warn(text)
	n.problems.add(text)
	return nil
}

// serveMQTT accepts MQTT clients until closeMQTT. One transport.Server serves all listeners, so they share its bound.
func (n *Node) serveMQTT() {
	for _, l := range n.ports.mqtt {
		port := transport.Port{Secure: n.secureMQTT(l), Route: n.routeMQTT(l)}
		n.wg.Go(func() { _ = n.ports.mqttAccept.ServePort(l.ln, port) })
	}
}

// routeMQTT returns the listener's Route, which takes no client at a shared address that is leaving.
func (n *Node) routeMQTT(l mqttListener) func(first [4]byte) transport.Handler {
	route := n.ports.mqttServer.HandlerFor(l.signIn())
	return func(first [4]byte) transport.Handler {
		return func(nc net.Conn) {
			if n.shared.Leaves(nc.LocalAddr().String()) {
				_ = nc.Close() // The client connects again, and then reaches the next holder.
				return
			}
			route(first)(nc)
		}
	}
}

// secureMQTT returns the listener's Secure, which also records each refusal.
func (n *Node) secureMQTT(l mqttListener) handshake {
	return func(ctx context.Context, first [4]byte, nc net.Conn) (net.Conn, error) {
		secured, err := l.Secure(ctx, first, nc)
		if err == nil || errors.Is(err, net.ErrClosed) { // this node has closed it, to stop or to make room
			return secured, err
		}
		cause := err.Error()
		// OpenSSL refuses a certificate with an unencrypted alert, which TLS 1.3 reads as a damaged record.
		if errors.Is(err, io.EOF) || errors.Is(err, syscall.ECONNRESET) || strings.HasSuffix(cause, "bad record MAC") {
			cause = "it left during the TLS handshake; it may not trust the listener's certificate"
		}
		n.ports.auth.Refused(rights.Who{Host: login.HostOf(nc.RemoteAddr())}, "could not connect to MQTT port %d: %.400s", portOf(l.ln.Addr()), cause)
		return nil, err
	}
}

// mqttAddr returns the address of the first listener for MQTT clients as others dial it, "" without one.
func (n *Node) mqttAddr() string {
	if len(n.ports.mqtt) == 0 {
		return ""
	}
	return n.reachable(n.ports.mqtt[0].ln.Addr())
}

// mqttAddrs returns the addresses of all listeners for MQTT clients as others dial them, with commas between them.
func (n *Node) mqttAddrs() string {
	var all []string
	for _, l := range n.ports.mqtt {
		all = append(all, n.reachable(l.ln.Addr()))
	}
	return strings.Join(all, ",")
}

// mqttAccess returns who may connect by MQTT: no client ("off"), any client on some listener ("open"), or only those
// that the users and rules admit ("users").
func (n *Node) mqttAccess() string {
	if len(n.ports.mqtt) == 0 {
		return config.Off
	}
	for _, l := range n.ports.mqtt {
		if n.ports.mqttServer.IsOpen(l.signIn()) {
			return "open"
		}
	}
	return "users"
}
