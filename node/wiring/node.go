package wiring

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"

	"edged/gossip"
	"edged/internal/network/bind"
	"edged/internal/system/atomicfile"
	"edged/node/address"
	"edged/node/admission"
	"edged/node/backup/lastbackup"
	"edged/node/board"
	"edged/node/bridge/bridges"
	"edged/node/cluster/contacts"
	"edged/node/declared"
	"edged/node/health/crashloop"
	"edged/node/health/drift"
	"edged/node/health/timeline"
	"edged/node/history/keyindex"
	"edged/node/history/truetime"
	"edged/node/membership/meet"
	"edged/node/membership/outlast"
	"edged/node/membership/placement"
	"edged/node/membership/twovoters"
	"edged/node/membership/witnesses"
	"edged/node/memory"
	"edged/node/metadata"
	"edged/node/metrics"
	"edged/node/metrics/sizes"
	"edged/node/mqtt/clientlist"
	"edged/node/mqtt/outage"
	"edged/node/proposer"
	"edged/node/repair/discard"
	"edged/node/repair/heal"
	"edged/node/repair/recovery"
	"edged/node/repair/resync"
	"edged/node/repair/split"
	"edged/node/retention"
	"edged/node/retention/unread"
	"edged/node/security/pairer"
	"edged/node/security/users"
	"edged/node/serve"
	"edged/node/upgrade"
	"edged/node/upgrade/features"
	"edged/node/upstream/uplink"
	"edged/record"
	"edged/storage"
	"edged/transport/peer"
	"edged/transport/rpc"
)

// Node is one running node.
type Node struct {
	*base
	mqtt  *mqttFront
	reach *address.Reach
	// contacts has the arrivals of the other nodes' frames.
	contacts contacts.Table
	outages  *outage.Detector
	// mqttClients is no pointer, because the servers that are opened before MQTT take its methods.
	mqttClients clientlist.Lister

	stamps   *truetime.Journal // what this node has stamped before its clock was set
	times    truetime.Table    // the corrections of all nodes
	timesDue chan struct{}     // capacity 1: the topic of the corrections may exist now

	store   *storage.Store
	gossip  *gossip.Gossip
	peers   *peer.Transport
	calls   rpc.Table
	serve   *serve.Server
	ports   ports
	metrics *metrics.Metrics
	syncs   metrics.Syncs

	retention *retention.Manager
	keyIndex  *keyindex.Index
	heal      *heal.Healer
	marker    *twovoters.Marker
	placement *placement.Controller
	outlast   *outlast.Forecaster
	recovery  *recovery.Manager
	resync    *resync.Tracker
	gate      *discard.Gate
	split     *split.Guard
	losses    *unread.Counter
	upgrade   *upgrade.Gate
	features  *features.Gate
	witnesses witnesses.Rules
	backups   lastbackup.Store
	users     *users.Registry
	site      *declared.Keeper
	sizes     *sizes.Meter
	bridges   *bridges.Manager
	uplink    *uplink.Link
	pairer    *pairer.Service
	finder    *meet.Finder
	drift     *drift.Checker

	member    membership
	admission *admission.Gate
	signals   reconcileSignals
	janitor   janitor
	proposer  proposer.Proposer
	health    health
	run       crashloop.Run

	shutdown shutdownState

	absences timeline.Absences // The timeline of the leaders is unknown where this node was cut off.
}

// Addrs has the addresses that a node listens at.
type Addrs struct {
	NodeID record.NodeID `json:"node_id"`
	Native string        `json:"native"`
	Gossip string        `json:"gossip"`
	Kafka  string        `json:"kafka"`
	HTTP   string        `json:"http"`
	MQTT   string        `json:"mqtt,omitempty"` // empty if the node serves no MQTT
	PID    int           `json:"pid"`
}

// onAddrChanged passes a new advertised address on to the metadata, the certificate and addresses.json.
func (n *Node) onAddrChanged() error {
	n.wake()
	n.pairer.Wake()
	if n.opts.FS != nil {
		return nil
	}
	return n.writeAddresses()
}

// Addrs returns the addresses that the node listens at, with the real ports.
func (n *Node) Addrs() Addrs {
	return Addrs{
		NodeID: n.ident.Get().Node, Native: n.reach.Reachable(n.ports.native.Addr()), Gossip: n.gossip.Addr(),
		Kafka: n.kafkaAt(n.ports.kafka[0]), HTTP: n.ports.http.Addr().String(), MQTT: n.mqttAddr(), PID: os.Getpid(),
	}
}

// writeAddresses writes the real ports to addresses.json, for scripts. The file is whole at any time, also after a
// power cut. That cut ends the process which the file describes, so the rename needs no sync of the directory.
func (n *Node) writeAddresses() error {
	b, err := json.Marshal(n.Addrs())
	if err != nil {
		return err
	}
	path := filepath.Join(n.cfg.DataDir, "addresses.json")
	how := atomicfile.Options{Mode: 0o644, Durability: atomicfile.Whole, Draft: path + ".new"}
	return atomicfile.Replace(path, append(b, '\n'), how)
}

// identity returns what other nodes get to know of this one.
func (n *Node) identity() peer.Identity {
	id := n.ident.Get()
	p := peer.Identity{ClusterName: n.cfg.Cluster, Node: id.Node, Instance: id.Instance, Boot: n.boot,
		BootCounter: id.BootCounter, Features: record.SetOf(n.features.Known)}
	if c := n.member.cluster.Load(); c != nil {
		p.Cluster = *c
	}
	return p
}

