package wiring

import (
	"crypto/x509"
	"fmt"
	"net"
	"net/http"
	"sync/atomic"
	"time"

	"edged/internal/login"
	"edged/internal/network/bind"
	"edged/internal/rights"
	"edged/internal/system/openfiles"
	"edged/node/address"
	"edged/node/cluster"
	"edged/node/config"
	"edged/node/devices"
	"edged/node/history/keys"
	"edged/node/membership/witnesses"
	"edged/node/metrics/sizes"
	"edged/node/mqtt/queuekeeper"
	"edged/node/proposer"
	"edged/node/repair/split"
	"edged/node/router"
	"edged/node/security/pairing"
	"edged/node/security/trust"
	"edged/node/serve"
	"edged/node/upstream/uplink"
	"edged/node/web"
	"edged/transport"
	"edged/transport/kafka"
	"edged/transport/kafka/kafkaclients"
	"edged/transport/peer"
	"edged/transport/wire"
	"edged/transport/wrongport"
)

// ports is where clients and other nodes come in, and the servers of the protocols. MQTT has mqttFront.
type ports struct {
	native       net.Listener
	http         net.Listener
	kafka        []*kafkaListener  // the default one first
	accept       *transport.Server // of the native port
	wire         *wire.Server
	kafkaServer  *kafka.Server
	kafkaClients kafkaclients.Table
	web          *web.Server
	httpAccept   *transport.Server // nil before Run
	httpConns    *web.Conns
	httpServer   *http.Server // nil before Run
	mqttQueues   atomic.Pointer[queuekeeper.Queues]
	router       *router.Cluster // reaches every partition, on any node
	lastValues   *keys.Last
	devices      *devices.Watcher
	forwarder    *serve.Elsewhere // the same for Kafka clients
	trust        *trust.Trust
	auth         *login.Desk
	local        net.Listener // nil where there is none, like localAccept
	localAccept  *transport.Server
	rechecker    rechecker
	// refusedCheckpoints records the event of serve.Node.CheckpointsRefused, at most once a minute.
	refusedCheckpoints func(error)
}

