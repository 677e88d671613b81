package meet

import (
	"maps"
	"slices"
	"time"

	"edged/gossip"
	"edged/node/metadata"
	"edged/node/security/pairing"
	"edged/record"
)

// This file decides whom a node looks for, and whom it counts as heard.

// meetingLasts is how long a met node counts as heard. It is longer than the longest pause of gossip's rounds.
const meetingLasts = time.Minute

// Site is what a node knows of its cluster.
type Site struct {
	Self record.NodeID
	// Cluster is from the identity on the disk, so a node knows it before its metadata.
	Cluster record.ClusterID
	// Nodes has the members in the metadata. It is empty while an old disk catches up.
	Nodes []*metadata.Node
	// Connected has the nodes with a connection, and this node.
	Connected map[record.NodeID]bool
	// Recovered is true if the cluster has gone on without a lost majority.
	Recovered bool
	// HasSecret and HasCertificate say by what this node proves itself.
	HasSecret, HasCertificate bool
	// KeepsOut reports whether the cluster has removed a node.
	KeepsOut func(record.NodeID) bool
	// Roster returns the other nodes that this node has seen in its cluster. It reads the disk.
	Roster func() []pairing.Member
}

// missing reports whether a node with another secret may run, and returns the last known addresses of such nodes.
func (s Site) missing(gossiped []gossip.Member) (addrs []string, isMissing bool) {
	if s.Cluster.IsZero() || !s.HasSecret {
		return nil, false
	}
	for _, n := range s.Nodes {
		if !s.Connected[n.ID] && !isAlive(gossiped, n.ID) && !s.KeepsOut(n.ID) {
			addrs = append(addrs, n.NativeAddr)
		}
	}
	lacksMetadata := len(s.Nodes) == 0
	if !lacksMetadata && !s.Recovered {
		return addrs, len(addrs) > 0
	}
	for _, m := range s.Roster() {
		// The nodes that a recovery has left behind may have removed this node too. They then look for nobody.
		mayBeOtherHalf := m.Removed && s.Recovered
		mayBeMember := !m.Removed && lacksMetadata
		if mayBeOtherHalf || mayBeMember {
			addrs = append(addrs, m.Addr)
		}
	}
	return addrs, true
}

// unheard returns each native address once, unless gossip hears its node. The first maxCalls addresses count.
func unheard(addrs []string, gossiped []gossip.Member) (left []string) {
	for _, addr := range addrs {
		isAliveThere := func(m gossip.Member) bool { return m.Alive && m.NativeAddr() == addr }
		isHeard := slices.ContainsFunc(gossiped, isAliveThere)
		if !isHeard && !slices.Contains(left, addr) && len(left) < maxCalls {
			left = append(left, addr)
		}
	}
	return left
}

// meetings has the nodes that this node has met, and that gossip does not hear. It has at most metadata.MaxNodes.
type meetings map[record.NodeID]meeting

type meeting struct {
	gossip.Member
	at time.Time
}

// note remembers the other live nodes of the site's cluster among some members.
func (ms meetings) note(site Site, members []gossip.Member, now time.Time) {
	for _, m := range members {
		_, isKnown := ms[m.Node]
		fits := isKnown || len(ms) < metadata.MaxNodes
		isOtherMember := m.Cluster == site.Cluster && m.Node != site.Self && !site.KeepsOut(m.Node)
		if m.Alive && isOtherMember && fits {
			ms[m.Node] = meeting{m, now}
		}
	}
}

// expire forgets the old meetings, and those with a node that gossip hears again.
func (ms meetings) expire(gossiped []gossip.Member, now time.Time) {
	maps.DeleteFunc(ms, func(id record.NodeID, m meeting) bool {
		return now.Sub(m.at) > meetingLasts || isAlive(gossiped, id)
	})
}

// over returns the members of gossip, with the met nodes in their place. It reuses the slice.
func (ms meetings) over(gossiped []gossip.Member) []gossip.Member {
	all := slices.DeleteFunc(gossiped, func(m gossip.Member) bool {
		_, isMet := ms[m.Node]
		return isMet
	})
	for _, m := range ms {
		all = append(all, m.Member)
	}
	return all
}
