package node

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"edged/internal/progress"
	"edged/metadata"
	"edged/node/board"
	"edged/node/cluster"
	"edged/partition"
	"edged/record"
	"edged/storage"
)

// A node gives up the damaged replicas that patcher.go cannot repair, and gets new ones from the other nodes. It asks
// the metadata for a target without the replica, the leader takes the replica out of the Raft configuration, a
// tombstone removes it here, and the plan gives the partition a new replica with another id. So no replica votes that
// may have forgotten something.
//
// replacePause is the pause between two attempts for one partition. It doubles up to replacePauseMax, because a card
// that damages one copy may damage the next. replaceTimeout is how long a step may take before the next damaged replica
// is started: there may be no node for the new one.
const (
	replacePause    = time.Minute
	replacePauseMax = time.Hour
	replaceTimeout  = time.Minute
)

// repairer replaces the damaged replicas of this node, one at a time.
type repairer struct {
	current *replacement
	tried   map[record.GroupID]replaceAttempts // at most one for each replica that was damaged since the start
}

// replacement is the replica that is being replaced.
type replacement struct {
	group    record.GroupID
	old      record.ReplicaID
	name     string
	want     int // number of replicas that the partition had
	deadline time.Time
	applied  uint64 // entries that the new replica had at the last round
}

type replaceAttempts struct {
	count int
	last  time.Time
}