// openPorts opens the listeners, and the servers behind them. They accept nothing before Run.
func (n *Node) openPorts() (err error) {
	n.reach.OpenRoutes(n.view)
	n.ports.trust, err = trust.New(trust.Config{
		Node: brokerDeps{n}, View: n.view, Identity: n.ident, Clock: n.board.Clock, Settings: n.live.Load,
		Dial: n.dialNode, Dir: n.stateDir(), Logger: n.log, Stop: n.ctx.Done(), KeysChanged: n.reach.Guide().Wake,
		SawCertificate: func(c *x509.Certificate) { n.pairer.Saw(c) }, // the pairer is made later
		Narrow: func(own *x509.Certificate, dialed []string) ([]byte,
			error) {
			return n.pairer.Narrow(own, dialed)
		},

		Peers:       peerHandler{n},
		AddressesOf: n.reach.Guide().AddressesOf,

		Data: n.dataDir(), Changed: n.recheck, Ended: n.ports.rechecker.noteEnded,
	})
	if err != nil {
		return err
	}
	n.openAdmission()
	n.witnesses = witnesses.Rules{View: n.view, Trust: n.ports.trust, Settings: n.live.Load}
	if n.ports.native, err = n.listen("native-addr", n.cfg.NativeAddr); err != nil {
		return err
	}
	if n.ports.http, err = n.listen("http-addr", n.cfg.HTTPAddr); err != nil {
		return err
	}
	n.peers = peer.New(peer.Config{Identity: n.identity, Handler: peerHandler{n}, Admit: n.admit,
		Screen: n.witnesses.Screen, History: n.resync.History, CheckHistory: n.resync.CheckHistory,
		Dial: n.ports.trust.DialNode, Logger: n.view.WithNames(n.log), Limits: n.memory.Peers})
	n.ports.refusedCheckpoints = uplink.CheckpointRefusals(n.eventLog())
	n.serve = serve.New(serve.Config{
		Node: brokerDeps{n}, View: n.view, Store: n.store, Clock: n.board.Clock, Wall: n.opts.Wall, Settings: n.cfg,
		Version: n.opts.Version, FetchBytes: n.memory.Fetch, Logger: n.log, Stop: n.ctx.Done(), Progress: n.progress,
		Peers:  n.peers,
		Stamps: n.stamps, Times: &n.times, KeyIndex: n.keyIndex,
		Files: n.files,
	})
	n.openUsers()
	n.proposer.Connect(proposer.Config{
		View: n.view, Peers: n.peers, Features: n.features, Witnesses: n.witnesses, Users: n.users,
		IsWitness: n.cfg.IsWitness(), Settings: n.live.Load, CheckSize: n.checkMessageBytes, Stop: n.ctx.Done(),
	})
	n.ports.auth = login.New(n.admission.Policy)
	n.ports.auth.IsMQTTLog = n.mqtt.isLog
	n.ports.auth.IsFileUser = n.mqtt.hasLogin
	n.ports.auth.Renew = n.users.RenewKeys
	n.ports.auth.Ended = n.ports.rechecker.noteEnded
	n.ports.auth.Record = n.audit.Record
	if err := n.openRouter(); err != nil {
		return err
	}
	if err := n.openUplink(); err != nil {
		return err
	}
	n.openBridges()
	n.sizes = sizes.New(sizes.Config{View: n.view, Store: n.store, Serve: n.serve, Peers: peerHandler{n}, Member: n.notMember})
	n.ports.wire = wire.NewServer(n.memory.Wire(wire.Config{
		Broker: n.Broker(), Groups: n.serve.NativeGroups(), Transactions: n.serve.NativeTransactions(),
		MQTT: mqttAdmin{n}, Desk: n.ports.auth, Logger: n.log,
	}))
	n.openPairer()
	// The native port also carries the connections of clients that other nodes relay.
	n.ports.accept = n.wrongPort().NewNonMQTTServer(wrongport.Native, transport.Config{
		MaxConns: 3 * n.memory.Conns, AwaitClaim: true,
		Limited: n.limitedAt, Logger: n.log, Secure: n.auditCertificates("native", n.secureNative),
		Route: n.routeNative, Files: n.files, Rank: openfiles.Native,
	})
	n.openLocal()
	n.ports.httpConns = web.NewConns(n.memory.Conns, n.ports.auth.Limited, n.reach.RefusesAt)
	if err := n.openKafka(); err != nil {
		return err
	}
	if err := n.openWeb(); err != nil {
		return err
	}
	if err := n.openMQTT(); err != nil {
		return err
	}
	n.openMetrics()
	return nil
}

// limitedAt records that a connection from an address met the limit of a port.
func (n *Node) limitedAt(host string, err error) { n.ports.auth.Limited(rights.Who{Host: host}, err) }

// kafkaAddr returns the addresses of this node's listeners for Kafka clients as the metadata has them. A witness
// has none there, so no node names it as a broker.
func (n *Node) kafkaAddr() string {
	if n.cfg.IsWitness() {
		return ""
	}
	all := make([]cluster.KafkaListener, len(n.ports.kafka))
	for i, l := range n.ports.kafka {
		all[i] = cluster.KafkaListener{Name: l.name, Addr: n.kafkaAt(l)}
	}
	return cluster.KafkaAddr(all)
}

// kafkaAt returns the address, host:port, that the Kafka clients of a listener get.
func (n *Node) kafkaAt(l *kafkaListener) string {
	if l.advertise == "" {
		return n.reach.Reachable(l.ln.Addr())
	}
	return config.WithPort(l.advertise, bind.PortOf(l.ln.Addr()))
}

// kafkaFirstByte is how long a Kafka client may take to send its first byte: some connect before they need it.
const kafkaFirstByte = time.Minute

// maxKafkaAddrBytes bounds the addresses of all Kafka listeners together: the metadata of the cluster keeps them.
const maxKafkaAddrBytes = 264

// kafkaListener is a listener for Kafka clients.
type kafkaListener struct {
	name      string // empty for the default one
	ln        *address.Listener
	advertise string // HOST or HOST:PORT; empty: where the node is found
	accept    *transport.Server
}

