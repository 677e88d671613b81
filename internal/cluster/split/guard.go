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

	"edged/internal/admin"
	"edged/internal/data/stranded"
	"edged/internal/env"
	"edged/metadata"
	"edged/record"
	"edged/storage"
)

// Node is what a Guard needs of the node that runs it.
type Node interface {
	Self() Party
	Picture() *metadata.Picture
	// KeepsOut reports whether the cluster has removed a node.
	KeepsOut(record.NodeID) bool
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
	Event(text string)
}

// Guard owns the files of one node. Its methods are safe for concurrent use.
type Guard struct {
	node  Node
	dir   env.Dir
	store *storage.Store
	id    record.NodeID

	// lock serialises changes of the files. It is a channel, because its holder waits for the disk: a mutex would stop the
	// simulator's clock.
	lock   chan struct{}
	ledger atomic.Pointer[ledger]
	stop   atomic.Pointer[Stop] // nil while the node may run

	// mu guards what is known only while the node runs. Its holder never waits.
	mu        sync.Mutex
	rivals    []rival
	sightings map[string]sighting // by address

	wakeup   chan struct{} // capacity 1
	suspects chan string   // addresses for Run
}

// Open reads the files of a node. An error means that the node must not start.
func Open(node Node, dir env.Dir, store *storage.Store, id storage.Identity) (*Guard, error) {
	g := &Guard{node: node, dir: dir, store: store, id: id.Node, sightings: map[string]sighting{},
		lock: make(chan struct{}, 1), wakeup: make(chan struct{}, 1), suspects: make(chan string, maxContacts)}
	l, err := splitsFile.Load(dir)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		node.Event(err.Error() + "; the records of a former node that returns may not be counted")
	}
	if l.Cluster != id.Cluster {
		l = ledger{}
	}
	l.Returns = slices.DeleteFunc(l.Returns, func(r returned) bool { return r.Forked })
	g.ledger.Store(&l)
	switch s, err := Stopped(dir); {
	case err != nil:
		return nil, fmt.Errorf("this node was removed or refused, and %w; move %s away to join as a new node, "+
			"and keep it: it may hold records that the cluster lacks", err, dir.Path)
	case s != nil && (s.Node != id.Node || s.Forked):
		return g, stoppedFile.Remove(dir)
	case !faultForgetRemoval:
		g.stop.Store(s)
	}
	return g, nil
}

// self returns what this node says of itself.
func (g *Guard) self() Party {
	self := g.node.Self()
	self.RestoredFrom = g.ledger.Load().History.restoredFrom()
	return self
}

// updateLedger changes the ledger, and writes it if it differs. After an error it is unchanged.
func (g *Guard) updateLedger(change func(*ledger)) error {
	g.lock <- struct{}{}
	defer func() { <-g.lock }()
	old := g.ledger.Load()
	l := &ledger{old.Cluster, slices.Clone(old.History), slices.Clone(old.Returns), slices.Clone(old.Surrenders)}
	if change(l); reflect.DeepEqual(l, old) {
		return nil
	}
	l.Cluster = g.node.Self().Cluster
	if err := save(g.dir, splitsFile, *l); err != nil {
		return err
	}
	g.ledger.Store(l)
	g.Wake()
	return nil
}

// updateStop stops the node, also if the disk fails.
func (g *Guard) updateStop(change func(*Stop)) {
	g.lock <- struct{}{}
	defer func() { <-g.lock }()
	old, s := g.stop.Load(), &Stop{Node: g.id, Name: g.node.Self().Name, Records: uncounted}
	if old != nil {
		*s = *old
	}
	if change(s); reflect.DeepEqual(s, old) {
		return
	}
	if err := save(g.dir, stoppedFile, s); err != nil {
		g.node.Event("this node cannot store that it has stopped permanently, so do not start it again: " + err.Error())
	}
	g.stop.Store(s)
	if old == nil {
		g.node.Halt(s)
	}
}

// Record adds to the history durably. Run passes it on to the other members.
func (g *Guard) Record(splits ...Split) error {
	return g.updateLedger(func(l *ledger) { l.History = l.History.with(splits...) })
}

// LeftBehind reports whether a removal, a recovery or a restore has left a node behind.
func (g *Guard) LeftBehind(id record.NodeID) bool {
	return g.node.KeepsOut(id) || g.ledger.Load().History.left(id)
}

// removed returns LeftBehind, extended by the removals that a starting node has not applied again yet.
func (g *Guard) removed() func(record.NodeID) bool {
	p, err := StoredMetadata(g.store)
	return func(id record.NodeID) bool { return id != g.id && (g.LeftBehind(id) || err == nil && p.Banned(id)) }
}

// Refused stops the node permanently. text says why, and what to do.
func (g *Guard) Refused(text string) {
	if g.stop.Load() == nil {
		g.updateStop(func(s *Stop) { s.Refusal, s.Contacts = text, g.contacts() })
	}
}

// WasRemoved is LeftBehind for a node that may not have applied its metadata yet. It reads the disk.
func (g *Guard) WasRemoved(id record.NodeID) bool { return g.removed()(id) }

// Removed stops the node permanently, because a node says that it was removed. It ignores a node that was removed itself.
func (g *Guard) Removed(by Member) {
	if g.stop.Load() != nil || g.removed()(by.Node) {
		return
	}
	sets, err := stranded.Count(g.dir)
	hasSets := sets.Records > 0 || err != nil
	followedToTheEnd := by.Node == g.id
	g.updateStop(func(s *Stop) {
		s.Contacts = g.contacts(by.Addr)
		s.Reported = followedToTheEnd && !hasSets
	})
}

// Problems returns a line for each rival and each former node that needs the owner.
func (g *Guard) Problems() (lines []string) {
	self := g.self()
	l := g.ledger.Load()
	rivals := g.currentRivals()
	for _, r := range rivals {
		if !l.isDismissed(r) {
			lines = append(lines, r.problem(self))
		}
	}
	for _, r := range l.Returns {
		runsAgain := slices.ContainsFunc(rivals, func(o rival) bool { return o.Node == r.Node || has(o.Members, r.Node) })
		if r.isProblem() && !(r.Running && runsAgain) {
			lines = append(lines, r.text(self))
		}
	}
	return append(lines, g.sightingProblems()...)
}

// Dismissal is the request for [Guard.Dismiss]. Each node needs its own.
var Dismissal = admin.Define[record.NodeID, bool]("dismiss-returned", admin.Alter).Audited("cleared the message about a former node")

// Dismiss ends the problem about a returned node or its rival side, and reports whether the node is known as one.
func (g *Guard) Dismiss(_ context.Context, id record.NodeID) (known bool, err error) {
	err = g.updateLedger(func(l *ledger) {
		for _, r := range g.currentRivals() {
			if r.Node == id || has(r.Members, id) {
				l.note(returned{Member: Member{Node: id}, Running: true, Records: recordsIn(r.theirs)})
			}
		}
		if i := l.find(id); i >= 0 {
			known, l.Returns[i].Dismissed = true, true
		}
	})
	return known, err
}

func (g *Guard) count() {
	g.updateStop(func(s *Stop) {
		sets, err := stranded.Count(g.dir)
		s.SetAside = sets.Records
		if err := errors.Join(err, s.count(g.store)); err != nil {
			g.node.Event("the records that the cluster lacks cannot be counted: " + err.Error())
		}
	})
}

func (g *Guard) note(r returned) error {
	news := false
	err := g.updateLedger(func(l *ledger) { news = l.note(r) })
	if news {
		g.node.Event(r.text(g.self()))
	}
	return err
}
