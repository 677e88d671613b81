package split

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"reflect"
	"slices"
	"sync"
	"sync/atomic"

	"edged/internal/system/statefile"
	"edged/node/metadata"
	"edged/record"
	"edged/storage"
)

// Node is what a Guard needs of the node that runs it.
type Node interface {
	// Self returns what the node says of itself. The Guard adds RestoredFrom.
	Self() Party
	// Picture returns the metadata that the node has applied.
	Picture() *metadata.Picture
	// KeepsOut reports whether the cluster has removed a node.
	KeepsOut(record.NodeID) bool
	// Banned returns the nodes that the cluster has removed.
	Banned() []record.NodeID
	// Heard returns the other nodes that gossip hears, of any cluster.
	Heard() []Peer
	// Call sends a message to whichever node has a native address.
	Call(ctx context.Context, addr string, m Message) (Message, error)
	// Dial connects to a native address without any credentials.
	Dial(ctx context.Context, addr string) (net.Conn, error)
	// HasCredentials reports whether the node has a cluster secret or a certificate.
	HasCredentials() bool
	// Halt makes the node refuse writes, and end.
	Halt(*Stop)
	// Excuse says that a former node runs at an IP address, so that its other secret is no problem of its own.
	Excuse(host string)
	// Event records a warning for the owner.
	Event(text string)
}

// Guard keeps a node and the other sides of its cluster from running beside each other unnoticed. It tells former
// nodes that they were left behind, stops its own node for such a verdict, and reports rivals. It is unrelated to the
// Guard of package transport/secure, which refuses revoked certificates.
//
// A Guard owns the two files of this package in one data directory. Its methods are safe for concurrent use.
type Guard struct {
	node  Node
	dir   statefile.Dir
	store *storage.Store
	id    record.NodeID

	// fileLock serialises changes of the files. It is a channel, because its holder waits for the disk: a mutex would
	// stop the simulator's clock.
	fileLock chan struct{}
	// ledger is the content of splitsFile, and is never nil. A ledger is not changed once it is stored here, so readers
	// need no lock, and a new pointer means new content. Only Open and updateLedger store it.
	ledger atomic.Pointer[ledger]
	// stop is the content of stoppedFile. It is nil while the node may run, and never becomes nil again. A Stop is not
	// changed once it is stored here. Only Open and updateStop store it.
	stop atomic.Pointer[Stop]

	// mu guards rivals and sightings, which are known only while the node runs. Its holder never waits. The holder of
	// fileLock may take mu, but not the other way round.
	mu     sync.Mutex
	rivals []rival
	// sightings has the problems that inquiries have revealed, by address.
	sightings map[string]sighting

	// wakeup has the capacity 1, so that a Wake during a round of Run causes one more round.
	wakeup chan struct{}
	// suspects carries peers to Run.
	suspects chan Peer
}

// Open reads the files of a node. An error means that the node must not start.
func Open(node Node, dir statefile.Dir, store *storage.Store, id storage.Identity) (*Guard, error) {
	g := &Guard{
		node:      node,
		dir:       dir,
		store:     store,
		id:        id.Node,
		fileLock:  make(chan struct{}, 1),
		sightings: map[string]sighting{},
		wakeup:    make(chan struct{}, 1),
		suspects:  make(chan Peer, maxContacts),
	}
	g.ledger.Store(g.loadLedger(id.Cluster))

	stop, err := Stopped(dir)
	if err != nil {
		return nil, fmt.Errorf("this node was removed or refused, and %w; move %s away to join as a new node, "+
			"and keep it: it may hold records that the cluster lacks", err, dir.Path)
	}
	obsolete := stop != nil && (stop.Node != id.Node || stop.Forked)
	if obsolete {
		return g, stoppedFile.Remove(dir)
	}
	if !faultForgetRemoval {
		g.stop.Store(stop)
	}
	return g, nil
}

// loadLedger reads the ledger of a cluster. A file that cannot be read does not keep the node from starting.
func (g *Guard) loadLedger(cluster record.ClusterID) *ledger {
	l, err := splitsFile.Load(g.dir)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		g.node.Event(err.Error() + "; the records of a former node that returns may not be counted")
	}
	if l.Cluster != cluster {
		l = ledger{}
	}
	l.Returns = slices.DeleteFunc(l.Returns, func(r returned) bool { return r.Forked })
	return &l
}

// self returns what this node says of itself.
func (g *Guard) self() Party {
	self := g.node.Self()
	self.RestoredFrom = g.ledger.Load().History.restoredFrom()
	return self
}

// updateLedger applies a change to a copy of the ledger. If the copy differs, it is saved and replaces the ledger.
// After an error the ledger is unchanged.
func (g *Guard) updateLedger(change func(*ledger)) error {
	g.fileLock <- struct{}{}
	defer func() { <-g.fileLock }()
	old := g.ledger.Load()
	next := old.clone()
	change(next)
	if reflect.DeepEqual(next, old) {
		return nil
	}
	next.Cluster = g.node.Self().Cluster
	if err := save(g.dir, splitsFile, *next); err != nil {
		return err
	}
	g.ledger.Store(next)
	g.Wake() // Run passes the change on to the members.
	return nil
}

// updateStop applies a change to a copy of the Stop, or to a new Stop, and saves the result. The first call halts the
// node, even if the disk fails. The copy is shallow, so change must replace slices and not write to them.
func (g *Guard) updateStop(change func(*Stop)) {
	g.fileLock <- struct{}{}
	defer func() { <-g.fileLock }()
	old := g.stop.Load()
	self := g.node.Self()
	next := &Stop{Node: g.id, Name: self.Name, Records: uncounted}
	if old != nil {
		*next = *old
	}
	next.TLS = self.TLS
	change(next)
	if reflect.DeepEqual(next, old) {
		return
	}
	if err := save(g.dir, stoppedFile, next); err != nil {
		const warning = "this node cannot store that it has stopped permanently, so do not start it again: "
		g.node.Event(warning + err.Error())
	}
	g.stop.Store(next)
	if old == nil {
		g.node.Halt(next)
	}
}

// Record adds splits to the history durably. Run passes the history on to the other members.
func (g *Guard) Record(splits ...Split) error {
	return g.updateLedger(func(l *ledger) { l.History = l.History.with(splits...) })
}

// LeftBehind reports whether a removal, a recovery or a restore has left a node behind.
func (g *Guard) LeftBehind(id record.NodeID) bool {
	return g.node.KeepsOut(id) || g.ledger.Load().History.left(id)
}

// WasRemoved is LeftBehind for a node that may not have applied its metadata yet. It reads the disk.
func (g *Guard) WasRemoved(id record.NodeID) bool {
	isRemoved := g.loadRemovals()
	return isRemoved(id)
}

// loadRemovals reads the stored metadata once, and returns a test for other nodes. The test is LeftBehind, extended by
// the removals that a starting node has not applied again yet. It is false for this node itself.
func (g *Guard) loadRemovals() func(record.NodeID) bool {
	stored, err := StoredMetadata(g.store)
	readable := err == nil
	return func(id record.NodeID) bool {
		if id == g.id {
			return false
		}
		return g.LeftBehind(id) || (readable && stored.Banned(id))
	}
}
