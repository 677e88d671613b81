package split

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"reflect"
	"slices"
	"sync/atomic"

	"edged/internal/admin"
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
	// Halt makes the node refuse writes, and end.
	Halt(*Stop)
	Event(text string)
}

// Guard owns the files of one node. Its methods are safe for concurrent use.
type Guard struct {
	node  Node
	dir   env.Dir
	store *storage.Store
	self  record.NodeID

	// lock serialises changes of the files. It is a channel, because its holder waits for the disk: a mutex would stop the
	// simulator's clock.
	lock     chan struct{}
	ledger   atomic.Pointer[ledger]
	stop     atomic.Pointer[Stop] // nil while the node may run
	firstRun bool                 // of this identity

	wakeup   chan struct{} // capacity 1
	suspects chan string   // addresses for Run
}

// Open reads the files of a node. An error means that the node must not start.
func Open(node Node, dir env.Dir, store *storage.Store, id storage.Identity) (*Guard, error) {
	g := &Guard{node: node, dir: dir, store: store, self: id.Node,
		lock: make(chan struct{}, 1), wakeup: make(chan struct{}, 1), suspects: make(chan string, maxContacts)}
	l, err := splitsFile.Load(dir)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		node.Event(err.Error() + "; the records of a former node that returns may not be counted")
	}
	if l.Cluster != id.Cluster {
		l = ledger{}
	}
	g.ledger.Store(&l)
	g.firstRun = id.BootCounter == 1
	switch s, err := Stopped(dir); {
	case err != nil:
		return nil, fmt.Errorf("this node was removed or refused, and %w; move %s away to join as a new node", err, dir.Path)
	case s != nil && s.Node != id.Node:
		return g, stoppedFile.Remove(dir)
	case !faultForgetRemoval:
		g.stop.Store(s)
	}
	return g, nil
}

// updateLedger changes the ledger, and writes it if it differs. After an error it is unchanged.
func (g *Guard) updateLedger(change func(*ledger)) error {
	g.lock <- struct{}{}
	defer func() { <-g.lock }()
	old := g.ledger.Load()
	l := &ledger{old.Cluster, slices.Clone(old.History), slices.Clone(old.Returns)}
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
	old, s := g.stop.Load(), &Stop{Node: g.self, Records: uncounted}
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
	return func(id record.NodeID) bool { return id != g.self && (g.LeftBehind(id) || err == nil && p.Banned(id)) }
}

// Refused stops the node permanently. text says why, and what to do.
func (g *Guard) Refused(text string) {
	if g.stop.Load() == nil {
		g.updateStop(func(s *Stop) { s.Refusal, s.Contacts = text, g.contacts() })
	}
}

// Forked stops a node permanently whose disk has another history than its cluster. Settle tells the contacts.
func (g *Guard) Forked(stranded []Range, records int64, contacts []string) {
	g.updateStop(func(s *Stop) {
		s.Forked, s.Stranded, s.Records, s.Contacts = true, stranded, records, g.contacts(contacts...)
	})
}

// Rejoined ends the problem about a forked node that is connected again, with another disk.
func (g *Guard) Rejoined(id record.NodeID) error {
	if g.ledger.Load().find(id) < 0 {
		return nil
	}
	return g.updateLedger(func(l *ledger) {
		l.Returns = slices.DeleteFunc(l.Returns, func(r returned) bool { return r.Node == id && r.Forked })
	})
}

// WasRemoved is LeftBehind for a node that may not have applied its metadata yet. It reads the disk.
func (g *Guard) WasRemoved(id record.NodeID) bool { return g.removed()(id) }

// Removed stops the node permanently, because a node says that it was removed. It ignores a node that was removed itself.
func (g *Guard) Removed(by Member) {
	if g.stop.Load() != nil || g.removed()(by.Node) {
		return
	}
	g.updateStop(func(s *Stop) {
		s.Contacts = g.contacts(by.Addr)
		s.Reported = by.Node == g.self // it has followed the cluster up to its removal
	})
}

// WhyAway returns the problem about a member that has stopped permanently, or "".
func (g *Guard) WhyAway(id record.NodeID) string {
	l := g.ledger.Load()
	if i := l.find(id); i >= 0 && l.Returns[i].Forked {
		return l.Returns[i].forkedText()
	}
	return ""
}

