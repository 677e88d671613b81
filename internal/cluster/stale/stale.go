// Package stale keeps partitions with two voters going when one fails. Decide is pure, and a Marker carries out its steps.
//
// A replica whose fellow voter is unfit proposes a mark. When its copy of the metadata shows that it has won, it
// continues alone. When the other votes again and has caught up, it clears the mark.
package stale

import (
	"edged/metadata"
	"edged/partition"
	"edged/record"
)

// Steps is what a node should do now. Each step may be repeated, delayed or lost.
type Steps struct {
	Mark     []metadata.GroupMark // for metadata.MarkStale
	Continue []metadata.GroupMark // for partition.ContinueAlone
	Clear    []metadata.GroupMark // for metadata.ClearStale
	// Barred are the stranded replicas that may not win: they are stale themselves, or in an unfinished move.
	Barred []partition.Stranded
	// Won are the marks that this node has carried out, and that wait for the stale replica.
	Won []metadata.GroupMark
}

// Decide returns the next steps of a node. view returns the state of the node's replica of a group.
func Decide(p *metadata.Picture, self record.NodeID, stranded []partition.Stranded, view func(record.GroupID) *partition.View) Steps {
	var steps Steps
	if !p.Enabled(record.StaleMarks) {
		return steps
	}
	waits := map[record.GroupID]bool{}
	for _, s := range stranded {
		at, ok := p.Group(s.Group)
		if !ok {
			continue
		}
		waits[s.Group] = true
		standing, done := at.Partition.Mark, view(s.Group).Mark
		switch {
		case !at.Partition.MayWin(s.Replica, s.Other):
			steps.Barred = append(steps.Barred, s)
		case standing.Number <= done || standing.Stale != s.Other:
			mark := metadata.Mark{Winner: s.Replica, Stale: s.Other, Number: max(standing.Number, done) + 1}
			steps.Mark = append(steps.Mark, metadata.GroupMark{Group: s.Group, Mark: mark})
		}
	}
	for _, m := range p.Marks() {
		if m.Winner.Node() != self {
			continue
		}
		at, _ := p.Group(m.Group)
		switch v := view(m.Group); {
		case v.Replica != m.Winner || v.Role == partition.RoleDamaged:
		case v.Mark < m.Number:
			if at.Partition.MayWin(m.Winner, m.Stale) {
				steps.Continue = append(steps.Continue, m)
			}
		case v.Rejoined && !waits[m.Group] && len(at.Partition.Removing) == 0:
			steps.Clear = append(steps.Clear, m)
		default:
			steps.Won = append(steps.Won, m)
		}
	}
	return steps
}
