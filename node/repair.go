package node

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"edged/metadata"
	"edged/node/board"
	"edged/node/cluster"
	"edged/partition"
	"edged/record"
	"edged/storage"
)

// A node gives up its damaged replicas and gets new ones from the other nodes. It asks the metadata for a target without
// the replica, the leader takes the replica out of the Raft configuration, a tombstone removes it here, and the plan
// gives the partition a new replica with another id. So no replica votes that may have forgotten something.
//
// mendPause is the pause between two tries for one partition. It doubles up to mendPauseMax, because a card that damages
// one copy may damage the next. mendPatience is how long a step may take before the next damaged replica has its turn:
// there may be no node for the new one.
const (
	mendPause    = time.Minute
	mendPauseMax = time.Hour
	mendPatience = time.Minute
)

// mender replaces the damaged replicas of this node, one at a time.
type mender struct {
	turn  *mending
	tried map[record.GroupID]mendTries // at most one for each replica that was damaged since the start
}

// mending is the replica that is being replaced.
type mending struct {
	group record.GroupID
	old   record.ReplicaID
	name  string
	want  int // number of replicas that the partition had
	until time.Time
}

type mendTries struct {
	count int
	last  time.Time
}

// wait returns how long to wait before the next try.
func (t mendTries) wait() time.Duration {
	if t.count == 0 {
		return 0
	}
	return min(mendPause<<min(t.count-1, 10), mendPauseMax) - time.Since(t.last)
}

// onDamaged handles the report of the Core that a replica is out of service.
func (n *Node) onDamaged(g record.GroupID, _ record.ReplicaID, err error) {
	n.trouble.unnamed.tell(n, g, func(name string) {
		n.note(board.EventDisk, fmt.Sprintf("the replica of %s here is damaged and out of service: %v", name, inLine(err)))
	})
	if errors.Is(err, record.ErrUnsupported) {
		n.onOutdated(g, err)
	}
	if errors.Is(err, partition.ErrLostWrites) {
		n.board.Wear.Distrust()
	}
	n.wake()
}

// noteCorruption makes an event of damage that the store has found.
func (n *Node) noteCorruption(e storage.Event) {
	var c *storage.CorruptError
	if !errors.As(e.Err, &c) {
		n.note(board.EventDisk, e.Text+": "+inLine(e.Err))
		return
	}
	n.trouble.unnamed.tell(n, c.Group, func(name string) { n.note(board.EventDisk, name+": "+inLine(c)) })
}

// unnamed holds events about partitions whose names are not known yet: the store finds damage when it opens, and the
// names are in the metadata that is read from it later.
type unnamed struct {
	mu   sync.Mutex
	list []unnamedNote // at most maxUnnamed
}

type unnamedNote struct {
	group record.GroupID
	since time.Time
	tell  func(name string)
}

// After unnamedFor an event goes out without the name.
const (
	maxUnnamed = 256
	unnamedFor = 10 * time.Second
)

// tell calls f with the name of the group, now or when it is known.
func (u *unnamed) tell(n *Node, g record.GroupID, f func(name string)) {
	u.mu.Lock()
	later := !n.view.Named(g) && len(u.list) < maxUnnamed
	if later {
		u.list = append(u.list, unnamedNote{g, time.Now(), f})
	}
	u.mu.Unlock()
	if !later {
		f(n.view.GroupText(g))
	}
}

// flush calls what waits for a name that is known now, or all. more is true if something is left.
func (u *unnamed) flush(n *Node, all bool) (more bool) {
	u.mu.Lock()
	var due []unnamedNote
	u.list = slices.DeleteFunc(u.list, func(l unnamedNote) bool {
		now := all || n.view.Named(l.group) || time.Since(l.since) > unnamedFor
		if now {
			due = append(due, l)
		}
		return now
	})
	more = len(u.list) > 0
	u.mu.Unlock()
	for _, l := range due {
		l.tell(n.view.GroupText(l.group))
	}
	return more
}

// damage returns what is wrong with the replica of a group here, nil if it is well. served is true if it still votes:
// reads have found damage that Raft did not touch.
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

// mendAll replaces what is damaged here, the copy of the metadata first: the other steps depend on it.
func (r *reconciler) mendAll(p *metadata.Picture) (more bool) {
	if damaged, more := r.mendMetadata(); damaged {
		return more
	}
	return r.mend(p)
}

