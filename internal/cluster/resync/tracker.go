package resync

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"edged/internal/base/parts"
	"edged/internal/cluster/lineage"
	"edged/internal/env"
	"edged/internal/progress"
	"edged/internal/rpc"
	"edged/node/cluster"
	"edged/partition"
	"edged/record"
	"edged/storage"
	"edged/transport/peer"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// Calls between nodes. Older software refuses them.
const (
	callShow     = rpc.Call[rpc.Raw, rpc.Raw](rpc.ShowHistory)  // an encoded lineage.Table of the sender alone -> nothing
	callReport   = rpc.Call[rpc.Raw, rpc.Raw](rpc.ResyncReport) // the position in the report, u32 -> a part of it; see report.go
	callTakeover = rpc.Call[rpc.Raw, rpc.Raw](rpc.Takeover)     // Takeover as JSON -> nothing
)

// showEvery is the least pause between two updates of the peers, for each four nodes. An idle node sends none.
const showEvery = 500 * time.Millisecond

// ErrRestart ends a node that has to restart before it can resync.
var ErrRestart = errors.New("this node's disk lacks writes that other nodes have seen; the node restarts to catch up")

// Node is what a Tracker needs of the node that runs it.
type Node interface {
	rpc.Peers
	rpc.Dialer
	// Heard returns the native addresses of the live nodes that gossip knows.
	Heard() map[record.NodeID]string
	// Removed reports whether the cluster has removed a node.
	Removed(record.NodeID) bool
	// Recover begins a recovery durably.
	Recover(Takeover) error
	// Restart ends the node with ErrRestart.
	Restart()
	Event(text string)
}

// Config is what a Tracker works with.
type Config struct {
	Node     Node
	Dir      env.Dir
	Identity *storage.IdentityFile
	Boot     record.BootID
	View     *cluster.View
	Progress *progress.Monitor
	Features []record.Feature // known beside those of this release
}

// Tracker owns the history of a node's disk, and what the node has seen of the others. It is safe for concurrent use.
type Tracker struct {
	Config
	store   *storage.Store
	starts  uint64        // the boot counter of this run
	synced  atomic.Uint64 // the store's durable sequence number
	wrote   chan struct{} // capacity 1: synced has risen
	changed chan struct{} // capacity 1: a peer has connected or shown its progress
	saving  storage.Turn  // serialises the writes of stateFile; taken before mu
	reports parts.Cache[record.NodeID, []byte]

	mu struct {
		sync.Mutex
		state
		unsaved, unshown, advanced bool  // work for Run
		serving                    bool  // the Raft groups are open, or about to be
		waiting                    error // why the resync has not finished
	}
}

// New returns a Tracker. Open the store with its FS, and then call Begin.
func New(c Config) *Tracker {
	return &Tracker{Config: c, starts: c.Identity.Get().BootCounter, saving: storage.NewTurn(),
		wrote: make(chan struct{}, 1), changed: make(chan struct{}, 1)}
}

// FS returns a file system through which the store reports its sequence number.
func (t *Tracker) FS(fs vfs.FS) vfs.FS { return observedFS{fs, t} }

type observedFS struct {
	vfs.FS
	t *Tracker
}

func (o observedFS) Unwrap() vfs.FS { return o.FS }

func (o observedFS) Synced(sequence uint64) {
	for old := o.t.synced.Load(); old < sequence; old = o.t.synced.Load() {
		if o.t.synced.CompareAndSwap(old, sequence) {
			signal(o.t.wrote)
		}
	}
}

func signal(c chan struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}

// Begin records this run durably. It must come before the first commit, and before any connection.
func (t *Tracker) Begin(store *storage.Store) error {
	s, err := load(t.Dir, t.View.Self())
	if err != nil {
		t.Node.Event(err.Error() + "; it is written again")
	}
	s.begin(uint32(t.Boot)|1, t.synced.Load(), endsOf(store))
	t.store, t.mu.state = store, s
	return t.save()
}

