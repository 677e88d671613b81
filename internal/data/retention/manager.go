// Package retention deletes the records that package keep gives up, and keeps room on the disk of a node.
//
//	retention.go      retention.ms and retention.bytes of a topic
//	measure.go        the inputs of keep.Decide
//	explain.go        previews, and how far back topics reach
//	early.go          warnings that records go before the owner's time
//	trim.go           deletion for disk space
//	disk.go           the free space that the node keeps, and giving space back
//	pace.go           runs retention early while the disk fills fast
//	growth.go         how fast each replica grows
//	shortage.go       reports of missing space between nodes
//	compact.go        the compactor; compact_plan.go decides on a pass, compact_room.go has its disk space
//	tombstones.go     when tombstones may go
//	segment_copy.go   copies a compacted segment (storage.Kept) from another node
//
// The node's janitor goroutine calls Apply, TrimOldest, Reclaim and StartSharing. The compactor has one goroutine,
// RunCompactor. One more runs while the node is short of space, and one for each copy of a segment.
package retention

import (
	"context"
	"log/slog"
	"time"

	"edged/internal/data/unread"
	"edged/internal/env"
	"edged/internal/progress"
	"edged/internal/rpc"
	"edged/metadata"
	"edged/node/board"
	"edged/node/cluster"
	"edged/record"
	"edged/storage"
)

// Interval is how often the node must call Apply, TrimOldest and Reclaim.
const Interval = 5 * time.Second

// FullInterval replaces Interval for Apply and Reclaim while the disk is full, because clients wait. What retention
// deletes is durably gone partition.FlushInterval later, and only then is its space given back.
const FullInterval = time.Second

const (
	// callTimeout bounds a call to another node.
	callTimeout = 2 * time.Second
	// retryPause is the pause before a step that came too early is repeated.
	retryPause = 50 * time.Millisecond
)

// Node is what a Manager needs of its node.
type Node interface {
	// Failure returns why the node can no longer write, nil if it can.
	Failure() error
	// ArrivedUpstream returns the offset before which a partition is forwarded; math.MaxInt64 without an upstream topic.
	ArrivedUpstream(t *metadata.Topic, number int) record.Offset
	// SentByBridges returns the offset before which all MQTT bridges are known to be done with a partition; math.MaxInt64 if
	// none reads it. A call may start a request, whose answer a later call has.
	SentByBridges(t *metadata.Topic, number int) record.Offset
	// KeepsForBridges reports whether the size limits of a topic wait for its bridges.
	KeepsForBridges(t *metadata.Topic) bool
	// Mapped reports whether MQTT stores messages in a topic.
	Mapped(topic string) bool
	// RetentionPercent returns the setting retention-percent.
	RetentionPercent() int64
	// Queued returns the offset before which the waiting messages of MQTT sessions and bridges are in their queues. It has
	// those before want copied, and then wakes the janitor. ok is false if the partition has no queues.
	Queued(t *metadata.Topic, number int, start, want record.Offset) (saved record.Offset, ok bool)
	// WakeJanitor asks for a run of the janitor now. It must not block.
	WakeJanitor()
	// Go starts a goroutine that the node waits for when it stops.
	Go(func())
}

// Config holds what a Manager works with.
type Config struct {
	Node     Node
	Peers    rpc.Peers
	View     *cluster.View
	Store    *storage.Store
	Board    *board.Board // its Clock and Events must be set
	Losses   *unread.Counter
	Logger   *slog.Logger
	Progress *progress.Monitor
	// Dir holds the arrival times of records and the age of tombstones.
	Dir env.Dir
	// Started is when the process started, and Wall is the wall clock.
	Started time.Time
	Wall    func() time.Time
	// MemTable is the size of the store's memtable. KeyMemory bounds the key map of a compaction pass. Both are bytes.
	MemTable, KeyMemory int64
}

// Manager owns the state of retention, disk room and compaction of one node. It is safe for concurrent use.
type Manager struct {
	ctx     context.Context // ends when the node stops
	node    Node
	peers   rpc.Peers
	view    *cluster.View
	store   *storage.Store
	board   *board.Board
	losses  *unread.Counter
	log     *slog.Logger
	started time.Time
	wall    func() time.Time

	progress    *progress.Monitor
	ages        *board.Ages
	failedMoves failures // of log starts
	reclaiming  reclaiming
	pace        pace
	growth      growth
	appends     growth // of the end offsets
	warnings    warnings
	shortages   shortages
	compactor   *compactor
}

// New returns a Manager with the state that the previous run has saved. Its work ends with ctx.
func New(ctx context.Context, cfg Config) *Manager {
	ends := map[record.GroupID]record.Offset{}
	for _, g := range cfg.Store.Groups() {
		ends[g.Group] = g.NextOffset
	}
	ages := board.OpenAges("", ends)
	ages.Attach(cfg.Dir.FS, cfg.Dir.Path)
	m := &Manager{
		losses: cfg.Losses, progress: cfg.Progress,
		ctx: ctx, node: cfg.Node, peers: cfg.Peers, view: cfg.View, store: cfg.Store, board: cfg.Board, log: cfg.Logger,
		started: cfg.Started, wall: cfg.Wall, ages: ages,
		growth: growth{of: map[record.GroupID][2]sizeSample{}}, appends: growth{of: map[record.GroupID][2]sizeSample{}},
		warnings: warnings{of: map[string]warning{}},
	}
	m.compactor = newCompactor(m, cfg)
	return m
}

// SaveArrivals saves the arrival times of records if that is due, or forced.
func (m *Manager) SaveArrivals(force bool) error {
	return m.ages.Save(time.Since(m.started), m.board.Clock.Time(), force)
}

// sleep waits for d. An error means that the node stops.
func (m *Manager) sleep(d time.Duration) error {
	progress.Sleep(m.ctx, d)
	return m.ctx.Err()
}