// Problems returns a line for each returned node that needs the owner.
func (g *Guard) Problems() (lines []string) {
	for _, r := range g.ledger.Load().Returns {
		if r.Forked && !g.LeftBehind(r.Node) {
			lines = append(lines, r.forkedText())
		} else if r.isProblem() {
			lines = append(lines, r.text())
		}
	}
	return lines
}

// Dismissal is the request for [Guard.Dismiss]. Each node needs its own.
var Dismissal = admin.Define[record.NodeID, bool]("dismiss-returned", admin.Alter).Audited("cleared the message about a former node")

// Dismiss ends the problem about a returned node, and reports whether the node is known as one.
func (g *Guard) Dismiss(_ context.Context, id record.NodeID) (known bool, err error) {
	err = g.updateLedger(func(l *ledger) {
		if i := l.find(id); i >= 0 {
			known, l.Returns[i].Dismissed = true, true
		}
	})
	return known, err
}

// Receive acts on the message of another node, and returns the next message for that node.
func (g *Guard) Receive(m Message) (Message, error) {
	self := g.node.Self()
	out := Message{From: self}
	if m.From.Node == self.Node || m.From.Cluster.IsZero() || self.Cluster.IsZero() {
		return out, nil
	}
	if m.Verdict.names(self) || m.Verdict != nil && m.Verdict.Cluster == self.Cluster && g.stop.Load() != nil {
		if err := g.obey(m); err != nil {
			return out, err
		}
	}
	if s := g.stop.Load(); s != nil {
		out.Stopped, out.Forked, out.Records = true, s.Forked, s.Records
		if s.Verdict.names(m.From) {
			out.Verdict, out.History = s.Verdict, s.History
		}
		return out, nil
	}
	history := g.ledger.Load().History
	v := judge(self, m.From, history, g.LeftBehind)
	other := returned{Member: m.From.Member, Name: m.From.Name, Running: !m.Stopped, Records: m.Records}
	switch {
	case v == nil && m.Stopped && m.From.Cluster == self.Cluster && has(self.Members, m.From.Node):
		// A member has two disks. The history tells the stopped one what a recovery has cut off.
		out.Verdict, out.History = &Verdict{By: self, Cluster: self.Cluster}, history
		if other.Forked = m.Forked; m.Forked {
			return out, g.note(other)
		} else if m.Records <= 0 {
			return out, nil
		}
		other.Node ^= 1 // the other disk runs under that id, and the command that clears the message must not remove it
		return out, g.note(other)
	case v == nil && m.From.Cluster == self.Cluster && has(self.Members, m.From.Node) && m.Verdict == nil:
		out.History = history
		return out, g.Record(m.History...)
	case v == nil:
		return out, nil
	case v.isRestore() && g.firstRun && m.From.Serving && m.From.Uptime > self.Uptime:
		// The old cluster has worked since before this node's first start. So this restore is a trial, and must never stop it.
		if err := g.updateLedger(func(l *ledger) { l.History = nil }); err != nil {
			return out, err
		}
		return out, g.note(other)
	case !v.isRestore():
		v.Orphans = orphans(g.node.Picture())
	}
	out.Verdict, out.History = v, history
	if m.Stopped {
		return out, g.note(other)
	}
	return out, nil
}

// obey stops the node for a verdict about it, unless each half has removed the other.
func (g *Guard) obey(m Message) error {
	by := m.Verdict.By
	if g.stop.Load() == nil && m.Verdict.disputed(g.removed()) {
		return g.note(returned{Member: by.Member, Name: by.Name, Running: true})
	}
	g.updateStop(func(s *Stop) {
		if s.Verdict == nil {
			s.Contacts = g.contacts(append([]string{by.Addr}, s.Contacts...)...)
		}
		if s.Verdict == nil || by.Recoveries > s.Verdict.By.Recoveries {
			s.Verdict = m.Verdict
		}
		s.History = s.History.with(m.History...)
	})
	g.count() // afterwards, because it may take long
	return nil
}

func (g *Guard) count() {
	g.updateStop(func(s *Stop) {
		if err := s.count(g.store); err != nil {
			g.node.Event("the records that the cluster lacks cannot be counted: " + err.Error())
		}
	})
}

func (g *Guard) note(r returned) error {
	news := false
	err := g.updateLedger(func(l *ledger) { news = l.note(r) })
	if news && r.Forked {
		g.node.Event(r.forkedText())
	} else if news {
		g.node.Event(r.text())
	}
	return err
}
