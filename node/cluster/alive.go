package cluster

import (
	"slices"
	"sync"
	"time"

	"edged/gossip"
	"edged/record"
)

// The view has four answers to the question who is alive, because each has another source:
//
//	Up                     The node has a connection with this node. A frozen node keeps it for some seconds.
//	DeclaredDead, DeadFor  The Core's failure detector misses the node's heartbeats.
//	Gossiped               Some node of the cluster hears the node, perhaps not this node.
//	AwayFor                The node's connection was lost, and not made again at once (away.go).

// firstConnectTime is how long after ExpectNodes the DeadFor of a node that was never heard begins to grow.
const firstConnectTime = time.Second

// deaths holds what the failure detector has reported.
type deaths struct {
	mu sync.Mutex
	// since holds when each node was declared dead. The time is zero for a live node. A node that the failure detector
	// has not reported has no entry.
	since map[record.NodeID]time.Time
	// unheardSince stands in for a missing entry.
	unheardSince time.Time
}

// ExpectNodes notes that the other nodes can connect from now on.
func (v *View) ExpectNodes() {
	v.deaths.mu.Lock()
	defer v.deaths.mu.Unlock()
	v.deaths.unheardSince = time.Now().Add(firstConnectTime)
}

// Declare takes the failure detector's report that a node is alive or dead. It does not block.
func (v *View) Declare(id record.NodeID, alive bool) {
	v.deaths.mu.Lock()
	defer v.deaths.mu.Unlock()
	if v.deaths.since == nil {
		v.deaths.since = map[record.NodeID]time.Time{}
	}
	if alive {
		v.deaths.since[id] = time.Time{}
	} else {
		v.deaths.since[id] = time.Now()
	}
}

// DeclaredDead reports whether the failure detector has declared a node dead. It is false for a node that was never
// heard.
func (v *View) DeclaredDead(id record.NodeID) bool {
	v.deaths.mu.Lock()
	defer v.deaths.mu.Unlock()
	return !v.deaths.since[id].IsZero()
}

// DeadFor returns for how long another node has been dead, or 0 if the failure detector has declared it alive. So a
// node that was never heard counts as dead.
func (v *View) DeadFor(id record.NodeID) time.Duration {
	v.deaths.mu.Lock()
	defer v.deaths.mu.Unlock()
	since, isReported := v.deaths.since[id]
	if !isReported {
		since = v.deaths.unheardSince
	} else if since.IsZero() {
		return 0
	}
	return max(time.Since(since), time.Nanosecond)
}

// Gossiped reports whether gossip considers a node alive. That includes nodes that are reachable only from others.
func (v *View) Gossiped(id record.NodeID) bool {
	return slices.ContainsFunc(v.gossip.Members(), func(m gossip.Member) bool { return m.Node == id && m.Alive })
}

// Outsiders returns the new nodes that have tried to get into a cluster for at least a time.
func (v *View) Outsiders(atLeast time.Duration) []gossip.Member {
	if v.gossip == nil { // A node that has stopped permanently never gets to Connect.
		return nil
	}
	return v.gossip.Outsiders(atLeast)
}