// mend does the next step of replacing damaged replicas. more is true while one is under way.
func (r *reconciler) mend(p *metadata.Picture) (more bool) {
	if r.mending(p) {
		return true
	}
	self := r.n.ident.Get().Node
	for _, held := range p.ReplicasOn(self) {
		err, served := r.n.damage(held.Partition.Group)
		if err == nil || held.Removing {
			continue
		}
		if r.n.whyNotMended(held, err, served) != "" || r.tried[held.Partition.Group].wait() > 0 {
			continue
		}
		return r.giveUp(held, err)
	}
	return false
}

// mending reports whether a replica is still being replaced.
func (r *reconciler) mending(p *metadata.Picture) bool {
	m := r.turn
	if m == nil {
		return false
	}
	at, ok := p.Group(m.group)
	if ok {
		on := slices.IndexFunc(at.Partition.Replicas, func(o record.ReplicaID) bool { return o.Node() == m.old.Node() })
		moving := len(at.Partition.Adding)+len(at.Partition.Removing) > 0
		switch {
		case on >= 0 && at.Partition.Replicas[on] == m.old: // our copy of the metadata does not have the change yet
			if time.Now().Before(m.until) {
				return true
			}
		case moving:
			m.until = time.Now().Add(mendPatience)
			return true
		case on >= 0:
			r.n.noteWell(board.EventDisk, fmt.Sprintf("%s was copied again from the other replicas", m.name))
		case len(at.Partition.Replicas) >= m.want:
			r.n.noteWell(board.EventDisk, fmt.Sprintf("%s was given to another node", m.name))
		case time.Now().Before(m.until):
			return true
		}
	}
	r.turn = nil
	return false
}

// whyNotMended returns why a damaged replica is not replaced, "" if it is.
func (n *Node) whyNotMended(held metadata.Held, damage error, served bool) string {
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
		return "it is the only replica; copy what can be read with edgectl dump, then delete the topic and create it again, or restore a backup; replication 3 keeps this from happening"
	case errors.Is(damage, record.ErrUnsupported):
		return "update this node"
	case errors.Is(damage, partition.ErrDiverged):
		return "it may be the only copy of acknowledged records; compare it with edgectl dump before the data directory of this node is moved away"
	case len(rest) == 1 && !served:
		return "of two replicas both are needed to replace one; move the data directory of this node away and remove the node from the cluster, the other replica has all that was acknowledged"
	case live <= voters/2 || leader == record.NoNode:
		return "the other replicas have no majority without it; it is copied again by itself when they have"
	}
	return ""
}

// giveUp asks the metadata for a target without the replica.
func (r *reconciler) giveUp(held metadata.Held, damage error) (more bool) {
	n := r.n
	if len(held.Partition.Adding)+len(held.Partition.Removing) > 0 || n.view.MetadataLeader() == record.NoNode {
		return true
	}
	g, self := held.Partition.Group, n.ident.Get().Node
	ctx, cancel := context.WithTimeout(n.ctx, askTimeout)
	defer cancel()
	nodes := slices.DeleteFunc(cluster.NodesOf(held.Partition.Replicas), func(id record.NodeID) bool { return id == self })
	if _, err := n.propose(ctx, &metadata.SetReplicas{Group: g, Nodes: nodes, Was: held.Partition.Replicas}); err != nil {
		n.log.Debug("a damaged replica is not given up yet", "group", g, "err", err)
		return true
	}
	if r.tried == nil {
		r.tried = map[record.GroupID]mendTries{}
	}
	r.tried[g] = mendTries{r.tried[g].count + 1, time.Now()}
	r.turn = &mending{group: g, old: held.Replica, name: n.view.GroupText(g), want: len(held.Partition.Replicas), until: time.Now().Add(mendPatience)}
	n.note(board.EventDisk, fmt.Sprintf("the damaged replica of %s here is given up, to be copied again from the others: %v", r.turn.name, inLine(damage)))
	return true
}

// damagedText describes a damaged replica and what happens to it, "" if it is well.
func (n *Node) damagedText(held metadata.Held) string {
	err, served := n.damage(held.Partition.Group)
	if err == nil {
		return ""
	}
	state := "damaged and out of service"
	if served {
		state = "damaged in part"
	}
	text := fmt.Sprintf("%s/%d is %s: %v", held.Topic.Name, held.Number, state, inLine(err))
	if why := n.whyNotMended(held, err, served); why != "" {
		return text + "; " + why
	}
	return text + "; it is copied again from the other replicas by itself"
}