// wait returns how long to wait before the next try.
func (t replaceAttempts) wait() time.Duration {
	if t.count == 0 {
		return 0
	}
	return min(replacePause<<min(t.count-1, 10), replacePauseMax) - time.Since(t.last)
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

// damage returns the damage of the local replica of a group, nil without any. served is true if the replica still
// votes, because only reads have met the damage.
func (n *Node) damage(g record.GroupID) (err error, served bool) {
	part := n.view.Host().Lookup(g)
	if part == nil {
		return nil, false
	}
	if v := part.View(); v.Role == partition.RoleDamaged {
		return v.Err, false
	}
	return n.store.Damage(g), true
}

// repairAll repairs or replaces what is damaged here, and reports what waits. A replacement needs the copy of the
// metadata.
func (r *reconciler) repairAll(p *metadata.Picture) (more bool) {
	n := r.n
	n.startPatches()
	var blocked []progress.Blocked
	damaged, more := r.repairMetadata()
	if damaged {
		why := cmp.Or(n.whyMetadataNotReplaceable(n.view.Host().Partition(record.MetadataGroup).View()),
			"it waits for the leader of the metadata")
		blocked = append(blocked, progress.Blocked{Task: "the repair of the metadata", Err: errors.New(why)})
	} else {
		more, blocked = r.replaceDamaged(p)
	}
	n.progress.Set(progress.Repair, blocked)
	return more
}

// replaceDamaged does the next step of replacing damaged replicas. more is true while one is under way.
func (r *reconciler) replaceDamaged(p *metadata.Picture) (more bool, blocked []progress.Blocked) {
	more = r.replacing(p)
	for _, held := range p.ReplicasOn(r.n.ident.Get().Node) {
		g := held.Partition.Group
		err, served := r.n.damage(g)
		if err == nil || held.Removing {
			continue
		}
		why := r.n.whyNotReplaced(held, err, served)
		switch {
		case why != "":
		case len(held.Partition.Adding)+len(held.Partition.Removing) > 0:
			why = "it waits for the end of the partition's move"
		case r.tried[g].wait() > 0:
			why = "the replica was damaged again after its last repair, so the next one waits; replace the card"
		case r.current != nil: // that one ends or yields within replaceTimeout
			continue
		default:
			more = true
			if err = r.startReplacement(held, err); err == nil {
				continue
			}
			why = "the metadata did not take the change: " + inLine(err)
		}
		blocked = append(blocked, progress.Blocked{Task: "the repair of " + r.n.view.GroupText(g), Err: errors.New(why)})
	}
	return more, blocked
}

// whyNotReplaced is whyNotReplaceable, unless the patcher may still repair the replica in place.
func (n *Node) whyNotReplaced(held metadata.Held, damage error, served bool) string {
	working, err := n.health.patcher.lastResult(held.Partition.Group)
	switch {
	case working && err == nil, !working && served:
		return "the damaged records are being looked for on the other replicas"
	case working && !errors.Is(err, storage.ErrNoPatch):
		return inLine(err) + "; the repair continues by itself; bring back the nodes that are away, or remove them with edgectl node remove"
	}
	return n.whyNotReplaceable(held, damage, served)
}

// replacing reports whether a replica is still being replaced.
func (r *reconciler) replacing(p *metadata.Picture) bool {
	m := r.current
	if m == nil {
		return false
	}
	at, ok := p.Group(m.group)
	if ok {
		on := slices.IndexFunc(at.Partition.Replicas, func(o record.ReplicaID) bool { return o.Node() == m.old.Node() })
		moving := len(at.Partition.Adding)+len(at.Partition.Removing) > 0
		switch {
		case on >= 0 && at.Partition.Replicas[on] == m.old: // our copy of the metadata does not have the change yet
			if time.Now().Before(m.deadline) {
				return true
			}
		case moving: // a move that cannot finish must not hold up other repairs; it reports for itself
			if part := r.n.view.Host().Lookup(m.group); part != nil && part.View().Replica != m.old && part.Applied() != m.applied {
				m.applied, m.deadline = part.Applied(), time.Now().Add(replaceTimeout)
			}
			if time.Now().Before(m.deadline) {
				return true
			}
		case on >= 0:
			r.n.infoEvent(board.EventDisk, fmt.Sprintf("%s was copied again from the other replicas", m.name))
		case len(at.Partition.Replicas) >= m.want:
			r.n.infoEvent(board.EventDisk, fmt.Sprintf("%s was given to another node", m.name))
		case time.Now().Before(m.deadline):
			return true
		}
	}
	r.current = nil
	return false
}

// divergedAdvice is for a replica that has refused to drop committed entries (law 15).
const divergedAdvice = "keep this node's data. The leader probably runs from an old image: stop that node, restart this one, " +
	"and run edgectl node recover here"

// whyNotReplaceable returns why a damaged replica is not replaced, "" if it is.
func (n *Node) whyNotReplaceable(held metadata.Held, damage error, served bool) string {
	self := n.ident.Get().Node
	rest := slices.DeleteFunc(cluster.NodesOf(held.Partition.Replicas), func(id record.NodeID) bool { return id == self })
	up := n.view.Up()
	live := 0
	for _, id := range rest {
		if up[id] {
			live++
		}
	}
	voters := len(rest) + 1
	if served { // it can still vote for its removal
		live++
	}
	leader, _ := n.view.Leader(held.Partition.Group)
	switch {
	case len(rest) == 0:
		return "it is the only replica; stop the node and run edgectl repair, which keeps all that can be read, or restore a backup; replication 3 keeps this from happening"
	case errors.Is(damage, record.ErrUnsupported):
		return "update this node"
	case errors.Is(damage, partition.ErrDiverged):
		return "it may be the only copy of acknowledged records, which edgectl dump reads; " + divergedAdvice
	case held.Partition.Mark.Stale == held.Replica && leader != record.NoNode:
		return "" // the winner needs no majority
	case held.Partition.Mark.Winner == held.Replica && len(rest) == 1:
		return "the other replica is stale, so only this one has the newest records; save them with edgectl dump, then run edgectl node recover on the other node"
	case len(rest) == 1 && !served && n.view.Picture().Enabled(record.StaleMarks):
		return "it is copied again by itself when the other replica has continued alone"
	case len(rest) == 1 && !served:
		return "of two replicas both are needed to replace one; move the data directory of this node away and remove the node from the cluster, the other replica has all that was acknowledged"
	case live <= voters/2 || leader == record.NoNode:
		return "the other replicas have no majority without it; it is copied again by itself when they have"
	}
	return ""
}

// startReplacement asks the metadata for a target without the replica.
func (r *reconciler) startReplacement(held metadata.Held, damage error) error {
	n := r.n
	if n.view.MetadataLeader() == record.NoNode {
		return record.ErrNoLeader
	}
	g, self := held.Partition.Group, n.ident.Get().Node
	ctx, cancel := context.WithTimeout(n.ctx, callTimeout)
	defer cancel()
	nodes := slices.DeleteFunc(cluster.NodesOf(held.Partition.Replicas), func(id record.NodeID) bool { return id == self })
	if _, err := n.propose(ctx, &metadata.SetReplicas{Group: g, Nodes: nodes, Was: held.Partition.Replicas}); err != nil {
		return err
	}
	if r.tried == nil {
		r.tried = map[record.GroupID]replaceAttempts{}
	}
	r.tried[g] = replaceAttempts{r.tried[g].count + 1, time.Now()}
	r.current = &replacement{group: g, old: held.Replica, name: n.view.GroupText(g), want: len(held.Partition.Replicas),
		deadline: time.Now().Add(replaceTimeout)}
	n.warnEvent(board.EventDisk, fmt.Sprintf("the damaged replica of %s here is given up, to be copied again from the others: %v", r.current.name, inLine(damage)))
	return nil
}

// damagedText describes a damaged replica and what happens to it, "" if it is well.
func (n *Node) damagedText(held metadata.Held) string {
	var texts []string
	if err, served := n.damage(held.Partition.Group); err != nil {
		texts = append(texts, n.unrepairedText(held, err, served))
	}
	if lost := n.store.Lost(held.Partition.Group); len(lost) > 0 {
		texts = append(texts, lostText(fmt.Sprintf("%s/%d", held.Topic.Name, held.Number), lost))
	}
	return strings.Join(texts, "; ")
}

func (n *Node) unrepairedText(held metadata.Held, err error, served bool) string {
	state := "damaged and out of service"
	if served {
		state = "damaged in part"
	}
	text := fmt.Sprintf("%s/%d is %s: %v", held.Topic.Name, held.Number, state, inLine(err))
	if why := n.whyNotReplaced(held, err, served); why != "" {
		return text + "; " + why
	}
	return text + "; it is copied again from the other replicas by itself"
}
