package resync

import (
	"maps"
	"slices"

	"edged/internal/cluster/lineage"
	"edged/metadata"
	"edged/record"
)

const (
	// maxRuns bounds the runs that a node remembers of itself. An image that is started more often than that before it
	// meets a peer can go unnoticed here.
	maxRuns = 1024
	// recentStarts is for how many of the last runs the ends of the logs are kept, beside those that pinned lists.
	recentStarts = 4
	// maxSeen bounds the other nodes that are remembered. Removed ones stay while there is room, because two members may
	// still disagree about them.
	maxSeen = metadata.MaxNodes
)

// state is what a node stores about its own disk and those of its peers. Its methods are pure.
type state struct {
	Node record.NodeID                     `json:"node"` // a directory with a new identity starts over
	Own  lineage.Lineage                   `json:"own"`
	Seen map[record.NodeID]lineage.Lineage `json:"seen"`
	// Met has the last own run that was connected with each peer.
	Met map[record.NodeID]uint32 `json:"met"`
	// Ends has where the logs ended at the start of some own runs, always of the first.
	Ends map[uint32]logEnds `json:"ends"`
	// Old is set from the moment that the node learns that its disk lacks writes, until it has resynced.
	Old *verdict `json:"old,omitempty"`
	// Floors stay until their replicas have reached them.
	Floors logEnds `json:"floors,omitempty"`
}

type logEnds map[record.GroupID]logEnd

type logEnd struct {
	lineage.Position
	Replica record.ReplicaID `json:"replica"`
	Next    record.Offset    `json:"next,omitempty"`
}

// verdict says since when a disk has its own history.
type verdict struct {
	// Since is the first run that the cluster does not know, or 0 for the next one.
	Since uint32 `json:"since"`
}

func newState(node record.NodeID) state {
	return state{Node: node, Seen: map[record.NodeID]lineage.Lineage{}, Met: map[record.NodeID]uint32{}, Ends: map[uint32]logEnds{}}
}

// begin ends the last run and adds a new one, both at the store's sequence number.
func (s *state) begin(id uint32, sequence uint64, ends logEnds) {
	// The store is behind this file after a repair, or if only the store was put back.
	runs := slices.DeleteFunc(s.Own.Runs, func(r lineage.Run) bool { return r.Start > sequence })
	if len(runs) > 0 {
		runs[len(runs)-1].End = sequence
	}
	s.Own.Runs = append(runs, lineage.Run{ID: id, Start: sequence, End: sequence})
	if s.Ends[id] = ends; s.Old != nil && s.Old.Since == 0 {
		s.Old.Since = id
	}
	pinned := s.pinned()
	if len(s.Own.Runs) > maxRuns {
		i := slices.IndexFunc(s.Own.Runs, func(r lineage.Run) bool { return !pinned[r.ID] })
		s.Own.Runs = slices.Delete(s.Own.Runs, i, i+1)
	}
	maps.DeleteFunc(s.Ends, func(id uint32, _ logEnds) bool { return !pinned[id] })
	maps.DeleteFunc(s.Floors, func(g record.GroupID, floor logEnd) bool {
		return ends[g].Replica != floor.Replica || !ends[g].Before(floor.Position)
	})
}

// pinned returns the runs at which this disk may turn out to have left the cluster's history.
func (s *state) pinned() map[uint32]bool {
	runs, met := s.Own.Runs, slices.Collect(maps.Values(s.Met))
	pinned := map[uint32]bool{}
	for i, r := range runs {
		pinned[r.ID] = i == 0 || i >= len(runs)-recentStarts || slices.Contains(met, r.ID) || slices.Contains(met, runs[i-1].ID) ||
			s.Old != nil && s.Old.Since == r.ID
	}
	return pinned
}

func (s *state) indexOf(run uint32) int {
	return slices.IndexFunc(s.Own.Runs, func(r lineage.Run) bool { return r.ID == run })
}

// convict records that a peer has seen writes that this disk lacks. Of several peers, the one that shares the most of
// this disk's history counts. It reports whether the state has changed.
func (s *state) convict(peer record.NodeID, seen lineage.Lineage) bool {
	runs := s.Own.Runs
	first := s.indexOf(s.Met[peer]) + 1
	for i, r := range runs {
		if seen.Has(r.ID) {
			first = max(first, i+1)
		}
	}
	// If an image was taken during the last shared run and has taken this disk's place, the rest of that run is not shared.
	if first > 0 && lineage.Forked(lineage.Lineage{Incarnation: s.Own.Incarnation, Runs: runs[first-1 : first]}, seen) {
		first--
	}
	if s.Old != nil && first <= s.firstUnshared() {
		return false
	}
	if s.Old = (&verdict{}); first < len(runs) {
		s.Old.Since = runs[first].ID
	}
	return true
}

// firstUnshared returns the index of the verdict's run.
func (s *state) firstUnshared() int {
	if s.Old.Since == 0 {
		return len(s.Own.Runs)
	}
	return max(s.indexOf(s.Old.Since), 0)
}

// sharedEnds returns where the logs ended when this disk left the cluster's history, or earlier if that is not kept.
func (s *state) sharedEnds() logEnds {
	for i := min(s.firstUnshared(), len(s.Own.Runs)-1); i >= 0; i-- {
		if ends, ok := s.Ends[s.Own.Runs[i].ID]; ok {
			return ends
		}
	}
	return nil
}

// see takes a connected peer's account of itself. newRun reports whether either node is in another run than before.
func (s *state) see(peer record.NodeID, l lineage.Lineage, isMember func(record.NodeID) bool) (newRun bool) {
	known, ok := s.Seen[peer]
	if !ok && len(s.Seen) >= maxSeen {
		maps.DeleteFunc(s.Seen, func(id record.NodeID, _ lineage.Lineage) bool { return !isMember(id) })
	}
	if !l.Continues(known) {
		return false
	}
	newRun = known.Last().ID != l.Last().ID || s.Met[peer] != s.Own.Last().ID
	if newRun {
		maps.DeleteFunc(s.Met, func(id record.NodeID, _ uint32) bool { return !isMember(id) })
	}
	s.Seen[peer], s.Met[peer] = l, s.Own.Last().ID
	return newRun
}

// advance takes the ends of the peers' runs from the progress file.
func (s *state) advance(progress lineage.Table) {
	for id, l := range progress.Nodes {
		if runs := s.Seen[id].Runs; len(runs) > 0 && runs[len(runs)-1].ID == l.Last().ID {
			runs[len(runs)-1].End = max(runs[len(runs)-1].End, l.Last().End)
		}
	}
}

// resynced ends the verdict. The healthy nodes' accounts of the others replace this disk's, which may name old images.
func (s *state) resynced(reports map[record.NodeID]report, ends, floors logEnds) {
	clear(s.Met)
	clear(s.Seen)
	var seen []lineage.Lineage
	for from, r := range reports {
		for id, l := range r.History.Nodes {
			switch {
			case from == s.Node:
			case id == s.Node:
				seen = append(seen, l)
			case !r.Old && l.Continues(s.Seen[id]):
				s.Seen[id] = l
			}
		}
	}
	s.Own, s.Old, s.Floors = s.Own.Next(seen), nil, floors
	s.Ends = map[uint32]logEnds{s.Own.Last().ID: ends}
}