// openKafka opens the listeners for Kafka clients.
func (n *Node) openKafka() error {
	ln, err := n.listenWatched("kafka-addr", n.cfg.KafkaAddr)
	if err != nil {
		return err
	}
	n.ports.kafka = append(n.ports.kafka, &kafkaListener{ln: ln, advertise: n.cfg.KafkaAdvertise})
	for _, l := range n.cfg.ExtraKafkaListeners() {
		if l.Err != nil {
			return fmt.Errorf("kafka-listener %w", l.Err)
		}
		ln, err := n.listenWatched("kafka-listener", l.Listen)
		if err != nil {
			return err
		}
		n.ports.kafka = append(n.ports.kafka, &kafkaListener{name: l.Name, ln: ln, advertise: l.Advertise})
	}
	if addr := n.kafkaAddr(); len(addr) > maxKafkaAddrBytes {
		return fmt.Errorf("the addresses for Kafka clients take %d characters together (%s), at most %d; use shorter names", len(addr), addr, maxKafkaAddrBytes)
	}
	n.ports.kafkaServer = kafka.NewServer(n.memory.Kafka(kafka.Config{
		Broker: n.serve.Kafka(), Groups: n.serve.KafkaGroups(), Transactions: n.serve.KafkaTransactions(),
		Elsewhere: n.ports.forwarder, Desk: n.ports.auth, Clients: &n.ports.kafkaClients,
		AutoCreate: n.cfg.KafkaAutoCreate > 0, Resumed: n.opts.Resumed, Logger: n.log,
	}))
	for _, l := range n.ports.kafka {
		handle := n.kafkaHandler(l.name)
		l.accept = n.wrongPort().NewNonMQTTServer(wrongport.Kafka, transport.Config{
			MaxConns: 2 * n.memory.Conns, AwaitClaim: true, Limited: n.limitedAt, FirstByteTimeout: kafkaFirstByte,
			Logger: n.log, Secure: n.afterCatchUp(n.auditCertificates("Kafka", n.secureKafka)),
			Route: func([4]byte) transport.Handler { return handle },
			Files: n.files, Rank: openfiles.Device,
		})
	}
	return nil
}

// kafkaHandler returns the handler of a Kafka listener, which decides for each connection whether it is proxied.
func (n *Node) kafkaHandler(name string) transport.Handler {
	direct := n.ports.kafkaServer.Handler(name)
	proxied := n.ports.kafkaServer.ProxyHandler(name)
	return func(nc net.Conn) {
		at := kafka.Listener{Name: name, Local: nc.LocalAddr().String(), Remote: nc.RemoteAddr().String()}
		at.Encrypted = n.ports.trust.Caller(nc).Private
		switch {
		case n.reach.RefusesAt(at.Local):
			_ = nc.Close() // The client connects again, and then reaches the next holder.
		case n.reach.Guide().Proxies(at):
			proxied(nc)
		default:
			direct(nc)
		}
	}
}

// serveKafka accepts Kafka clients until closeKafka.
func (n *Node) serveKafka() {
	for _, l := range n.ports.kafka {
		n.wg.Go(func() { _ = l.accept.Serve(l.ln) })
	}
}

// closeKafka ends the connections of Kafka clients and waits for them.
func (n *Node) closeKafka() {
	for _, l := range n.ports.kafka {
		_ = l.ln.Close() // if it was never served
		if l.accept != nil {
			_ = l.accept.Close()
		}
	}
	if n.ports.kafkaServer != nil {
		_ = n.ports.kafkaServer.Close()
	}
}

// routeNative returns the handler of a connection to the native port, which its first bytes name.
func (n *Node) routeNative(first [4]byte) transport.Handler {
	switch string(first[:]) {
	case peer.Magic:
		return n.ports.trust.AcceptPeer
	case split.InquiryMagic:
		return n.serveInquiry
	case pairing.Magic:
		return n.pairer.ServeDevice
	case pairing.RenewMagic:
		return n.pairer.ServeRenewal
	case kafka.RelayMagic:
		return n.ports.trust.ForNodes(n.ports.kafkaServer.RelayHandler())
	case wire.RelayMagic:
		return n.ports.trust.ForNodes(n.ports.wire.HandleRelayed)
	}
	return n.ports.wire.Handle
}
