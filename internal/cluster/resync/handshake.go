package resync

import (
	"fmt"

	"edged/internal/cluster/lineage"
	"edged/partition"
	"edged/record"
	"edged/storage"
)

// History implements lineage.Checker.
func (t *Tracker) History() []byte { return t.table().Encode(lineage.ShownRuns) }

// CheckHistory implements lineage.Checker. If this disk lacks writes, CheckHistory stores that before it returns.
func (t *Tracker) CheckHistory(encoded []byte) error {
	self := t.View.Self()
	other, err := lineage.Decode(encoded)
	if err != nil || other.From == self || faultTrustOldDisk {
		return err
	}
	own := t.table()
	old := own.Disputed(other)
	if t.lacksStart(own.Nodes[self], other.Nodes[self]) {
		old = self
	}
	switch old {
	case record.NoNode:
		return nil
	case self:
		if !t.Node.Removed(other.From) {
			t.Convict(other.From, other.Nodes[self])
		}
		return fmt.Errorf("%w: the disk of %s lacks writes that the other has seen", lineage.ErrDisputed, t.NodeName)
	case other.From:
		return fmt.Errorf("%w: the disk of %s lacks writes that the other has seen",
			lineage.ErrDisputed, nameIn(t.View.Picture(), old))
	}
	t.disputeWith(other.From)
	return fmt.Errorf("%w: one of the two has worked with an old image of %s",
		lineage.ErrDisputed, nameIn(t.View.Picture(), old))
}

// lacksStart reports whether a peer knows a start of this node that this disk never had. That is the only evidence about
// the runs of releases before lineage.
func (t *Tracker) lacksStart(own, seen lineage.Lineage) bool {
	highest := t.bootCounter
	if isMember := !t.Identity.Get().Cluster.IsZero(); isMember && t.View.Host() == nil {
		highest-- // The peers of a member learn of its current start only when it has opened its Raft groups.
	}
	return seen.Starts > highest || t.registered.lacksRun(own, seen)
}

// disputeWith records that a handshake has shown another history of a third node. An old disk learns of its disputes from
// its plan instead.
func (t *Tracker) disputeWith(other record.NodeID) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.mu.Old != nil {
		return
	}
	if due := t.noteDispute(pairOf(t.mu.Node, other)); !due {
		return
	}
	select {
	case t.disputed <- other:
	default: // The handshake will be repeated.
	}
}

// Convict stores that a peer knows a later state of this node than its disk has. seen is the peer's account of this node.
// The node restarts if its Raft groups are open, or if it needs a higher boot counter.
func (t *Tracker) Convict(peer record.NodeID, seen lineage.Lineage) {
	if faultTrustOldDisk {
		t.Node.Restart()
		return
	}
	t.mu.Lock()
	isNews := t.mu.Old == nil
	changed := t.mu.convict(peer, seen)
	serving := t.mu.serving
	t.mu.Unlock()
	if serving || seen.Starts >= t.bootCounter {
		defer t.Node.Restart()
	}
	if isNews {
		t.Node.Event(fmt.Sprintf("the disk of %s lacks writes that other nodes have seen. It is an old image; "+
			"if you have restored none, %v, so replace it", t.NodeName, partition.ErrLostWrites))
	}
	if changed {
		if err := t.save(); err != nil {
			t.Node.Event(err.Error())
			return
		}
	}
	// The boot counter rises only after the verdict is stored, because a low counter may be the only evidence.
	if seen.Starts > t.Identity.Get().BootCounter {
		err := t.Identity.Update(func(id *storage.Identity) { id.BootCounter = max(id.BootCounter, seen.Starts) })
		if err != nil {
			t.Node.Event(err.Error())
		}
	}
}
