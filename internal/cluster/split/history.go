package split

import (
	"cmp"
	"slices"

	"edged/metadata"
	"edged/record"
)

// Bounds of a History, so that it fits into one call between nodes. The oldest splits are forgotten.
const (
	maxSplits = 16
	maxEnds   = 6000 // of all splits
)

// Member is a node with its native address and its name, as far as those are known.
type Member struct {
	Node record.NodeID `json:"node"`
	Addr string        `json:"addr"`
	Name string        `json:"name,omitempty"`
}

// Members returns the nodes of a cluster.
func Members(p *metadata.Picture) (all []Member) {
	for _, n := range p.NodesSorted() {
		all = append(all, Member{Node: n.ID, Addr: n.NativeAddr, Name: n.Name})
	}
	return all
}

func has(members []Member, id record.NodeID) bool {
	return slices.ContainsFunc(members, func(m Member) bool { return m.Node == id })
}

func addrsOf(members []Member) (addrs []string) {
	for _, m := range members {
		addrs = append(addrs, m.Addr)
	}
	return addrs
}

// End is where the cluster's copy of a log ended at a split. The cluster lacks later offsets, and those of later epochs.
type End struct {
	Group record.GroupID `json:"group" msgpack:"g"`
	Epoch record.Epoch   `json:"epoch" msgpack:"e"`
	Next  record.Offset  `json:"next" msgpack:"n"`
}

// Split is one recovery or restore.
type Split struct {
	Cluster   record.ClusterID `json:"cluster"`    // of the nodes that were left behind
	Recovery  int32            `json:"recovery"`   // its number; 0 for a restore
	Left      []Member         `json:"left"`       // the nodes that were left behind
	NextGroup record.GroupID   `json:"next_group"` // their partitions from this one on were created afterwards
	Ends      []End            `json:"ends"`       // by group; a partition that kept its majority has none
	Complete  bool             `json:"complete"`   // Ends are known
}

func (s Split) isRestore() bool { return s.Recovery == 0 }

// History holds the splits of a cluster, oldest first. It is immutable.
type History []Split

// with merges splits into a history. A recovery may repeat its steps, so the earliest values count.
func (h History) with(more ...Split) History {
	h = slices.Clone(h)
	for _, s := range more {
		i := slices.IndexFunc(h, func(o Split) bool { return o.Cluster == s.Cluster && o.Recovery == s.Recovery })
		if i < 0 {
			i, h = len(h), append(h, s)
		}
		s.NextGroup, s.Complete = min(s.NextGroup, h[i].NextGroup), s.Complete || h[i].Complete
		s.Left, s.Ends = slices.Concat(h[i].Left, s.Left), slices.Concat(h[i].Ends, s.Ends)
		slices.SortStableFunc(s.Left, func(a, b Member) int { return cmp.Compare(a.Node, b.Node) })
		slices.SortStableFunc(s.Ends, func(a, b End) int { return cmp.Or(cmp.Compare(a.Group, b.Group), cmp.Compare(a.Next, b.Next)) })
		s.Left = slices.CompactFunc(s.Left, func(a, b Member) bool { return a.Node == b.Node })
		s.Left = s.Left[:min(len(s.Left), metadata.MaxNodes)]
		s.Ends = slices.CompactFunc(s.Ends, func(a, b End) bool { return a.Group == b.Group })
		h[i] = s
	}
	slices.SortStableFunc(h, func(a, b Split) int { return cmp.Compare(a.Recovery, b.Recovery) })
	ends := 0
	for i, s := range slices.Backward(h) {
		if ends += len(s.Ends); ends > maxEnds || len(h)-i > maxSplits {
			return h[i+1:]
		}
	}
	return h
}

// restoredFrom returns the cluster whose backup was restored, if there is one.
func (h History) restoredFrom() (originals []record.ClusterID) {
	for _, s := range h {
		if s.isRestore() {
			originals = append(originals, s.Cluster)
		}
	}
	return originals
}

// parting returns the splits of a node's history that have parted that node from the side of another.
func (h History) parting(owner, other Party) (parting History) {
	isOthers := func(m Member) bool { return m.Node == other.Node || has(other.Members, m.Node) }
	for _, s := range h {
		parts := slices.ContainsFunc(s.Left, isOthers)
		if s.isRestore() {
			parts = owner.Cluster != other.Cluster && slices.Contains(other.ancestry(), s.Cluster)
		}
		if parts && s.Complete {
			parting = append(parting, s)
		}
	}
	return parting
}

// left reports whether a split has left a node behind.
func (h History) left(id record.NodeID) bool {
	return slices.ContainsFunc(h, func(s Split) bool { return has(s.Left, id) })
}

// replaces reports whether a restore has replaced a cluster.
func (h History) replaces(c record.ClusterID) bool {
	return slices.ContainsFunc(h, func(s Split) bool { return s.isRestore() && s.Cluster == c })
}

// missedBy returns the splits in which a node took no part. It knows of seen recoveries. complete is false if one is
// missing, for example because an older release made it.
func (h History) missedBy(id record.NodeID, seen int32, v *Verdict) (missed History, complete bool) {
	if v.isSurrender() { // Its history has only the splits that have parted the two sides.
		return h, len(h) > 0
	}
	for _, s := range h {
		if s.Complete && s.Cluster == v.Cluster && (s.isRestore() || s.Recovery > seen || has(s.Left, id)) {
			missed = append(missed, s)
		}
	}
	if v.isRestore() {
		return missed, missed.replaces(v.Cluster)
	}
	return missed, len(missed) >= int(v.By.Recoveries-seen)
}

// sharedEnd returns the offset from which on the cluster lacks a log that ends at next. epochEnd returns where an epoch
// ends in that log, or a negative offset if no later one follows.
func (h History) sharedEnd(g record.GroupID, next record.Offset, epochEnd func(record.Epoch) record.Offset) record.Offset {
	for _, s := range h {
		if g >= s.NextGroup {
			return 0
		}
		if i, ok := slices.BinarySearchFunc(s.Ends, g, func(e End, g record.GroupID) int { return cmp.Compare(e.Group, g) }); ok {
			next = min(next, s.Ends[i].Next)
			if end := epochEnd(s.Ends[i].Epoch); end >= 0 {
				next = min(next, end)
			}
		}
	}
	return next
}
