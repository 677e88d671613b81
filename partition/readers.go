package partition

import (
	"slices"
	"time"

	pb "go.etcd.io/raft/v3/raftpb"

	"edged/record"
)

// A follower hears how far a partition is committed with the next append or heartbeat, up to 300 ms
// later: a message for each commit would wake it twice for each record. Where somebody waits to read
// from a follower, it asks for those messages by a mark in its append answers. Nodes that do not know
// the mark ignore it.

// readersFor is how long after the last waiting reader a follower goes on asking: readers come back.
const readersFor = 5 * time.Second

var readersMark = []byte{1}

// markReaders adds the mark to an append answer if somebody waits to read here.
func (c *Core) markReaders(g *group, m *pb.Message) {
	if m.GetType() != pb.MsgAppResp || g.raft.role != RoleFollower {
		return
	}
	if g.part.awaited() {
		g.turn.readersUntil = c.now + readersFor
	}
	if c.now < g.turn.readersUntil {
		m.Context = readersMark
	}
}

// hearReaders takes the mark of a follower.
func (g *group) hearReaders(m *pb.Message) {
	if i, ok := g.place(m.GetFrom()); ok {
		g.conf.readers[i] = len(m.GetContext()) > 0
	}
	m.Context = nil
}

// hasReaders reports whether a follower asked to learn of each commit.
func (g *group) hasReaders(replica uint64) bool {
	i, ok := g.place(replica)
	return ok && g.conf.readers[i]
}

// place returns the place of a replica's node in conf.nodes.
func (g *group) place(replica uint64) (int, bool) {
	return slices.BinarySearch(g.conf.nodes, record.ReplicaID(replica).Node())
}
