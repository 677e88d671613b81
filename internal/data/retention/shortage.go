package retention

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"edged/partition"
	"edged/record"
)

// A node that is short of disk space reports that to all nodes every second. They answer for the partitions that they
// lead. A node with room sends nothing. This keeps a shortage one node's problem:
//
//   - A full node learns the log starts that it cannot learn from the logs, and trims its replicas.
//   - A cramped replica (see compact_room.go) takes no batches while the others are a majority, and does not lead.
//   - A leader refuses values only if a majority of the replicas is cramped.

const (
	// maxShort bounds the partitions in one call or answer.
	maxShort = 2048
	// shortageTTL is how long the report of another node counts.
	shortageTTL = 5 * time.Second
	// handOverAfter is how many reports in a row name a leader as cramped before it hands over. A pass may end that
	// sooner.
	handOverAfter = 5
)

// Shortage is the report of a node.
type Shortage struct {
	Full    bool
	Cramped []record.GroupID
}

// Relief is the answer of a leader.
type Relief struct {
	LogStarts map[record.GroupID]record.Offset // for a full node
	Spared    []record.GroupID                 // cramped replicas that their majority does not need
}

// shortages holds the reports of the other nodes, one for each.
type shortages struct {
	sharing atomic.Bool // runSharing runs

	mu sync.RWMutex
	of map[record.NodeID]reported
}

type reported struct {
	Shortage
	at time.Time
}

func (s *shortages) put(from record.NodeID, r Shortage) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.of == nil {
		s.of = map[record.NodeID]reported{}
	}
	s.of[from] = reported{r, time.Now()}
	maps.DeleteFunc(s.of, func(_ record.NodeID, r reported) bool {
		return !r.Full && len(r.Cramped) == 0 || time.Since(r.at) > shortageTTL
	})
}

// lacksRoom reports whether another node has said that it is full, or that its replica of a group is cramped.
func (s *shortages) lacksRoom(node record.NodeID, g record.GroupID) bool {
	s.mu.RLock()
	defer s.mu.RUnlock()
	r, ok := s.of[node]
	return ok && time.Since(r.at) <= shortageTTL && (r.Full || slices.Contains(r.Cramped, g))
}

// LacksRoom reports whether another node has reported that it is full, or that its replica of a group is cramped.
func (m *Manager) LacksRoom(node record.NodeID, g record.GroupID) bool {
	return m.shortages.lacksRoom(node, g)
}

// IsFull reports whether the disk of a node is full. For another node that is its last report.
func (m *Manager) IsFull(node record.NodeID) bool {
	if node == m.view.Self() {
		return m.board.Disk.Full()
	}
	return m.shortages.lacksRoom(node, record.MetadataGroup) // which is never cramped
}

// StartSharing starts runSharing if this node is short of space, unless it runs.
func (m *Manager) StartSharing() {
	short := m.board.Disk.Full() || len(m.compactor.crampedGroups()) > 0
	if short && m.shortages.sharing.CompareAndSwap(false, true) {
		m.node.Go(m.runSharing)
	}
}

// runSharing reports the shortage of this node for as long as it lasts, and once that it is over.
func (m *Manager) runSharing() {
	defer m.shortages.sharing.Store(false)
	var reports map[record.GroupID]int // in a row that named a cramped replica
	for {
		cramped := m.compactor.crampedGroups()
		own := Shortage{m.board.Disk.Full(), cramped[:min(len(cramped), maxShort)]}
		m.shareShortage(own)
		before := reports
		reports = map[record.GroupID]int{}
		for _, g := range own.Cramped {
			if reports[g] = before[g] + 1; reports[g] >= handOverAfter {
				m.handOverCramped(g)
			}
		}
		if m.sleep(FullInterval) != nil || !own.Full && len(own.Cramped) == 0 {
			return
		}
		m.view.Host().LookForRoom()
	}
}

