package wiring

import (
	"edged/node/metadata"
	"edged/partition"
	"edged/record"
	"edged/storage"
	"edged/transport/wire"
)

// The methods in this file let tests and the simulator inspect a node.

// Broker returns what serves the native protocol.
func (n *Node) Broker() wire.Broker {
	return nativeBroker{
		Native: n.serve.Native(), n: n,
		UpstreamAdmin: n.uplink, BridgeAdmin: n.bridges, TopicSizer: n.sizes, Registry: n.users,
	}
}

// Store returns the storage of the node.
func (n *Node) Store() *storage.Store { return n.store }

// Host returns the host of the replicas; nil until the node is in a cluster.
func (n *Node) Host() *partition.Host { return n.view.Host() }

// Identity returns the identity of the node.
func (n *Node) Identity() storage.Identity { return n.ident.Get() }

// Picture returns this node's copy of the metadata.
func (n *Node) Picture() *metadata.Picture { return n.view.Picture() }

// MetadataState returns the metadata as bytes, and the index of the last command in it. ok is false before the node is
// in a cluster and after it has stopped.
func (n *Node) MetadataState() (index int64, state []byte, ok bool) {
	h := n.view.Host()
	if h == nil {
		return 0, nil, false
	}
	ok = h.Inspect(func(*partition.Core) { index, state = n.view.Applied(), n.view.Snapshot() })
	return index, state, ok
}

// LeaderChanges returns the changes of leader that this node remembers, of all groups, oldest first.
func (n *Node) LeaderChanges() []partition.LeaderChange {
	all := n.view.LeaderChanges(func(record.GroupID) bool { return true })
	out := make([]partition.LeaderChange, len(all))
	for i, c := range all {
		out[len(all)-1-i] = c.LeaderChange
	}
	return out
}

// Compact compacts the replicas of this node that are worth it, unless that is under way.
func (n *Node) Compact() { n.retention.Compact() }

// Failure returns why the node can no longer write, nil if it can.
func (n *Node) Failure() error { return n.failure() }
