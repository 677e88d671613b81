package wiring

import (
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"time"

	"edged/internal/login"
	"edged/node/metadata"
	"edged/node/mqtt"
	"edged/node/repair/split"
	"edged/node/router"
	"edged/node/security/pairer"
	"edged/node/security/trust"
	"edged/partition"
	"edged/record"
	"edged/storage"
	"edged/transport/wire"
	"edged/transport/wrongport"
)

// LiveMQTT serves the MQTT ports of a single node whose disk takes no write at all, so that the node cannot start.
// Clients get what they get while the log cannot be written: QoS 0 messages pass between them, under the stored users
// and rules, and subscribers get the stored retained values. It writes nothing, and holds no lock on the data once it
// is open, so the process can keep trying to start the node.
//
// It is a base and an mqttFront, with a router that reaches no partition.
//
// Goroutines: those of the router, the MQTT server and its listeners, until Close.
type LiveMQTT struct {
	base   *base
	front  *mqttFront
	router *router.Cluster
}

// errNotAlone refuses a node of a cluster. Its clients are better off at a node that reaches the others.
var errNotAlone = errors.New("the node is part of a cluster, or has never run")

// OpenLiveMQTT reads the stored users, and serves the MQTT ports. Clients that need the log are told the cause.
func OpenLiveMQTT(cfg Config, opts Options, cause error) (_ *LiveMQTT, err error) {
	b := newBase(cfg, opts)
	l := &LiveMQTT{base: b, front: &mqttFront{base: b}}
	defer func() {
		if err != nil {
			l.closeOpened()
		}
	}()
	if err := b.loadSettings(); err != nil {
		return nil, err
	}
	ident, err := storage.ViewIdentity(b.cfg.DataDir, b.fs())
	if err != nil {
		return nil, err
	}
	b.useIdentity(ident)
	store, err := storage.Open(b.cfg.DataDir, b.fs(), storage.Options{ReadOnly: true})
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, store.Close()) }()
	if err := readStoredMetadata(b, store); err != nil {
		return nil, err
	}
	b.openBoard(b.stateDir())
	b.board.Clock.Look(0)
	b.openAudit()
	if err := l.openFront(fmt.Errorf("%w: %w", record.ErrDiskFull, cause)); err != nil {
		return nil, err
	}
	if err := l.front.server().ShowStored(storedLog(b.view.Picture(), store)); err != nil {
		b.log.Warn("MQTT subscribers get no stored retained values until the node starts", "err", err)
	}
	l.front.serve(func(atOnce handshake) handshake { return atOnce })
	return l, nil
}

// readStoredMetadata gives the view the metadata that is on the disk.
func readStoredMetadata(b *base, store *storage.Store) error {
	state, _ := store.State(record.MetadataGroup) // Without the group, the metadata has no node.
	if err := errors.Join(state.Err, partition.Replay(store, state, b.view.Metadata)); err != nil {
		return err
	}
	stop, err := split.Stopped(b.dataDir())
	if err == nil && (stop != nil || len(b.view.Picture().NodesSorted()) != 1) {
		return errNotAlone
	}
	return err
}

// storedReadBytes is about how much storedLog reads at a time.
const storedReadBytes = 256 << 10

// storedLog reads the partitions of a single node's store. The node would commit all that they hold.
func storedLog(p *metadata.Picture, store *storage.Store) mqtt.StoredLog {
	return func(tp record.TopicPartition, topicID string, from record.Offset, use func(record.Batch) error) error {
		t := p.Topic(tp.Topic)
		if t == nil || (topicID != "" && topicID != t.ID.String()) || int(tp.Partition) >= len(t.Partitions) {
			return nil
		}
		group := t.Partitions[tp.Partition].Group
		base, _, end, _ := store.Bounds(group) // Without a replica, the range is empty.
		for at := max(from, base.LogStart); at < end; {
			batches, next, err := store.ReadFrom(group, at, end, storedReadBytes, nil)
			if err != nil || next <= at {
				return err
			}
			for batch, err := range record.SplitBatches(batches) {
				if err == nil {
					err = use(batch)
				}
				if err != nil {
					return err
				}
			}
			at = next
		}
		return nil
	}
}

// openFront starts an MQTT server whose every request to the cluster fails with an outage.
func (l *LiveMQTT) openFront(outage error) (err error) {
	b := l.base
	deps := mqttDeps{hostNames: pairer.HostNames, isLeaving: func(string) bool { return false }}
	deps.authorities = func() []*x509.Certificate { return nil }
	deps.trust, err = trust.New(trust.Config{
		View: b.view, Identity: b.ident, Clock: b.board.Clock, Settings: b.live.Load, Dir: b.stateDir(),
		Data: b.dataDir(), Logger: b.log, Stop: b.ctx.Done(),
	})
	if err != nil {
		return err
	}
	deps.auth = login.New(deps.trust.Policy)
	deps.wrongPort = wrongport.Guard{Desk: deps.auth, KafkaPorts: func() []wire.Port { return nil }}
	deps.auth.IsMQTTLog = l.front.isLog
	deps.auth.IsFileUser = l.front.hasLogin
	deps.auth.Record = b.audit.Record
	l.router, err = router.New(router.Config{
		Self: "localhost:7400", Logger: b.log, Progress: b.progress, Reads: 1,
		Serve: func(nc net.Conn) { _ = nc.Close() },
		Topic: func(string) (string, int32, error) { return "", 0, outage },
		Dial:  func(context.Context, string) (net.Conn, error) { return nil, outage },
	})
	if err != nil {
		return err
	}
	deps.router = l.router
	cfg, err := l.front.openListeners(deps)
	if err != nil {
		return err
	}
	cfg.Host = liveHost{frontHost{l.front}, outage}
	cfg.Clock = func() time.Time { return time.Time{} }
	l.front.start(cfg)
	return nil
}

// liveHost implements mqtt.Host for LiveMQTT, which leads nothing and reaches no partition.
type liveHost struct {
	frontHost
	outage error
}

func (liveHost) Alive(record.NodeID, record.BootID) bool { return false }
func (liveHost) Leads(string) bool                       { return false }
func (h liveHost) Outage(record.TopicPartition) error    { return h.outage }

// Close ends all connections, and frees the ports.
func (l *LiveMQTT) Close() {
	l.closeOpened()
	l.base.wg.Wait()
}

// closeOpened closes what OpenLiveMQTT has opened, also after an error.
func (l *LiveMQTT) closeOpened() {
	l.base.cancel()
	l.front.close()
	if l.router != nil {
		_ = l.router.Close() // It has no connection, and so nothing to lose.
	}
}
