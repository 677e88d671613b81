package wiring

import (
	"context"
	"errors"
	"fmt"
	"net"
	"sync"
	"time"

	"edged/gossip"
	"edged/internal/network/bind"
	"edged/node/address"
	"edged/node/board"
	"edged/node/config"
	"edged/node/membership/join"
	"edged/node/membership/outlast"
	"edged/node/metrics"
	"edged/node/repair/split"
	"edged/node/retention"
	"edged/node/security/pairer"
	"edged/node/security/trust"
	"edged/record"
	"edged/storage"
	"edged/transport/kafka"
	"edged/transport/peer"
)

// New opens everything that can fail: the data directory, then the listeners, then gossip. The node serves nothing
// before Run. After an error everything is closed again.
func New(cfg Config, opts Options) (_ *Node, err error) {
	n := newNode(cfg, opts)
	defer func() {
		if err != nil {
			n.closeOpened()
		}
	}()
	if err := n.loadSettings(); err != nil {
		return nil, err
	}
	if err := n.checkNotCutOff(); err != nil {
		return nil, err
	}
	if err := n.openReach(); err != nil {
		return nil, err
	}
	if err := n.openData(); err != nil {
		return nil, oneLine(err)
	}
	if opts.DataOpen != nil {
		opts.DataOpen()
	}
	n.split, err = split.Open(splitDeps{n}, n.dataDir(), n.store, n.ident.Get())
	if err != nil {
		return nil, config.BeyondRestart(err)
	}
	n.marker = n.newMarker()
	n.member.Joiner = join.New(join.Config{
		Node: joinDeps{n}, Settings: n.cfg, Identity: n.ident, Store: n.store, View: n.view,
		Status: n.opts.Status, Logger: n.log,
	})
	n.member.door = join.NewDoor(n.cfg, n.view)
	if err := pairer.Certify(n.cfg, n.dataDir()); err != nil {
		return nil, err
	}
	if err := n.openPorts(); err != nil {
		return nil, err
	}
	n.gate = n.newGate()
	if err := n.ports.trust.ReadSecret(); err != nil {
		return nil, err
	}
	if err := n.stopError(n.split.Settle(n.ctx)); err != nil {
		return nil, err
	}
	specs, err := cfg.MQTTBridges()
	if err != nil {
		return nil, err
	}
	n.bridges.Use(specs)
	if err := n.openGossip(); err != nil {
		return nil, err
	}
	n.placement = n.newPlacement()
	n.outlast = &outlast.Forecaster{View: n.view, Placement: n.placement}
	n.drift = newDriftChecker(n)
	n.calls = n.callTable()
	// The first client needs the offer. After an error Guide.Run tries again, and reports it.
	_ = n.reach.Guide().UpdateOffer()
	n.view.Connect(n.peers, n.gossip)
	n.ports.trust.Connect(n.peers, n.gossip)
	if opts.FS == nil {
		if err := n.writeAddresses(); err != nil {
			return nil, err
		}
	}
	return n, nil
}

// newNode returns a node that has opened nothing.
func newNode(cfg Config, opts Options) *Node {
	n := &Node{base: newBase(cfg, opts)}
	n.mqtt = &mqttFront{base: n.base}
	n.finder = newFinder(n)
	n.shutdown.hasFailed = make(chan struct{})
	n.shutdown.frozen = make(chan struct{})
	n.signals.changed = make(chan struct{}, 1)
	n.signals.reports.wakeup = make(chan struct{}, 1)
	n.janitor.wakeup, n.janitor.quiet = make(chan struct{}, 1), justStarted
	return n
}

// openReach finds the address with which the node starts. The settings must be loaded.
func (n *Node) openReach() (err error) {
	n.reach, err = address.Open(n.ctx, address.Config{
		Settings: n.cfg, Network: n.opts.network, Dir: n.dataDir(), Simulated: n.stateDir() == "",
		StopTimeout: shutdownTimeout, Board: &n.board, CPU: &n.cpu, Progress: n.progress, Log: n.log, Goroutines: &n.wg,
	}, n.reachDeps())
	if err != nil {
		return err
	}
	n.passConnectionsTo(n.reach.Tickler().Adopt)
	return nil
}

// reachDeps connects the reach with the parts that are opened after it.
func (n *Node) reachDeps() address.Deps {
	return address.Deps{
		Listeners:  func() []*address.Listener { return n.watched },
		NativeAddr: func() net.Addr { return n.ports.native.Addr() },
		HTTPAddr:   func() net.Addr { return n.ports.http.Addr() },
		KafkaPort:  func() uint16 { return bind.PortOf(n.ports.kafka[0].ln.Addr()) },
		Trust:      func() *trust.Trust { return n.ports.trust },
		Peers:      func() *peer.Transport { return n.peers },
		Kafka:      func() *kafka.Server { return n.ports.kafkaServer },
		MQTT:       n.mqtt.server,
		ServeHTTP:  func(ln net.Listener) error { return n.ports.httpAccept.Serve(ln) },
		DrainHTTP:  func(ctx context.Context) { n.ports.httpConns.DrainRefused(ctx) },
		Relay: func(ctx context.Context, to record.NodeID) (net.Conn, error) {
			return n.ports.forwarder.Relay(ctx, to)
		},
		Failure:     n.failure,
		Unready:     n.unready,
		MoveGossip:  func(ip string) error { return n.gossip.Move(ip) },
		AddrChanged: n.onAddrChanged,
		WakePairer:  func() { n.pairer.Wake() },
	}
}

