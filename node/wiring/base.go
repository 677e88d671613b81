package wiring

import (
	"context"
	"log/slog"
	"math/rand/v2"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"edged/internal/audit"
	"edged/internal/progress"
	"edged/internal/system/cpu"
	"edged/internal/system/openfiles"
	"edged/internal/system/statefile"
	"edged/node/address"
	"edged/node/board"
	"edged/node/cluster"
	"edged/node/config"
	"edged/node/memory"
	"edged/node/security/pairer"
	"edged/partition"
	"edged/record"
	"edged/storage"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// base is what every part of a node needs. It owns the settings, the log, the identity, the view of the cluster and the
// board, and with them what any part may report to: events, problems, stalls and the audit trail. It knows no other
// part, and holds no store.
//
// Goroutines: none of its own. The parts start theirs through wg, and end them when ctx ends.
//
// Invariants: only the methods of base assign its fields, and only before the first client is served. The order is
// loadSettings, useIdentity, openBoard and openAudit. From then on any goroutine may read the fields.
type base struct {
	cfg     config.Config                 // as it was at the start
	live    atomic.Pointer[config.Config] // with what reloads have changed
	opts    Options
	log     *slog.Logger
	memory  memory.Bounds
	started time.Time
	boot    record.BootID

	ident *storage.IdentityFile
	view  *cluster.View
	board board.Board
	cpu   cpu.Watch
	// lastStoreMetrics is nil until the store is about to close. A closed store no longer says what it has written.
	lastStoreMetrics atomic.Pointer[storage.Metrics]

	// disk is the file system of the data directory. It repeats failed reads until endReadWaits; see failed_reads.go.
	disk         vfs.FS
	endReadWaits context.CancelFunc

	// files bounds the connections of all ports together by the limit of open files.
	files *openfiles.Budget

	progress *progress.Monitor
	problems problems
	audit    *audit.Trail
	watched  []*address.Listener // all that listen has opened, for the watchdog
	// adopt, if set, replaces each accepted connection; see staleconn.Tracker.Adopt.
	adopt func(net.Conn) net.Conn

	ctx    context.Context // ends when the node stops
	cancel context.CancelFunc
	wg     sync.WaitGroup
}

// usualPorts counts the transport.Servers of the native port, HTTP, Kafka and MQTT. All MQTT listeners share one.
const usualPorts = 4

// newBase returns a base that has opened nothing.
func newBase(cfg Config, opts Options) *base {
	b := &base{cfg: cfg, opts: opts, boot: record.NewBootID(), started: time.Now()}
	b.defaults()
	b.files = openfiles.New(usualPorts + len(cfg.ExtraKafkaListeners()))
	b.progress = progress.New(b.stallEvent)
	b.ctx, b.cancel = context.WithCancel(context.Background())
	b.openDisk()
	return b
}

// cpuHint returns the end for a message of this node about a slow disk or link; see cpu.Hint.
func (b *base) cpuHint() string { return cpu.Hint("the node", b.cpu.Wait()) }

// passConnectionsTo sets base.adopt. It comes before any port is open.
func (b *base) passConnectionsTo(adopt func(net.Conn) net.Conn) { b.adopt = adopt }

func (b *base) defaults() {
	b.log = b.opts.Logger
	if b.log == nil {
		b.log = slog.New(slog.DiscardHandler)
	}
	b.memory = memory.BoundsOf(b.cfg.Budget())
	if b.opts.MemTable != 0 {
		b.memory.MemTable = b.opts.MemTable
	}
	if b.opts.Limits != (partition.Limits{}) {
		b.memory.Core = b.opts.Limits
	}
	if b.opts.Status == nil {
		b.opts.Status = func(string) {}
	}
	if b.opts.Dial == nil {
		b.opts.Dial = func(ctx context.Context, addr string) (net.Conn, error) {
			return new(net.Dialer).DialContext(ctx, "tcp", addr)
		}
	}
	if b.opts.ClockSynced == nil && b.opts.Wall == nil {
		b.opts.boot.id, b.opts.boot.uptime = board.KernelBoot()
	}
	if b.opts.ClockSynced == nil {
		b.opts.ClockSynced = board.KernelClock
		if b.opts.Wall != nil {
			b.opts.ClockSynced = func() (bool, string) { return true, "" }
		}
	}
	if b.opts.Wall == nil {
		b.opts.Wall = time.Now
	}
	if b.opts.network.Addrs == nil {
		b.opts.network = config.SystemNetwork()
	}
	if b.opts.Rand == nil {
		b.opts.Rand = rand.New(rand.NewPCG(rand.Uint64(), rand.Uint64()))
	}
}

func (b *base) fs() vfs.FS { return b.disk }

// dataDir holds the node's state files.
func (b *base) dataDir() statefile.Dir { return statefile.Dir{FS: b.fs(), Path: b.cfg.DataDir} }

// stateDir returns the data directory for what needs the real machine, such as its devices and certificates. It is "" in a
// simulator.
func (b *base) stateDir() string {
	if b.opts.FS != nil {
		return ""
	}
	return b.cfg.DataDir
}

// loadSettings adds what pairing has stored to the settings, and puts them in force.
func (b *base) loadSettings() (err error) {
	b.cfg, err = pairer.Apply(b.cfg, b.dataDir(), b.log)
	if err != nil {
		return err
	}
	b.useSettings(b.cfg)
	return nil
}

// useSettings puts settings in force. It may be called while the node runs.
func (b *base) useSettings(cfg Config) { b.live.Store(&cfg) }

// useIdentity sets the identity, and makes an empty view for that node.
func (b *base) useIdentity(ident *storage.IdentityFile) {
	b.ident = ident
	b.view = cluster.NewView(ident.Get().Node, b.boot, b.ctx.Done(), record.KnownFeatures.With(b.opts.Features...))
}

// openBoard makes the clock and an empty event log. The clock reads its state from clockDir, unless that is "".
func (b *base) openBoard(clockDir string) {
	b.board.Clock = board.NewClock(b.opts.Wall, b.opts.ClockSynced, b.cfg.ClockAlwaysTrusted(), b.opts.Built, clockDir)
	b.board.Events = board.OpenEventLog("", b.opts.Wall)
	b.board.Events.NameNode(b.cfg.NodeName)
}

// openAudit makes the audit trail, which writes to the event log.
func (b *base) openAudit() { b.audit = audit.New(b.auditEvent) }

// openWear begins to count what a store writes to the card.
func (b *base) openWear(store *storage.Store) {
	b.board.Wear = board.OpenWear("/", b.stateDir(), b.cfg.CardBytes(), func() (int64, int64) {
		m := store.Metrics()
		if last := b.lastStoreMetrics.Load(); last != nil {
			m = *last
		}
		return m.WALBytesWritten + m.DataBytesWritten + m.FlushBytesWritten + m.CompactBytesWritten, m.PayloadBytes
	})
	b.board.Wear.CountFlushes(func() int64 { return store.Metrics().Syncs })
	dir := b.dataDir()
	b.board.Wear.Attach(dir.FS, dir.Path)
}
