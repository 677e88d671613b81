package wiring

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"syscall"
	"time"

	"edged/internal/login"
	"edged/internal/network/bind"
	"edged/internal/refusals"
	"edged/internal/rights"
	"edged/node/config"
	"edged/node/config/mqttlistener"
	"edged/node/mqtt"
	"edged/node/mqtt/roster"
	"edged/node/security/trust"
	"edged/transport"
	"edged/transport/wire"
	"edged/transport/wrongport"
)

// mqttHandshakeTimeout bounds the TLS handshake of an MQTT client. A microcontroller may compute for over 10 s.
const mqttHandshakeTimeout = 30 * time.Second

// mqttListener is a listener for MQTT clients.
type mqttListener struct {
	*trust.Listener
	ln net.Listener
}

// signIn returns how clients sign in on the listener.
func (l mqttListener) signIn() *mqtt.Listener {
	return &mqtt.Listener{
		Caller: l.Caller, Anonymous: l.Anonymous, ClientCert: l.ClientCert, Rules: l.Rules, ClientID: l.ClientID,
		TimeProperty: l.TimeProperty,
	}
}

// listenAll opens the listeners for MQTT clients, that of mqtt-addr first.
// A witness has none, so that sensors try another node.
func (f *mqttFront) listenAll() error {
	if f.cfg.IsWitness() {
		return nil
	}
	if err := f.listenDefault(); err != nil {
		return err
	}
	for _, l := range f.deps.trust.Listeners() {
		ln, err := f.listen("mqtt-listener", l.Addr)
		if err != nil {
			return err
		}
		f.listeners = append(f.listeners, mqttListener{l, ln})
	}
	return nil
}

// listenDefault opens the listener of mqtt-addr. If another program has the default port, such as mosquitto, the node
// does without.
func (f *mqttFront) listenDefault() error {
	// "" is a Config that a program has written without the field.
	if f.cfg.MQTTAddr == config.Off || f.cfg.MQTTAddr == "" {
		return nil
	}
	ln, err := f.listen("mqtt-addr", f.cfg.MQTTAddr)
	if err == nil {
		f.listeners = append(f.listeners, mqttListener{f.deps.trust.DefaultListener(), ln})
	}
	isDefault := f.cfg.MQTTAddr == config.Default().MQTTAddr && f.cfg.Source("mqtt-addr") == "default"
	isChosen := f.opts.embedded || !isDefault
	if isChosen || !errors.Is(err, syscall.EADDRINUSE) {
		return err
	}
	serves := "no MQTT"
	if len(f.cfg.MQTTListeners) > 0 {
		serves = "MQTT only at mqtt-listener"
	}
	text := fmt.Sprintf("another program has the port %s, so this node serves %s; "+
		"stop that program and restart this node, or choose another port with --mqtt-addr", f.cfg.MQTTAddr, serves)
	f.log.Warn(text)
	f.problems.add(text)
	return nil
}

// serve accepts MQTT clients until close. One transport.Server serves all listeners, so they share its bound.
// whenReady may delay the handshake of a client.
func (f *mqttFront) serve(whenReady func(handshake) handshake) {
	for _, l := range f.listeners {
		port := transport.Port{Secure: whenReady(f.secure(l)), Route: f.route(l)}
		port = f.deps.wrongPort.RefusingKafka(port, wrongport.MQTT)
		f.wg.Go(func() { _ = f.accept.ServePort(l.ln, port) })
	}
}

// route returns the listener's Route, which takes no client at a shared address that is leaving.
func (f *mqttFront) route(l mqttListener) func(first [4]byte) transport.Handler {
	route := f.srv.Handler(l.signIn())
	return func(first [4]byte) transport.Handler {
		return func(nc net.Conn) {
			if f.deps.isLeaving(nc.LocalAddr().String()) {
				f.log.Info("an MQTT client is refused", "from", nc.RemoteAddr(), "err", "the shared address is moving")
				_ = nc.Close() // The client connects again, and then reaches the next holder.
				return
			}
			route(first)(nc)
		}
	}
}

