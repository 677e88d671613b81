package node

import (
	"context"
	"errors"
	"fmt"
	"net"
	"time"

	"edged/anywhere"
	"edged/internal/access/pairer"
	"edged/internal/cluster/split"
	"edged/login"
	"edged/node/trust"
	"edged/partition"
	"edged/record"
	"edged/storage"
)

// LiveMQTT serves the MQTT ports of a single node whose disk takes no write at all, so that the node cannot start.
// Clients get what they get while the log cannot be written: QoS 0 messages pass between them, under the stored users
// and rules. It writes nothing, and holds no lock on the data, so the process can keep trying to start the node.
//
// Goroutines: those of the MQTT server and its listeners, until Close.
type LiveMQTT struct{ n *Node }

// errNotAlone refuses a node of a cluster. Its clients are better off at a node that reaches the others.
var errNotAlone = errors.New("the node is part of a cluster, or has never run")

// OpenLiveMQTT reads the stored users, and serves the MQTT ports. Clients that need the log are told the cause.
func OpenLiveMQTT(cfg Config, opts Options, cause error) (_ *LiveMQTT, err error) {
	n := newNode(cfg, opts)
	defer func() {
		if err != nil {
			n.closeOpened()
		}
	}()
	if err := n.loadSettings(); err != nil {
		return nil, err
	}
	if err := n.readStoredMetadata(); err != nil {
		return nil, err
	}
	n.openBoard(n.stateDir())
	n.board.Clock.Look(0)
	n.openAudit()
	n.ports.trust, err = trust.New(trust.Config{
		View: n.view, Identity: n.ident, Clock: n.board.Clock, Settings: n.live.Load, Dir: n.stateDir(),
		Data: n.dataDir(), Logger: n.log, Stop: n.ctx.Done(),
	})
	if err != nil {
		return nil, err
	}
	n.ports.auth = login.New(n.ports.trust.Policy)
	n.ports.auth.IsMQTTLog = n.mqtt.isLog
	n.ports.auth.Record = n.audit.Record
	if err := n.openLiveOnlyServer(fmt.Errorf("%w: %w", record.ErrDiskFull, cause)); err != nil {
		return nil, err
	}
	n.mqtt.serve()
	return &LiveMQTT{n}, nil
}

// readStoredMetadata gives the view the identity and the metadata that are on the disk.
func (n *Node) readStoredMetadata() (err error) {
	ident, err := storage.ViewIdentity(n.cfg.DataDir, n.fs())
	if err != nil {
		return err
	}
	n.useIdentity(ident)
	store, err := storage.Open(n.cfg.DataDir, n.fs(), storage.Options{ReadOnly: true})
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, store.Close()) }()
	state, _ := store.State(record.MetadataGroup) // Without the group, the metadata has no node.
	if err := errors.Join(state.Err, partition.Replay(store, state, n.view.Metadata)); err != nil {
		return err
	}
	stop, err := split.Stopped(n.dataDir())
	if err == nil && (stop != nil || len(n.view.Picture().NodesSorted()) != 1) {
		return errNotAlone
	}
	return err
}

// openLiveOnlyServer starts an MQTT server whose every request to the cluster fails with an outage.
func (n *Node) openLiveOnlyServer(outage error) (err error) {
	n.ports.router, err = anywhere.New(anywhere.Config{
		Self: "localhost:7400", Logger: n.log, Progress: n.progress, Reads: 1,
		Serve: func(nc net.Conn) { _ = nc.Close() },
		Topic: func(string) (string, int32, error) { return "", 0, outage },
		Dial:  func(context.Context, string) (net.Conn, error) { return nil, outage },
	})
	if err != nil {
		return err
	}
	cfg, err := n.mqtt.openListeners(mqttDeps{
		trust: n.ports.trust, auth: n.ports.auth, router: n.ports.router,
		hostNames: pairer.HostNames, isLeaving: func(string) bool { return false },
	})
	if err != nil {
		return err
	}
	cfg.Outage = func(record.TopicPartition) error { return outage }
	cfg.Enabled = n.view.Picture().Enabled
	cfg.Alive = func(record.NodeID, record.BootID) bool { return false }
	cfg.Leads = func(string) bool { return false }
	cfg.Clock = func() time.Time { return time.Time{} }
	n.mqtt.start(cfg)
	return nil
}

// Close ends all connections, and frees the ports.
func (l *LiveMQTT) Close() {
	l.n.closeOpened()
	l.n.wg.Wait()
}
