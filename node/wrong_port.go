package node

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"slices"
	"strings"
	"time"

	"edged/internal/access/refusals"
	"edged/login"
	"edged/transport"
	"edged/transport/wire"
)

// What the ports of other protocols are for, in the refusal of an MQTT client.
const (
	httpPortUse   = "the page and HTTP"
	kafkaPortUse  = "Kafka"
	nativePortUse = "the native protocol of edgectl and the nodes"
)

// newNonMQTTServer returns the server of a port for another protocol. That server refuses and counts MQTT clients.
func (n *Node) newNonMQTTServer(use string, cfg transport.Config) *transport.Server {
	secure := cfg.Secure
	route := cfg.Route
	cfg.Secure = func(ctx context.Context, first [4]byte, nc net.Conn) (net.Conn, error) {
		if refusals.MayBeConnect(first) {
			return nc, nil // Route refuses the client. A refusal for missing TLS would name the wrong remedy.
		}
		return secure(ctx, first, nc)
	}
	cfg.Route = func(first [4]byte) transport.Handler {
		if refusals.MayBeConnect(first) {
			return func(nc net.Conn) { n.refuseConnect(nc, use) }
		}
		return route(first)
	}
	return transport.New(cfg)
}

// refuseConnect closes a connection, and counts a refusal if the client has sent a CONNECT.
func (n *Node) refuseConnect(nc net.Conn, use string) {
	// A client that stalls here must not keep the place of another client for long.
	const nameTimeout = 2 * time.Second
	_ = nc.SetReadDeadline(time.Now().Add(nameTimeout)) // On a closed connection the read fails too.
	if refusals.IsConnect(nc) {
		n.ports.auth.TurnedAway(n.wrongPortRefusal(nc, "MQTT", use))
	}
	_ = nc.Close()
}

// countMQTTUpgrades counts a refusal for each request for MQTT over WebSocket. The request gets the usual answer of its
// path, which opens no WebSocket.
func (n *Node) countMQTTUpgrades(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if refusals.IsMQTTUpgrade(r.Header) {
			nc := r.Context().Value(connKey{}).(net.Conn)
			n.ports.auth.TurnedAway(n.wrongPortRefusal(nc, "MQTT over WebSocket", httpPortUse))
			w.Header().Set("Connection", "close")
		}
		next.ServeHTTP(w, r)
	})
}

// wrongPortRefusal returns the refusal of an MQTT client at the port for another use. It has no text of the client.
func (n *Node) wrongPortRefusal(nc net.Conn, spoken, use string) refusals.Refusal {
	return refusals.Refusal{
		Protocol: refusals.MQTT, Kind: refusals.WrongPort, Address: login.HostOf(nc.RemoteAddr()),
		Reason: fmt.Sprintf("the client speaks %s to port %d, which is for %s", spoken, portOf(nc.LocalAddr()), use),
		Advice: wrongPortAdvice(n.mqtt.describePorts(), n.cfg.IsWitness()),
	}
}

// wrongPortAdvice names the MQTT ports of a node, or says why the node has none.
func wrongPortAdvice(ports []wire.Port, isWitness bool) string {
	if isWitness {
		return "MQTT is off on this node, which is a witness. Give the client the address of another node."
	}
	if len(ports) == 0 {
		return "MQTT is off on this node: mqtt-addr is off, or another program has the port. " +
			"Set mqtt-addr to a free port, restart the node, and give the client that port."
	}
	var choices []string
	for _, p := range ports {
		choice := fmt.Sprintf("port %d", p.Number)
		if p.TLS {
			choice += " with TLS"
		}
		if p.Loopback {
			choice += " (only from the node's own machine)"
		}
		if !slices.Contains(choices, choice) { // A port may have a listener for each address.
			choices = append(choices, choice)
		}
	}
	return "Set the client to " + strings.Join(choices, " or ") + ". Each MQTT port also takes WebSocket."
}