// secure returns the listener's Secure, which also records each refusal.
func (f *mqttFront) secure(l mqttListener) handshake {
	return func(ctx context.Context, first [4]byte, nc net.Conn) (net.Conn, error) {
		secured, err := l.Secure(ctx, first, nc)
		if err == nil || errors.Is(err, net.ErrClosed) { // this node has closed it, to stop or to make room
			return secured, err
		}
		cause := err.Error()
		if reason := whyTooSlow(err); reason != "" {
			cause = reason
		} else if hasLeftHandshake(err) {
			cause = "it left during the TLS handshake; it may not trust the listener's certificate"
		}
		who := rights.Who{Host: login.HostOf(nc.RemoteAddr())}
		f.deps.auth.Refused(who, "could not connect to MQTT port %d: %.400s", bind.PortOf(l.ln.Addr()), cause)
		countFailedTLS(f.deps.auth, refusals.MQTT, nc, err, adviseTLS(l.Keys(), f.deps.authorities()))
		return nil, err
	}
}

// access returns who may connect by MQTT: no client ("off"), any client on some listener ("open"), or only those
// that the users and rules admit ("users").
func (f *mqttFront) access() string {
	if len(f.listeners) == 0 {
		return config.Off
	}
	for _, l := range f.listeners {
		if f.isOpen(l) {
			return "open"
		}
	}
	return "users"
}

// isForNodesOnly reports whether a listener takes no password, and refuses all machines but those of the nodes.
func (f *mqttFront) isForNodesOnly(l mqttListener) bool {
	_, certificate := l.Demands()
	p := describePort("MQTT", l.ln, false, trust.Demand{Certificate: certificate})
	return f.srv.IsOpen(l.signIn()) && !l.AllowsAnonymous() && isForNodesOnly(p, f.deps.trust)
}

// isOpen reports whether a listener gives all rights to the machines that reach it.
func (f *mqttFront) isOpen(l mqttListener) bool {
	return f.srv.IsOpen(l.signIn()) && !f.isForNodesOnly(l)
}

// addrs returns the addresses that the listeners are bound to, that of mqtt-addr first.
func (f *mqttFront) addrs() (all []net.Addr) {
	for _, l := range f.listeners {
		all = append(all, l.ln.Addr())
	}
	return all
}

// describePorts returns what each listener demands of a client now.
func (f *mqttFront) describePorts() (all []wire.Port) {
	for _, l := range f.listeners {
		tls, certificate := l.Demands()
		p := describePort("MQTT", l.ln, !f.isOpen(l), trust.Demand{TLS: tls, Certificate: certificate})
		p.Anonymous = p.Password && l.AllowsAnonymous()
		p.Password = p.Password && l.ClientCert != mqttlistener.CertUser
		all = append(all, p)
	}
	return all
}

// ignoresPasswords reports for each listener whether it treats all clients as anonymous.
func (f *mqttFront) ignoresPasswords() (all []bool) {
	for _, l := range f.listeners {
		all = append(all, mqttlistener.AllAnonymous(l.Anonymous))
	}
	return all
}

// describeListeners returns where the listeners are bound, and what they demand now.
func (f *mqttFront) describeListeners(q roster.Query) (all []roster.Listener) {
	for i, port := range f.describePorts() {
		l := roster.Listener{
			Port: port.Number, Loopback: port.Loopback, OffersTLS: f.listeners[i].offersTLS(f.deps.trust.Keys() != nil),
			TLS: port.TLS, Certificate: port.Certificate, Password: port.Password, Anonymous: port.Anonymous,
		}
		bound, err := netip.ParseAddrPort(f.listeners[i].ln.Addr().String())
		if err == nil && q.Addresses && !bound.Addr().IsUnspecified() {
			l.Host = bound.Addr().Unmap().String()
		}
		all = append(all, l)
	}
	return all
}

// offersTLS reports whether the listener accepts TLS, with its own certificate or with the node's.
func (l mqttListener) offersTLS(nodeHasCertificate bool) bool {
	return l.TLS != mqttlistener.TLSOff && (nodeHasCertificate || l.Cert != "")
}