// admit refuses nodes that the metadata rules out: removed ones, software that does not know what the cluster uses, and
// a boot counter that was used before. That node restarts with a higher one; see package resync.
func (n *Node) admit(id peer.Identity) error {
	p := n.view.Picture()
	if n.recovery.KeepsOut(id.Node) {
		return metadata.ErrNodeBanned
	}
	if known := p.Node(id.Node); known != nil {
		if known.Instance != id.Instance {
			return metadata.ErrNodeIDTaken
		}
		if id.BootCounter < known.BootCounter || id.BootCounter == known.BootCounter && id.Boot != known.Boot {
			return metadata.ErrNodeStale
		}
	}
	if id.Features.Check(record.Baseline) != nil {
		return errTooOld
	}
	return id.Features.Check(p.Features())
}

// part is a loop of the node. It returns when ctx ends, or before if its work is done.
type part func(ctx context.Context)

// parts lists the loops in the order in which Run starts them. Each has its own goroutine, so none may rely on the
// progress of an earlier one. They end together, and stop waits for them before it closes the store.
func (n *Node) parts() []part {
	// bound adapts a part that got the node's context when it was made.
	bound := func(run func()) part { return func(context.Context) { run() } }
	parts := []part{
		func(ctx context.Context) { n.member.Run(ctx, n.gossip) },
		n.serveKafkaWhenKnown,
		n.serveMQTTAfterStart,
		n.runReconcile,
		bound(n.ports.trust.Run),
		n.runReports,
		n.placement.RunLagReports,
		bound(n.serve.Run),
		n.runJanitor,
		n.heal.Run,
		n.upgrade.Run,
		n.site.Run,
		n.runLastValues,
		n.keyIndex.Run,
		n.bridges.Run,
		n.runSummaries,
		n.publishCorrections,
		n.followCorrections,
		n.pairer.Run,
		n.finder.Run,
		n.ports.devices.Run,
		n.recovery.Run,
		n.resync.Run,
		n.resync.RunDisputes,
		n.gate.Run,
		n.split.Run,
		n.marker.Run,
		n.progress.Losses().Run,
		n.watchLosingGroups,
		n.reach.Guide().Run,
		n.reach.Tickler().Run,
		n.reach.RunVerdict,
		bound(n.retention.RunCompactor),
		n.reach.FollowAddr,
	}
	if n.opts.Ready != nil {
		parts = append(parts, n.reportReady)
	}
	if n.opts.Reopen {
		parts = append(parts, n.runReopen)
	}
	if n.opts.embedded {
		parts = append(parts, n.stopAfterLastingFailure)
	}
	return parts
}

// Run serves until ctx ends, then hands over leadership and closes. It returns nil after a graceful stop, and the cause
// if the node could not go on.
func (n *Node) Run(ctx context.Context) error {
	n.wg.Go(func() { _ = n.ports.accept.Serve(n.ports.native) })
	n.serveHTTP()
	if n.ports.local != nil { // It comes last, because a lease of the shared address uses the other ports.
		n.wg.Go(func() { _ = n.ports.localAccept.Serve(n.ports.local) })
	}
	for _, run := range n.parts() {
		n.wg.Go(func() { run(n.ctx) })
	}
	n.plainEvent(board.EventStart, fmt.Sprintf("edged %s started, start %d of node %d", n.opts.Version,
		n.ident.Get().BootCounter, n.ident.Get().Node))
	if text := board.VolatileText(n.stateDir()); text != "" {
		n.eventLog().Nameless().Warn(board.EventDisk, text)
	}
	memory.Log(n.log, n.cfg.Budget())
	n.checkClock()
	n.warnOfUnboundListeners()
	for _, fault := range n.settingsWithoutEffect() {
		n.log.Error(fault)
	}
	n.log.Info("listening", "node", n.ident.Get().Node, "native", n.ports.native.Addr().String(),
		"gossip", n.gossip.Addr(), "kafka", n.kafkaAddr(), "http", n.ports.http.Addr().String(),
		"mqtt", n.mqttAddrs(), "advertise", n.reach.AdvertisedPlace().Host, "why", n.reach.AdvertisedPlace().Why)
	select {
	case <-ctx.Done():
	case <-n.ctx.Done(): // a fault stopped the node
	}
	err := n.stop()
	n.endRun(err)
	return err
}

// wake asks for a round of reconcile. It does not block.
func (n *Node) wake() {
	select {
	case n.signals.changed <- struct{}{}:
	default:
	}
}

// info returns the record of this node for the metadata.
func (n *Node) info() metadata.NodeInfo {
	id := n.ident.Get()
	return metadata.NodeInfo{
		ID: id.Node, Instance: id.Instance, Name: n.cfg.NodeName, Host: n.reach.AdvertisedPlace().Host,
		NativeAddr: n.reach.Reachable(n.ports.native.Addr()),
		KafkaAddr:  n.kafkaAddr(), HTTPAddr: n.reach.Reachable(n.ports.http.Addr()), Version: n.opts.Version,
		BootCounter: id.BootCounter, Boot: n.boot, Zone: n.cfg.Zone, Witness: n.cfg.IsWitness(),
	}
}

func (n *Node) gossipMeta() gossip.Meta {
	id := n.identity()
	m := gossip.Meta{
		Node: id.Node, Instance: id.Instance, BootCounter: id.BootCounter, Boot: id.Boot, Cluster: id.Cluster, Name: n.cfg.NodeName,
		NativePort: bind.PortOf(n.ports.native.Addr()), KafkaPort: bind.PortOf(n.ports.kafka[0].ln.Addr()),
		HTTPPort: bind.PortOf(n.ports.http.Addr()), Expect: uint8(n.cfg.BootstrapExpect), Version: n.opts.Version,
	}
	m.State = n.member.State()
	return m
}
