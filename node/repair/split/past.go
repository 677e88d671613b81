package split

import (
	"context"
	"math"
	"slices"

	"edged/internal/admin"
	"edged/node/metadata"
	"edged/record"
)

// AskPast asks a node what its cluster knows of its own past.
var AskPast = admin.Define[struct{}, Past]("past", admin.Describe)

// Past tells what a cluster has deleted from what it has never had. The zero Past knows of no deleted topic and no split.
type Past struct {
	Cluster    record.ClusterID `json:"cluster"`
	Recoveries int32            `json:"recoveries"`
	// NextGroup is greater than the group id of every partition that the cluster has ever had.
	NextGroup record.GroupID `json:"next_group"`
	// Groups has the group ids of the partitions that the cluster has now.
	Groups  []record.GroupID `json:"groups"`
	History History          `json:"history"`
	// Bridges has the names of the MQTT bridges that read each topic.
	Bridges map[string][]string `json:"bridges"`
	// ObeysMarks is true in each answer, and false in the zero Past of a user who may not ask. Only with it does
	// put-back direct records to bridges and upstream.
	ObeysMarks bool `json:"obeys_marks"`
}

// Past answers AskPast.
func (g *Guard) Past(context.Context, struct{}) (Past, error) {
	if !g.self().Serving {
		return Past{}, record.ErrNotReady // An older copy of the metadata would take new topics for deleted topics.
	}
	p := g.node.Picture()
	past := Past{
		Cluster: p.ClusterID(), Recoveries: p.RecoveryCount(), NextGroup: p.NextGroup(),
		History: g.ledger.Load().History, Bridges: map[string][]string{}, ObeysMarks: true,
	}
	for _, t := range p.Topics() {
		for _, part := range t.Partitions {
			past.Groups = append(past.Groups, part.Group)
		}
	}
	for _, b := range p.Bridges() {
		for _, setup := range b.Setups {
			for _, topic := range setup.Topics {
				past.Bridges[topic] = slices.Compact(append(past.Bridges[topic], b.Name))
			}
		}
	}
	return past, nil
}

// Standpoint is where a disk or a backup stands in the history of a cluster.
type Standpoint struct {
	Cluster    record.ClusterID `json:"cluster"`
	Recoveries int32            `json:"recoveries"`
	// Node is the node of the disk. It is 0 for a backup.
	Node record.NodeID `json:"node"`
}

// StandpointOf returns the standpoint of a copy of the metadata.
func StandpointOf(p *metadata.Picture, node record.NodeID) Standpoint {
	return Standpoint{Cluster: p.ClusterID(), Recoveries: p.RecoveryCount(), Node: node}
}

// RestoredFrom reports whether the cluster was restored from a backup of the cluster with an id in hex.
func (p Past) RestoredFrom(original string) bool {
	return slices.ContainsFunc(p.History.restoredFrom(), func(id record.ClusterID) bool {
		return id.String() == original
	})
}

// missedFrom returns the splits that the cluster has gone through since a standpoint. known is false if the standpoint
// is that of another cluster, or if the history lacks such a split.
func (p Past) missedFrom(s Standpoint) (missed History, known bool) {
	isOriginal := p.History.replaces(s.Cluster)
	if !p.IsKnown() || (s.Cluster != p.Cluster && !isOriginal) {
		return nil, false
	}
	if isOriginal { // The history begins with the restore.
		return p.History, true
	}
	for _, split := range p.History {
		if !split.isRestore() && (split.Recovery > s.Recoveries || has(split.Left, s.Node)) {
			missed = append(missed, split)
		}
	}
	return missed, len(missed) >= int(p.Recoveries-s.Recoveries)
}

// IsKnown reports whether a node has answered AskPast.
func (p Past) IsKnown() bool { return !p.Cluster.IsZero() }

// Covers reports whether the history has every split since a standpoint.
func (p Past) Covers(s Standpoint) bool {
	_, known := p.missedFrom(s)
	return known
}

// HasDeleted reports whether the cluster once had a partition that a standpoint knows, and has deleted its topic.
//
// A cluster that has gone back in time may have given the same group id to another topic. That shows while the other
// topic exists.
func (p Past) HasDeleted(s Standpoint, group record.GroupID) bool {
	missed, known := p.missedFrom(s)
	createdAfterSplit := slices.ContainsFunc(missed, func(split Split) bool { return group >= split.NextGroup })
	return known && group < p.NextGroup && !createdAfterSplit && !slices.Contains(p.Groups, group)
}

// SharedEnd returns the offset from which on a split has kept a log's records from the cluster. Without such a split the
// result is above all offsets. epochEnd returns where an epoch ends in that log, or a negative offset.
func (p Past) SharedEnd(s Standpoint, group record.GroupID, epochEnd func(record.Epoch) record.Offset) record.Offset {
	missed, _ := p.missedFrom(s) // The splits that are known count, even if others are not.
	return missed.sharedEnd(group, math.MaxInt64, epochEnd)
}