func endsOf(store *storage.Store) logEnds {
	ends := logEnds{}
	for _, s := range store.Groups() {
		ends[s.Group] = endOf(s)
	}
	return ends
}

func endOf(s storage.GroupState) logEnd {
	end := logEnd{lineage.Position{Term: s.Base.Term, Index: s.LastIndex}, s.Replica, s.NextOffset}
	if n := len(s.TermRuns); n > 0 {
		end.Term = s.TermRuns[n-1].Term
	}
	return end
}

func (t *Tracker) save() error {
	t.saving.Lock()
	defer t.saving.Unlock()
	t.mu.Lock()
	b, err := json.Marshal(t.mu.state)
	t.mu.unsaved = false
	t.mu.Unlock()
	if err == nil {
		err = t.Dir.Replace(stateFile, seal(b))
	}
	if err != nil {
		t.mu.Lock()
		defer t.mu.Unlock()
		t.mu.unsaved = true
		return fmt.Errorf("the history of this node cannot be saved in %s: %w", t.Dir.Path, err)
	}
	return nil
}

// table returns what this node knows now.
func (t *Tracker) table() lineage.Table {
	t.mu.Lock()
	defer t.mu.Unlock()
	table := lineage.Table{From: t.mu.Node, Nodes: maps.Clone(t.mu.Seen)}
	for _, n := range t.View.Picture().NodesSorted() {
		l := table.Nodes[n.ID]
		l.Starts = max(l.Starts, n.BootCounter)
		table.Nodes[n.ID] = l
	}
	own := t.mu.Own
	own.Runs, own.Starts = slices.Clone(own.Runs), t.starts
	own.Runs[len(own.Runs)-1].End = t.synced.Load()
	table.Nodes[table.From] = own
	return table
}

// History implements lineage.Checker.
func (t *Tracker) History() []byte { return t.table().Encode(lineage.ShownRuns) }

// CheckHistory implements lineage.Checker. If this disk lacks writes, it stores that before it returns.
func (t *Tracker) CheckHistory(b []byte) error {
	other, err := lineage.Decode(b)
	if err != nil || other.From == t.View.Self() || faultTrustOldDisk {
		return err
	}
	self := t.View.Self()
	// A start that this disk does not know is evidence too, and the only one for runs of older software. A member's peers
	// learn of its current start only once it has opened its Raft groups.
	known := t.starts
	if !t.Identity.Get().Cluster.IsZero() && t.View.Host() == nil {
		known--
	}
	switch old := t.table().Disputed(other); {
	case old == self || other.Nodes[self].Starts > known:
		if !t.Node.Removed(other.From) {
			t.Convict(other.From, other.Nodes[self])
		}
		return fmt.Errorf("%w: the disk of %s lacks writes that the other has seen", lineage.ErrDisputed, t.View.NodeText(self))
	case old == other.From:
		return fmt.Errorf("%w: the disk of %s lacks writes that the other has seen", lineage.ErrDisputed, t.View.NodeText(old))
	case old != record.NoNode:
		return fmt.Errorf("%w: one of the two has worked with an old image of %s. Each keeps its records. If this lasts, "+
			"stop all nodes but those whose history you want to keep, and run `edgectl node recover` there", lineage.ErrDisputed, t.View.NodeText(old))
	}
	return nil
}

// Convict stores that a peer knows a later state of this node than its disk has. seen is what the peer has shown of it.
// The node restarts if its Raft groups are open, or if it needs a higher boot counter.
func (t *Tracker) Convict(peer record.NodeID, seen lineage.Lineage) {
	if faultTrustOldDisk {
		t.Node.Restart()
		return
	}
	t.mu.Lock()
	first := t.mu.Old == nil
	changed, serving := t.mu.convict(peer, seen), t.mu.serving
	t.mu.Unlock()
	if serving || seen.Starts >= t.starts {
		defer t.Node.Restart()
	}
	if first {
		t.Node.Event("this node's disk lacks writes that other nodes have seen. It is an old image; if you have restored none, " +
			partition.ErrLostWrites.Error() + ", so replace it")
	}
	var err error
	if changed {
		err = t.save()
	}
	if err == nil && seen.Starts > t.Identity.Get().BootCounter { // afterwards, because older software knows only this evidence
		err = t.Identity.Update(func(id *storage.Identity) { id.BootCounter = max(id.BootCounter, seen.Starts) })
	}
	if err != nil {
		t.Node.Event(err.Error())
	}
}

