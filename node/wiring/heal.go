package wiring

import (
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"edged/internal/system/reread"
	"edged/node/backup/restore"
	"edged/node/board"
	"edged/node/repair/heal"
	"edged/partition"
	"edged/record"
	"edged/storage"
)

// openHeal makes the part that repairs damage. The store and retention must be open.
func (n *Node) openHeal() {
	n.heal = heal.New(heal.Config{
		View: n.view, Store: n.store, Dir: n.dataDir(), Board: &n.board, Retention: n.retention, Losses: n.losses,
		Peers: peerHandler{n}, Progress: n.progress, Events: n.eventLog(), Log: n.log, Wall: n.opts.Wall,
		ScrubPeriod: func() time.Duration { return n.live.Load().ScrubPeriod() },
		Propose:     n.proposer.Propose, Reconcile: n.wake, LoadRestore: n.loadRestore,
	})
	n.heal.AnnounceRepair()
}

// loadRestore is heal.Config.LoadRestore.
func (b *base) loadRestore(report []string) heal.Restore {
	summary := restore.LoadSummary(b.dataDir(), report)
	if summary == nil {
		return nil // A nil pointer in the interface would count as a restore.
	}
	return summary
}

// onDamaged handles the report of the Core that a replica is out of service.
func (n *Node) onDamaged(g record.GroupID, _ record.ReplicaID, err error) {
	n.health.deferred.emit(n, g, func(name string) {
		n.warnEvent(board.EventDisk, fmt.Sprintf("the replica of %s here is damaged and out of service: %v", name, inLine(err)))
	})
	if errors.Is(err, record.ErrUnsupported) {
		n.onOutdated(g, err)
	}
	if errors.Is(err, partition.ErrLostWrites) {
		n.board.Wear.Distrust()
	}
	if g == record.MetadataGroup && reread.MayPass(err) {
		n.onUnreadMetadata(err)
	}
	n.wake()
}

// reportCorruption makes an event of damage that the store has found.
func (n *Node) reportCorruption(e storage.Event) {
	var c *storage.CorruptError
	if !errors.As(e.Err, &c) {
		if n.health.files.add(e.Text) { // each read of the file reports it
			n.warnEvent(board.EventDisk, e.Text+": "+inLine(e.Err))
		}
		return
	}
	n.health.deferred.emit(n, c.Group, func(name string) { n.warnEvent(board.EventDisk, name+": "+inLine(c)) })
}

// deferredEvents holds events about partitions whose names are not known yet: the store finds damage when it opens, and
// the names are in the metadata that is read from it later.
type deferredEvents struct {
	mu   sync.Mutex
	list []deferredEvent // at most maxDeferred
}

type deferredEvent struct {
	group record.GroupID
	since time.Time
	emit  func(name string)
}

// After deferTimeout an event goes out without the name.
const (
	maxDeferred  = 256
	deferTimeout = 10 * time.Second
)

// emit calls f with the name of the group, now or when it is known.
func (u *deferredEvents) emit(n *Node, g record.GroupID, f func(name string)) {
	u.mu.Lock()
	later := !n.view.Named(g) && len(u.list) < maxDeferred
	if later {
		u.list = append(u.list, deferredEvent{g, time.Now(), f})
	}
	u.mu.Unlock()
	if !later {
		f(n.view.GroupText(g))
	}
}

// flush calls what waits for a name that is known now, or all. more is true if something is left.
func (u *deferredEvents) flush(n *Node, all bool) (more bool) {
	u.mu.Lock()
	var due []deferredEvent
	u.list = slices.DeleteFunc(u.list, func(l deferredEvent) bool {
		now := all || n.view.Named(l.group) || time.Since(l.since) > deferTimeout
		if now {
			due = append(due, l)
		}
		return now
	})
	more = len(u.list) > 0
	u.mu.Unlock()
	for _, l := range due {
		l.emit(n.view.GroupText(l.group))
	}
	return more
}
