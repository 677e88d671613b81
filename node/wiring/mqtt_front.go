package wiring

import (
	"cmp"
	"context"
	"crypto/x509"
	"fmt"
	"net"
	"net/http"
	"slices"
	"sync/atomic"

	"edged/internal/login"
	"edged/internal/rights"
	"edged/internal/system/openfiles"
	"edged/node/board"
	"edged/node/mqtt"
	"edged/node/router"
	"edged/node/security/trust"
	"edged/transport"
	wiremqtt "edged/transport/mqtt"
	"edged/transport/wrongport"
)

// mqttFront is where MQTT clients come in. It owns their listeners, the MQTT server, the users of mqtt-users and the
// names of the log topics. It reaches records only through the router, so it works without a store; see LiveMQTT.
//
// Goroutines: one for each listener from serve on, and those of the server and its connections. close ends them all.
//
// Invariants: the order is openListeners, start, serve and close, and close may follow any step. The listeners and the
// server do not change after start. isLog may be called at any time.
type mqttFront struct {
	*base
	deps mqttDeps

	listeners []mqttListener    // that of mqtt-addr first
	accept    *transport.Server // of all listeners; nil if there is none
	srv       *mqtt.Server
	users     atomic.Pointer[wiremqtt.Users]
	logs      atomic.Pointer[[]string] // the log topics of mqtt-map, and the default
}

// mqttDeps is what an mqttFront needs from other parts.
type mqttDeps struct {
	trust  *trust.Trust
	auth   *login.Desk
	router *router.Cluster
	// hostNames is mqtt.Host.Names.
	hostNames func() []string
	// authorities returns the certificates of edged-ca.crt, or nil.
	authorities func() []*x509.Certificate
	// isLeaving reports whether a local address is a shared address that is about to leave the machine.
	isLeaving func(local string) bool
	// wrongPort refuses a Kafka client at an MQTT port.
	wrongPort wrongport.Guard
}

// openListeners opens the listeners, and returns what their server takes from the settings, the users and the router.
func (f *mqttFront) openListeners(deps mqttDeps) (mqtt.Config, error) {
	f.deps = deps
	rules, err := f.cfg.MQTTRules()
	if err != nil {
		return mqtt.Config{}, fmt.Errorf("mqtt-map: %w", err)
	}
	users, err := f.cfg.MQTTLogins()
	if err != nil {
		return mqtt.Config{}, fmt.Errorf("mqtt-users: %w", err)
	}
	f.useLogins(users)
	f.logs.Store(new(rules.Topics()))
	if err := f.listenAll(); err != nil {
		return mqtt.Config{}, err
	}
	if len(f.listeners) > 0 {
		f.accept = transport.New(transport.Config{
			MaxConns: f.memory.MQTTConns + f.memory.Conns, AwaitClaim: true, Limited: f.limitedAt, Logger: f.log,
			HandshakeTimeout: mqttHandshakeTimeout, Files: f.files, Rank: openfiles.Device,
		})
	}
	return mqtt.Config{
		Warn:    func(text string) { f.eventLog().Warn(board.EventUpstream, text) },
		Cluster: f.deps.router, Node: f.ident.Get().Node, Boot: f.boot, Version: f.opts.Version, Map: rules,
		Desk: f.deps.auth, Origins: f.cfg.HTTPOrigins,
		Logger: f.log, Flush: f.cfg.MQTTFlushInterval(), OnDemand: f.cfg.IsWitness(),
		Packet:        f.packetLimit(),
		SessionExpiry: f.sessionExpiry(), MaxSessions: f.cfg.MQTTMaxSessions, MaxFilters: f.cfg.MQTTMaxFilters,
		Sessions: f.memory.MQTTSessions, Conns: f.memory.MQTTConns, Bytes: f.memory.MQTT, State: f.memory.MQTTState,
		Filters: f.memory.MQTTFilters(), TopicAliases: cmp.Or(f.cfg.MQTTTopicAliases(), mqtt.NoTopicAliases),
		Retained: mqtt.RetainedLimits{
			Count: int64(f.cfg.MQTTMaxRetained), Bytes: f.cfg.MQTTRetainedBytes(), Index: f.memory.MQTTTopics,
			Cache: f.memory.MQTTCache,
		},
	}, nil
}

// frontHost has the methods of mqtt.Host that a node and LiveMQTT share.
type frontHost struct{ f *mqttFront }

func (h frontHost) LargestBatch(topic string) int32 { return h.f.largestBatch(topic) }
func (h frontHost) Caller(nc net.Conn) login.Caller { return h.f.deps.trust.Caller(nc) }
func (h frontHost) Users() wiremqtt.Users           { return h.f.logins() }
func (h frontHost) Names() []string                 { return h.f.deps.hostNames() }

func (h frontHost) PlaceOf(nc net.Conn, header http.Header) rights.Place {
	return h.f.deps.trust.PlaceOf(nc, header)
}

// start starts the server, with the result of openListeners and what the caller has added about the cluster.
func (f *mqttFront) start(cfg mqtt.Config) { f.srv = mqtt.New(cfg) }

// server returns the MQTT server, which is safe for concurrent use. It is nil before start, and only close closes it.
func (f *mqttFront) server() *mqtt.Server { return f.srv }

// close ends the connections of MQTT clients, and waits until the cluster has their sessions.
func (f *mqttFront) close() {
	for _, l := range f.listeners {
		_ = l.ln.Close() // if it was never served
	}
	if f.srv != nil {
		f.srv.Close()
	}
	if f.accept != nil {
		_ = f.accept.Close()
	}
}

// logins returns the users of mqtt-users.
func (f *mqttFront) logins() wiremqtt.Users { return *f.users.Load() }

// isLog reports whether MQTT messages are stored in a topic. It is login.Desk.IsMQTTLog.
func (f *mqttFront) isLog(topic string) bool {
	logs := f.logs.Load()
	return logs != nil && slices.Contains(*logs, topic)
}

// flush waits until a topic has the QoS 0 messages that were delivered so far; see mqtt.Server.Flush.
func (f *mqttFront) flush(ctx context.Context, topic string) { f.srv.Flush(ctx, topic) }

// hasLogin reports whether mqtt-users has a name. It is login.Desk.IsFileUser.
func (f *mqttFront) hasLogin(name string) bool {
	users := f.users.Load()
	return users != nil && users.Mark(name) != 0
}

// useLogins replaces the users of mqtt-users.
func (f *mqttFront) useLogins(users wiremqtt.Users) { f.users.Store(&users) }

// limitedAt records that a connection from an address met the limit of the listeners.
func (f *mqttFront) limitedAt(host string, err error) {
	f.deps.auth.Limited(rights.Who{Host: host}, err)
}

// sessionExpiry returns mqtt.Config.SessionExpiry.
func (f *mqttFront) sessionExpiry() uint32 {
	if f.cfg.ExtendsMQTTSessions() {
		return 0
	}
	return f.cfg.MQTTSessionSeconds()
}