// Floor implements lineage.Floors.
func (t *Tracker) Floor(g record.GroupID, r record.ReplicaID) lineage.Position {
	t.mu.Lock()
	defer t.mu.Unlock()
	if floor := t.mu.Floors[g]; floor.Replica == r {
		return floor.Position
	}
	return lineage.Position{}
}

// Connected makes Run show this node's history to its peers. It does not block.
func (t *Tracker) Connected() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.mu.unshown = true
	signal(t.changed)
}

// Calls answers the Trackers of other nodes.
func (t *Tracker) Calls() []rpc.Handler {
	return []rpc.Handler{
		callShow.HandleFrom(t.handleShow),
		callReport.HandleFrom(func(_ context.Context, from peer.Identity, body rpc.Raw) (rpc.Raw, error) {
			return t.reportPart(from.Node, body)
		}),
		callBatchSum.Report(t.sumOf),
		callTakeover.Handle(t.handleTakeover),
	}
}

func (t *Tracker) handleTakeover(_ context.Context, body rpc.Raw) (rpc.Raw, error) {
	var takeover Takeover
	if err := json.Unmarshal(body, &takeover); err != nil {
		return nil, fmt.Errorf("%w: %w", record.ErrInvalidRequest, err)
	}
	return nil, t.Node.Recover(takeover)
}

func (t *Tracker) handleShow(_ context.Context, from peer.Identity, body rpc.Raw) (rpc.Raw, error) {
	shown, err := lineage.Decode(body)
	if err != nil {
		return nil, err
	}
	p := t.View.Picture()
	t.mu.Lock()
	defer t.mu.Unlock()
	newRun := t.mu.see(from.Node, shown.Nodes[from.Node], func(id record.NodeID) bool { return !p.Banned(id) })
	t.mu.unsaved, t.mu.advanced = t.mu.unsaved || newRun, true
	signal(t.changed)
	return nil, nil
}

// Run shows this node's progress to its peers and stores theirs, until ctx ends.
func (t *Tracker) Run(ctx context.Context) {
	var calls sync.WaitGroup
	defer calls.Wait()
	var wrote <-chan struct{} // nil during a pause, and without peers
	var pause <-chan time.Time
	for ctx.Err() == nil {
		show := false
		select {
		case <-wrote:
			show = true
		case <-pause:
			wrote = t.wrote
		case <-t.changed:
		case <-ctx.Done():
		}
		t.mu.Lock()
		unsaved, advanced := t.mu.unsaved, t.mu.advanced
		show, t.mu.unshown, t.mu.advanced = show || t.mu.unshown, false, false
		t.mu.Unlock()
		if show {
			wrote, pause = nil, t.show(ctx, &calls)
		}
		// After an error the evidence stays in memory, and the next update tries again. The store reports a bad disk.
		if unsaved {
			_ = t.save()
		} else if advanced {
			_ = writeProgress(t.Dir, t.table().Encode(1))
		}
	}
}

// show sends this node's own history to its peers. It returns the end of the next pause, or nil without peers.
func (t *Tracker) show(ctx context.Context, calls *sync.WaitGroup) <-chan time.Time {
	own, up := t.table(), t.View.Up()
	if delete(up, own.From); len(up) == 0 {
		return nil
	}
	own.Nodes = map[record.NodeID]lineage.Lineage{own.From: own.Nodes[own.From]}
	request := own.Encode(lineage.ShownRuns)
	for id := range up {
		calls.Go(func() { _, _ = callShow.Send(ctx, t.Node, id, request) }) // a new connection repeats it
	}
	return time.After(showEvery * time.Duration(1+len(up)/4))
}
