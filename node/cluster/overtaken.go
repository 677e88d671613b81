package cluster

import (
	"sync"
	"sync/atomic"
	"time"

	"edged/partition"
	"edged/record"
)

// overtakenFor is how long a message of a deposed leader can still arrive: a connection is given up after a silence of
// that length. The bound is needed, because an epoch that the other side of a split has announced is never reached.
const overtakenFor = 10 * time.Second

// overtaken has the groups for which this node has lately named a newer epoch, from gossip, than its replica knows.
//
// For example, a node thaws, and its replica of epoch 2 forgets its leader. Gossip announces epoch 4, and a client is
// told so. Then the replica reads an append of epoch 2 that has waited in a socket, and follows the old leader again.
// The client must not be told epoch 2.
type overtaken struct {
	mu    sync.Mutex
	until map[record.GroupID]time.Time
	last  time.Time // It is the latest time in until.

	revision atomic.Uint64 // It rises when a group is added that had no entry, or an expired entry.
}

func (o *overtaken) add(g record.GroupID) {
	o.mu.Lock()
	defer o.mu.Unlock()
	now := time.Now()
	if now.After(o.last) { // All entries have expired.
		o.until = map[record.GroupID]time.Time{}
	}
	if !now.Before(o.until[g]) {
		o.revision.Add(1)
	}
	o.last = now.Add(overtakenFor)
	o.until[g] = o.last
}

func (o *overtaken) has(g record.GroupID) bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	until, ok := o.until[g]
	return ok && time.Now().Before(until)
}

// nextExpiry returns the first time after now at which an entry expires, or the zero time.
func (o *overtaken) nextExpiry(now time.Time) (next time.Time) {
	o.mu.Lock()
	defer o.mu.Unlock()
	for _, until := range o.until {
		if until.After(now) && (next.IsZero() || until.Before(next)) {
			next = until
		}
	}
	return next
}

// prefersGossip reports whether the leader of a group is taken from gossip, and not from the replica on this node.
// announced returns the epoch that gossip has for a group.
func (o *overtaken) prefersGossip(
	g record.GroupID, replica *partition.View, announced func(record.GroupID) record.Epoch,
) bool {
	if replica.Leader != record.NoNode {
		return o.has(g) && announced(g) > replica.Epoch
	}
	epoch := announced(g)
	if epoch > replica.Epoch {
		o.add(g)
	}
	return epoch >= replica.Epoch
}
