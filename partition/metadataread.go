package partition

import (
	"bytes"
	"encoding/binary"

	"edged/record"

	"go.etcd.io/raft/v3"
)

// metadataReadIndex is the index that this node's metadata must reach before replicas may be created from it. After a
// restart the local metadata can be older than the node's own actions, and may still name a replica that was removed.
// Recreating that replica would give an empty voter, which could lose committed entries. So the node gets the index
// from the metadata's leader by ReadIndex, once per process. No replica is created until then, so a lost request is
// repeated at each tick.
type metadataReadIndex struct {
	known       bool
	index       uint64
	requestedAt Time
}

// requestMetadataIndex obtains the metadataReadIndex, if g is the metadata group and the index is not known yet.
func (c *Core) requestMetadataIndex(g *group) {
	switch {
	case c.metadataRead.known || g.id != record.MetadataGroup:
	case g.raft.role == RoleLeader && g.raft.serving:
		c.metadataRead = metadataReadIndex{known: true, index: g.pos.committed}
	case g.raft.role == RoleFollower && g.raft.lead != 0 &&
		(c.metadataRead.requestedAt == 0 || c.now >= c.metadataRead.requestedAt+c.cfg.Timing.Tick):
		c.metadataRead.requestedAt = max(c.now, 1) // 0 means never
		c.guard(g, func() { g.raft.node.ReadIndex(c.metadataReadContext()) })
		c.markDirty(g, true)
	}
}

// metadataReadContext distinguishes this ReadIndex request from those of confirm.
func (c *Core) metadataReadContext() []byte {
	return binary.BigEndian.AppendUint64(nil, uint64(c.cfg.Boot))
}

// readStates takes the answers to ReadIndex.
func (c *Core) readStates(g *group, states []raft.ReadState) {
	c.confirmed(g, states)
	for _, s := range states {
		if g.id == record.MetadataGroup && !c.metadataRead.known && bytes.Equal(s.RequestCtx, c.metadataReadContext()) {
			c.metadataRead = metadataReadIndex{known: true, index: s.Index}
		}
	}
}

// mayCreate reports whether an assignment is recent enough to create a replica from.
func (c *Core) mayCreate(a *Assignment) bool {
	return a.AsOf == 0 || (c.metadataRead.known && a.AsOf >= c.metadataRead.index)
}
