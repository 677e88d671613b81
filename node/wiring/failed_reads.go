package wiring

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"edged/internal/system/reread"
	"edged/node/metadata"
	"edged/partition"
	"edged/record"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// A start decides from what it reads, and takes a file that it cannot read for missing or damaged. So until the node
// has read its state, each failed read of the data directory is repeated. Later a failed read returns at once, because
// it would hold up all partitions. Readers then ask again, and package heal decides what becomes of the records.

// openDisk makes the file system of the data directory, whose reads wait until endReadWaits.
func (b *base) openDisk() {
	inner := b.opts.FS
	if inner == nil {
		inner = vfs.Default
	}
	var starting context.Context
	starting, b.endReadWaits = context.WithCancel(b.ctx)
	b.disk = reread.Waiting(starting, inner, func(err error) {
		text := fmt.Sprintf("the disk fails a read, so the start asks it again for up to %v", reread.Timeout)
		b.log.Warn(text, "err", err)
	})
}

// onUnreadMetadata ends a single node whose disk has failed to read the metadata. That node could serve nothing, even
// when the disk reads again, so its supervisor must start it again. A member of a larger cluster copies the metadata
// from the others.
func (n *Node) onUnreadMetadata(cause error) {
	members, err := n.savedMembers()
	if err == nil && len(members) > 0 {
		return
	}
	n.fail(unreadError(fmt.Errorf("the metadata: %w", cause)))
	n.cancel()
}

// unreadError gives a failed read that ends the node its advice. What looks lost or damaged may be intact at the next
// start, so that advice replaces any other.
func unreadError(err error) error {
	const advice = "; check the card and the power supply, and start again; if the reads still fail, run edgectl repair"
	fault, _, _ := strings.Cut(inLine(err), ";")
	return &lineError{fault + advice, err}
}

// hasReadItsState reports whether the metadata and the consumer groups have applied their logs. A failed read would take
// them out of service until the next start.
func (n *Node) hasReadItsState(p *metadata.Picture) bool {
	if !n.view.CaughtUp() {
		return false
	}
	for _, held := range p.ReplicasOn(n.view.Self()) {
		part := n.view.Host().Lookup(held.Partition.Group)
		if part == nil || !held.Topic.Internal() {
			continue
		}
		v := part.View()
		hasNoLeader := v.Role == partition.RoleFollower && v.Leader == record.NoNode
		if hasNoLeader || (v.Role == partition.RoleLeader && !v.Serving) {
			return false
		}
	}
	return true
}

// hasSetAside reports whether this node has given up records of a topic after failed reads.
func (n *Node) hasSetAside(topic string) bool {
	return slices.ContainsFunc(n.store.GroupsWithLosses(), func(g record.GroupID) bool {
		at, known := n.view.Picture().Group(g)
		return known && at.Topic.Name == topic && len(n.store.Unreadable(g)) > 0
	})
}
