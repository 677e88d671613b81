package wiring

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"edged/gossip"
	"edged/internal/finding"
	"edged/node/cluster"
	"edged/node/metadata"
	"edged/node/repair/split"
	"edged/record"
)

// connect keeps a connection with every node of the cluster, at its newest address.
func (r *reconciler) connect(p *metadata.Picture) {
	n := r.n
	self := n.ident.Get().Node
	heard := map[record.NodeID]gossip.Member{}
	for _, m := range n.finder.Heard() {
		heard[m.Node] = m
	}
	mine := n.identity().Cluster
	addrs := map[record.NodeID]string{}
	members := n.view.Members(p)
	for _, node := range p.NodesSorted() {
		if p.Retired(node) && !heard[node.ID].Alive && !slices.Contains(members, node) {
			delete(heard, node.ID)
			continue // Its address may belong to the spare.
		}
		addrs[node.ID] = node.NativeAddr
		// A node with the registered count of starts and another boot id is a clone of the registered one.
		m, isHeard := heard[node.ID]
		isRegisteredBoot := m.BootCounter == node.BootCounter && m.Boot == node.Boot
		if isHeard && (m.BootCounter > node.BootCounter || isRegisteredBoot) {
			addrs[node.ID] = m.NativeAddr()
		}
	}
	// Some nodes are in the cluster and not in our copy of the metadata yet. Founders are, before gossip knows.
	v := n.view.Host().Partition(record.MetadataGroup).View()
	founders := cluster.NodesOf(slices.Concat(v.Voters, v.Learners))
	for id, m := range heard {
		if _, known := addrs[id]; !known && (m.Cluster == mine || slices.Contains(founders, id)) && !p.Banned(id) {
			addrs[id] = m.NativeAddr()
		}
	}
	for _, m := range n.gossip.Strangers() {
		n.logForeignNode(m, mine)
	}
	for _, s := range n.peers.Peers() {
		if _, ok := addrs[s.Node]; !ok && s.Addr != "" {
			if p.Banned(s.Node) { // A live node gossips with the old secret until it has stopped.
				n.gossip.Excuse(heard[s.Node].Host)
			}
			n.peers.RemovePeer(s.Node)
			n.signals.addrs.forget(s.Node) // it may come back with the same address
			n.health.refusals.forget(s.Node)
		}
	}
	for id, addr := range addrs {
		if id != self && n.signals.addrs.changed(id, addr, heard[id].Boot) {
			if err := n.peers.SetPeer(id, addr); err != nil {
				n.problems.add(err.Error())
			}
		}
	}
}

// removalCheckInterval is the pause between two calls of checkRemoved.
const removalCheckInterval = 3 * time.Second

// checkRemoved finds out whether this node was removed. Peers do not connect to a removed node, so it calls those
// that are not connected, round robin. A connection with others proves nothing: a recovery may have removed them too.
func (r *reconciler) checkRemoved(p *metadata.Picture) {
	n := r.n
	up := n.view.Up()
	others := slices.DeleteFunc(slices.Clone(n.view.Members(p)), func(o *metadata.Node) bool {
		return up[o.ID] || n.recovery.KeepsOut(o.ID)
	})
	heard := func(o *metadata.Node) bool {
		return slices.ContainsFunc(n.gossip.Members(), func(m gossip.Member) bool { return m.Node == o.ID && m.Alive })
	}
	r.unanswered = slices.ContainsFunc(others, heard)
	if len(others) == 0 || time.Since(r.removalCheckedAt) < removalCheckInterval {
		return
	}
	r.removalCheckedAt = time.Now()
	r.removalChecks++
	other := others[r.removalChecks%len(others)]
	addr := n.newestAddr(other)
	n.wg.Go(func() { // it may take long, and connect must not wait for it
		ctx, cancel := context.WithTimeout(n.ctx, callTimeout)
		defer cancel()
		_, _, err := n.askInfo(ctx, addr)
		n.onRefusal(split.Member{Node: other.ID, Addr: addr}, err)
	})
	for _, o := range others {
		member := split.Member{Node: o.ID, Addr: n.newestAddr(o), Name: o.Name}
		n.wg.Go(func() { n.askRemoved(member) })
	}
}

// logForeignNode logs a node of another cluster with the same name.
func (n *Node) logForeignNode(m gossip.Member, mine record.ClusterID) {
	if !n.split.IsRival(m.Cluster) && n.health.foreign.add(foreignNode(m, mine).What) {
		n.log.Warn("another cluster of the same name is near",
			"node", m.Node, "addr", m.NativeAddr(), "cluster", m.Cluster)
	}
}

func foreignNode(m gossip.Member, mine record.ClusterID) finding.Finding {
	what := fmt.Sprintf("node %d at %s is of cluster %v, this one of %v; clusters never merge.",
		m.Node, m.NativeAddr(), m.Cluster, mine)
	const do = "To make one, run `edgectl pair` in the cluster to keep, and paste its line on the other node, " +
		"which sets its own data aside. To keep both, give each a name of its own with --cluster"
	return finding.Failed(finding.ForeignCluster, what, do)
}

// addresses remembers the addresses that the peer transport has. It gets only changes, because each call ends its pause
// between dials.
type addresses struct {
	mu sync.Mutex
	m  map[record.NodeID]peerAddress
}

type peerAddress struct {
	addr string
	boot record.BootID
}

func (a *addresses) changed(id record.NodeID, addr string, boot record.BootID) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.m == nil {
		a.m = map[record.NodeID]peerAddress{}
	}
	now := peerAddress{addr, boot}
	if a.m[id] == now {
		return false
	}
	a.m[id] = now
	return true
}

func (a *addresses) forget(id record.NodeID) {
	a.mu.Lock()
	defer a.mu.Unlock()
	delete(a.m, id)
}

// newestAddr returns the native address of a node. Without a leader of the metadata only gossip knows a new one.
func (n *Node) newestAddr(node *metadata.Node) string {
	for _, m := range n.finder.Heard() {
		hasMoved := m.Boot == node.Boot && m.Moves > 0
		if m.Node == node.ID && (m.BootCounter > node.BootCounter || hasMoved) {
			return m.NativeAddr()
		}
	}
	return node.NativeAddr
}
