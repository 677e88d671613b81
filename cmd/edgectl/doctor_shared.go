package main

import (
	"context"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"
	"time"

	"edged/client"
	"edged/internal/base/finding"
	"edged/internal/base/nearest"
	"edged/transport/wire"
)

// selfCheckTimeout bounds the wait for the nodes' checks of their own addresses.
const selfCheckTimeout = 5 * time.Second

// sharedCheck is the name of doctor's check of the shared address.
const sharedCheck finding.Code = "shared"

// checkedNode is a node with what it has found out about its addresses.
type checkedNode struct {
	wire.Node
	nearest.Checked
}

// askSelfChecks returns the checks of the nodes that answer. A node of an older release makes none.
func askSelfChecks(ctx context.Context, cl client.Admin, seen []nodeView) []checkedNode {
	// A node that is cut off has used up the time of ctx.
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), selfCheckTimeout)
	defer cancel()
	all := make([]checkedNode, len(seen))
	each(len(seen), func(i int) {
		node := seen[i].node
		if seen[i].err != nil {
			return
		}
		if checked, err := nearest.Check.CallAt(ctx, cl, node.Native, struct{}{}); err == nil {
			all[i] = checkedNode{node, checked}
		}
	})
	return slices.DeleteFunc(all, func(n checkedNode) bool { return n.ID == 0 })
}

// checkShared shows who holds each shared address, and which nodes cannot.
func checkShared(f *findings, nodes []checkedNode) {
	byAddr := map[netip.Addr][]checkedNode{}
	for _, n := range nodes {
		if !n.Witness {
			byAddr[n.Shared] = append(byAddr[n.Shared], n)
		}
	}
	without := byAddr[netip.Addr{}]
	delete(byAddr, netip.Addr{})
	for _, addr := range slices.SortedFunc(maps.Keys(byAddr), netip.Addr.Compare) {
		checkHolders(f, addr, byAddr[addr])
		for _, n := range without {
			f.add(sharedCheck, nodeName(n.Node), verdictWarning, fmt.Sprintf("this node cannot take over %s", addr),
				fmt.Sprintf("type on the node: sudo edgectl address share %s", addr))
		}
	}
}

// checkHolders checks the nodes that take part in one address.
func checkHolders(f *findings, addr netip.Addr, nodes []checkedNode) {
	var all, holders []string
	for _, n := range nodes {
		all = append(all, n.Name)
		if n.HoldsShared {
			holders = append(holders, n.Name)
		}
		for _, setting := range n.ClosedAtShared {
			f.add(sharedCheck, nodeName(n.Node), verdictWarning, fmt.Sprintf("%s does not listen at %s", setting, addr),
				"take the host out of that setting, and restart edged")
		}
		if n.SharedUncertified {
			f.add(sharedCheck, nodeName(n.Node), verdictWarning,
				fmt.Sprintf("the node's certificate does not name %s", addr),
				"a paired node renews it by itself; otherwise make one with that address by edgectl cert")
		}
	}
	seeLog := fmt.Sprintf("type on a node: journalctl -u %s%s", addressUnit, addr)
	switch len(holders) {
	case 0:
		f.add(sharedCheck, "cluster", verdictFailure, fmt.Sprintf("no node that answers holds %s", addr), seeLog)
	case 1:
		what := fmt.Sprintf("%s holds %s; these nodes take part: %s", holders[0], addr, strings.Join(all, ", "))
		f.add(sharedCheck, "cluster", verdictOK, what, "")
	default:
		f.add(sharedCheck, "cluster", verdictFailure, fmt.Sprintf("%s all hold %s", strings.Join(holders, ", "), addr),
			"let the network and the nodes' firewalls pass VRRP, which is multicast to 224.0.0.18")
	}
}