// shareShortage sends a report to all connected nodes, and acts on their answers.
func (m *Manager) shareShortage(own Shortage) {
	ctx, cancel := context.WithTimeout(m.ctx, callTimeout)
	defer cancel()
	nodes := slices.Collect(maps.Keys(m.view.Up()))
	answers := make([]Relief, len(nodes))
	var calls sync.WaitGroup
	for i, to := range nodes {
		calls.Go(func() {
			if to == m.view.Self() {
				answers[i] = m.reliefFor(to, own)
				return
			}
			var err error
			if answers[i], err = callShortage.Send(ctx, m.peers, to, own); err != nil {
				// The next report follows. A shortage that lasts is a stall: see SpaceBlocked and CompactionBlocked.
				m.log.Debug("a report of missing disk space was not delivered", "node", to, "err", err)
			}
		})
	}
	calls.Wait()
	spared := map[record.GroupID]bool{}
	for _, a := range answers {
		for _, g := range a.Spared {
			spared[g] = true
		}
		for g, start := range a.LogStarts {
			if err := m.trimReplica(g, start); err != nil && !errors.Is(err, record.ErrBusy) {
				m.reportBlocked(g, fmt.Errorf("the replica on this full disk was not trimmed: %w", err), checkDisk)
			}
		}
	}
	m.view.Host().Inspect(func(c *partition.Core) { c.SetSpared(spared) })
}

// trimReplica deletes the records of this node's replica before a log start that its leader has decided.
func (m *Manager) trimReplica(g record.GroupID, start record.Offset) error {
	part := m.view.Host().Lookup(g)
	if part == nil {
		return nil
	}
	if start = min(start, part.Readable()); start <= part.LogStart() {
		return nil
	}
	base, err := m.store.BaseAt(g, start)
	if err == nil {
		m.view.Host().Inspect(func(c *partition.Core) { err = c.Trim(g, base) })
	}
	return err
}

// HandleShortage takes the report of another node.
func (m *Manager) HandleShortage(from record.NodeID, report Shortage) (Relief, error) {
	if m.view.Host() == nil {
		return Relief{}, record.ErrNotReady
	}
	report.Cramped = report.Cramped[:min(len(report.Cramped), maxShort)]
	m.shortages.put(from, report)
	return m.reliefFor(from, report), nil
}

func (m *Manager) reliefFor(node record.NodeID, report Shortage) (r Relief) {
	if report.Full {
		m.view.Host().Inspect(func(c *partition.Core) { r.LogStarts = c.LogStartsFor(node, maxShort) })
	}
	for _, g := range report.Cramped {
		if _, majority := m.votersWithRoom(g); majority {
			r.Spared = append(r.Spared, g)
		}
	}
	return r
}

// votersWithRoom returns the voters of a group led here that are connected, in sync and have room for values, and whether
// they are a majority.
func (m *Manager) votersWithRoom(g record.GroupID) (nodes []record.NodeID, majority bool) {
	part := m.view.Host().Lookup(g)
	at, known := m.view.Picture().Group(g)
	if part == nil || !known || part.View().Role != partition.RoleLeader {
		return nil, false
	}
	v, up := part.View(), m.view.Up()
	for _, r := range v.Voters {
		short := m.LacksRoom(r.Node(), g)
		if r == v.Replica {
			short = m.board.Disk.Full() || m.compactor.cramped(at.Topic, g)
		}
		if up[r.Node()] && !short && !slices.Contains(v.Lagging, r) {
			nodes = append(nodes, r.Node())
		}
	}
	return nodes, len(nodes) > len(v.Voters)/2
}

// shortVoter returns another node that votes in a group and lacks room for it, record.NoNode if there is none.
func (m *Manager) shortVoter(g record.GroupID) record.NodeID {
	if part := m.view.Host().Lookup(g); part != nil {
		for _, r := range part.View().Voters {
			if m.LacksRoom(r.Node(), g) {
				return r.Node()
			}
		}
	}
	return record.NoNode
}

// handOverCramped gives a group to a node with room, if it is led here and the others are a majority.
func (m *Manager) handOverCramped(g record.GroupID) {
	if nodes, majority := m.votersWithRoom(g); majority {
		// After a failure the next report tries again, and CompactionBlocked names the replica meanwhile.
		m.view.Host().Transfer(g, nodes[0], func(error) {})
	}
}
