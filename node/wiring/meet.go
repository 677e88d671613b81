package wiring

import (
	"context"

	"edged/gossip"
	"edged/node/membership/meet"
	"edged/node/repair/split"
)

// newFinder makes the part that looks for nodes with another secret. Gossip may start later.
func newFinder(n *Node) *meet.Finder {
	return meet.New(meet.Config{
		Dialer:   resyncDeps{n}, // It acts on refusals, by which an old disk learns what it is.
		Site:     func() meet.Site { return siteToMeet(n) },
		Gossiped: func() []gossip.Member { return n.gossip.Members() },
		Search:   func(ctx context.Context) []string { return n.pairer.SearchCluster(ctx) },
		Inquire:  func(addr string) bool { return n.askRemoved(split.Member{Addr: addr}) },
		OnMet:    n.wake,
	})
}

func siteToMeet(n *Node) meet.Site {
	id, p, keys := n.ident.Get(), n.view.Picture(), n.ports.trust.Keys()
	return meet.Site{
		Self: id.Node, Cluster: id.Cluster, Nodes: n.view.Members(p), Connected: n.view.Up(),
		Recovered: p.RecoveryCount() > 0, KeepsOut: n.recovery.KeepsOut, Roster: n.pairer.SavedRoster,
		HasSecret: len(n.presentSecrets()) > 0, HasCertificate: keys != nil && keys.Own() != nil,
	}
}

// addrsForGossip returns the addresses that gossip tries in a round. The finder looks for nodes in the same rhythm.
func addrsForGossip(n *Node) ([]string, error) {
	n.finder.Wake()
	known, err := n.pairer.KnownMembers(n.ctx)
	return append(n.finder.GossipAddrs(), known...), err
}
