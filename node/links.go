package node

import (
	"edged/gossip"
	"edged/internal/pairer"
	"edged/record"
)

// This file wires the parts that reach beyond the cluster.

// openPairer makes the part that pairs with new devices. Trust must exist.
func (n *Node) openPairer() {
	n.pairer = pairer.New(pairer.Config{
		View: n.view, Store: n.store, Trust: n.ports.trust, Progress: n.progress, Events: n.eventLog(), Log: n.log,
		Features: record.SetOf(n.features()), Initial: n.cfg, Simulated: n.stateDir() == "",
		Settings: n.live.Load, Reload: n.Reload, Stop: n.cancel, Restarts: n.opts.Reopen,
		Gossip: func() *gossip.Gossip { return n.gossip }, SavedMembers: n.savedMembers,
		NativeAddr: func() string { return n.reachable(n.ports.native.Addr()) }, KafkaAddr: n.kafkaAddr,
		Place: n.advertised.Load, Membership: n.member.Text, LeftBehind: n.split.LeftBehind,
	})
}