// A store that was cut off may take minutes to open on a slow card. Status then gets a line every openingEvery, but only
// for openingTimeout: a start that hangs should be ended.
const (
	openingEvery   = 10 * time.Second
	openingTimeout = 15 * time.Minute
)

// reportOpening reports that the data is being opened, until opened is called.
func (n *Node) reportOpening() (opened func()) {
	text := "opening " + n.cfg.DataDir
	n.opts.Status(text)
	ctx, cancel := context.WithTimeout(n.ctx, openingTimeout)
	var wg sync.WaitGroup
	wg.Go(func() {
		ticker := time.NewTicker(openingEvery)
		defer ticker.Stop()
		for began := time.Now(); ; {
			select {
			case <-ticker.C:
				n.opts.Status(fmt.Sprintf("%s for %v", text, time.Since(began).Round(time.Second)))
			case <-ctx.Done():
				return
			}
		}
	})
	return func() { cancel(); wg.Wait() }
}

func (n *Node) openData() (err error) {
	defer n.reportOpening()()
	storage.GiveUpReserve(n.cfg.DataDir, n.fs(), startRoom)
	ident, err := storage.OpenIdentity(n.cfg.DataDir, n.fs(), record.KnownFeatures.With(n.opts.Features...))
	if err != nil {
		return err
	}
	n.useIdentity(ident)
	n.beginRun()
	n.openFeatures()
	n.openBoard("")
	dir := n.dataDir()
	n.board.Clock.Attach(dir.FS, dir.Path)
	n.board.Events.Attach(dir.FS, dir.Path)
	n.board.Disk.LoadFailedWrites(dir)
	n.openStamps()
	n.openAudit()
	n.openKeyIndex()
	if err := n.ident.Damage(); err != nil {
		n.eventLog().Nameless().Warn(board.EventDisk,
			"one of the two copies of the node's identity was damaged and is rewritten from the other: "+inLine(err))
	}
	reserve := int64(0)
	if u, err := n.fs().GetDiskUsage(n.cfg.DataDir); err == nil {
		reserve = retention.ReserveSize(int64(u.TotalBytes))
	}
	n.resync = n.newResync()
	n.syncs = metrics.NewSyncs()
	n.store, err = storage.Open(n.cfg.DataDir, n.storeFS(), storage.Options{
		MemTableSize: n.memory.MemTable, CacheSize: n.memory.Cache, Logger: n.log,
		Unclean: n.ident.Get().State != stateClean, Reserve: reserve,
		OnEvent: n.onStorage, OnSynced: n.resync.Synced, OnSyncTimed: n.syncs.Observe,
	})
	if err == nil {
		err = n.resync.Begin(n.store)
	}
	if err != nil {
		return err
	}
	if err := n.features.Save(record.Baseline...); err != nil {
		return err
	}
	n.store.UseDataFiles()
	n.openWear(n.store)
	n.openLosses()
	n.openRetention()
	n.openHeal()
	n.backups.Dir, n.backups.Wall = n.dataDir(), n.opts.Wall
	n.openUpgrade()
	return n.openRecovery()
}

func (n *Node) openGossip() (err error) {
	keys, err := n.cfg.ClusterSecrets()
	if err != nil {
		return err
	}
	n.gossip, err = gossip.Start(gossip.Config{
		Meta: n.gossipMeta(), ClusterName: n.cfg.Cluster, Keys: n.ports.trust.GossipKeys(keys),
		BindAddr: n.cfg.GossipAddr, AdvertiseHost: n.reach.AdvertisedPlace().IP,
		Join: n.pairer.Seeds(), Transport: n.opts.Gossip, Logger: n.log,
		SavedFile: func() ([]string, error) { return addrsForGossip(n) },
		Save:      n.saveMembers, Other: n.pairer.AnswerSearch,
	})
	var op *net.OpError
	switch {
	case errors.As(err, &op) && op.Op == "listen":
		return listenError("gossip-addr", n.cfg.GossipAddr, err)
	case err != nil:
		return fmt.Errorf("gossip: %w", err)
	}
	return nil
}

// closeOpened closes what a failed New has opened.
func (n *Node) closeOpened() {
	n.cancel()
	n.endRun(nil) // A start that is refused is no crash.
	if n.uplink != nil {
		n.uplink.Close()
	}
	n.mqtt.close()
	n.closeLocal()
	n.closeKafka()
	n.closeRouter()
	if n.gossip != nil {
		_ = n.gossip.Close() // The caller gets the error that has ended the start.
	}
	if n.peers != nil {
		_ = n.peers.Close()
	}
	for _, ln := range []net.Listener{n.ports.native, n.ports.http} {
		if ln != nil {
			_ = ln.Close()
		}
	}
	if n.store != nil {
		_ = n.store.Close()
	}
}
