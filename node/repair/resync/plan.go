package resync

import (
	"fmt"
	"maps"
	"slices"

	"edged/internal/lineage"
	"edged/internal/quorum"
	"edged/node/metadata"
	"edged/partition"
	"edged/record"
)

// This file decides how an old disk rejoins its cluster. It is pure: survey.go collects the facts, and resync.go
// carries the plan out.

// Takeover asks a node to recover the groups in which old disks may have committed entries without the other nodes.
type Takeover struct {
	// Term, if not 0, is the term in which the node's copy of the metadata becomes the only member.
	Term       record.Epoch
	Partitions []Rescue
}

// Rescue names the replica with which a partition continues.
type Rescue struct {
	Group record.GroupID
	Node  record.NodeID
	// Term is the highest term that any replica knows.
	Term record.Epoch
	// Next and LastTerm say where the replica's log ends in the cluster's history.
	Next     record.Offset
	LastTerm record.Epoch
	// Outdated is true if the log says nothing about the offsets and terms that the cluster has given out.
	Outdated bool
	Internal bool
}

// plan is how an old disk rejoins its cluster.
type plan struct {
	replicas []replicaPlan
	// remove has the replicas that the metadata no longer knows. The lost disk has carried out their tombstones.
	remove []record.GroupID
	// successors has an entry for each log of this disk that does not go on itself. The entry names the node whose log
	// goes on instead, or is record.NoNode. The log must pass the gate of package discard before the plan is carried
	// out.
	successors map[record.GroupID]record.NodeID

	takeover Takeover
	// coordinator is the node that gets the takeover.
	coordinator record.NodeID
}

// replicaPlan makes one replica safe to start.
type replicaPlan struct {
	group   record.GroupID
	replica record.ReplicaID
	kind    partition.MachineKind
	class   uint8
	// empty is true if the replica's log is discarded, or if the replica is created.
	empty bool
	// term lies above all terms in which the lost disk may have voted or acknowledged.
	term  uint64
	floor lineage.Position
}

// plan returns how this node rejoins. An error names what the resync waits for.
func (s *survey) plan() (plan, error) {
	p := plan{successors: map[record.GroupID]record.NodeID{}}
	if err := s.checkOldPeers(); err != nil {
		return p, err
	}
	if err := s.checkHealthyPeers(); err != nil {
		return p, err
	}
	if err := s.planMetadata(&p); err != nil {
		return p, err
	}
	planned := map[record.GroupID]bool{record.MetadataGroup: true}
	for _, held := range s.picture.ReplicasOn(s.self) {
		if err := s.planPartition(&p, held); err != nil {
			return p, err
		}
		planned[held.Partition.Group] = true
	}
	for _, g := range slices.Sorted(maps.Keys(s.reports[s.self].Replicas)) {
		if !planned[g] {
			s.planFormer(&p, g)
		}
	}
	return p, nil
}

// checkOldPeers makes sure that each other old disk reports as old. A history that the owner has given up convicts
// nobody.
func (s *survey) checkOldPeers() error {
	for _, id := range s.healthyNodes() {
		own := s.reports[id].History.Nodes[id]
		for _, other := range s.reports {
			if !other.GaveUp && own.Lacks(other.History.Nodes[id]) {
				return fmt.Errorf("%s has an old disk too, and has not noticed yet", s.name(id))
			}
		}
	}
	return nil
}

// checkHealthyPeers makes sure that the healthy nodes have one history.
//
// A node that was off since the image was taken cannot know that the image is old. Together the two may have formed a
// majority, and have changed logs. That node is then as healthy as the nodes that know the lost disk, and its logs
// differ from theirs. No rule can tell which side the owner wants.
func (s *survey) checkHealthyPeers() error {
	if !s.changedAnyLog() {
		return nil
	}
	healthy := s.healthyNodes()
	for i, first := range healthy {
		for _, second := range healthy[i+1:] {
			if s.reports[first].History.Disputed(s.reports[second].History) != record.NoNode {
				return &disputeError{first, second}
			}
		}
	}
	if slices.ContainsFunc(healthy, s.workedWithThisDisk) {
		return s.checkAllAnswered(record.MetadataGroup)
	}
	return nil
}

func (s *survey) changedAnyLog() bool {
	for _, r := range s.reports[s.self].Replicas {
		if r.Changed {
			return true
		}
	}
	return false
}

// workedWithThisDisk reports whether a node has taken this disk for current after the disk had left the cluster's
// history.
func (s *survey) workedWithThisDisk(id record.NodeID) bool {
	seen := s.reports[id].History.Nodes[s.self]
	return slices.ContainsFunc(s.unshared, func(run lineage.Run) bool { return seen.Has(run.ID) })
}

// afterRecovery returns a position that only a recovery of the replica's group reaches.
func afterRecovery(r replica) lineage.Position {
	return lineage.Position{Term: max(r.End.Term, r.Stored.Term) + metadata.TermSkip/2}
}

// planMetadata empties this node's copy unless it is the newest copy. The users, marks and assignments of an old copy
// must not come back.
func (s *survey) planMetadata(p *plan) error {
	const g = record.MetadataGroup
	best := s.newest(g, func(r replica) bool { return !r.Old })
	term := s.highestTerm(g)
	own := replicaPlan{
		group: g, replica: metadata.MetadataReplica(s.self), kind: partition.MetadataLog,
		term: term + 1, floor: best.End,
	}
	if s.countHealthy(g, best.Voters...) < quorum.Majority(len(best.Voters)) {
		if err := s.checkAllAnswered(g); err != nil {
			return err
		}
		best = s.reports[s.newestMetadata()].Replicas[g]
		own.floor = afterRecovery(best)
		p.takeover.Term = record.Epoch(term) + metadata.TermSkip
	}
	own.empty = best.ID != own.replica
	p.coordinator = best.ID.Node()
	p.replicas = append(p.replicas, own)
	return nil
}

// planPartition lets a replica catch up if the healthy replicas hold all that was committed. Otherwise the partition is
// recovered from one log.
func (s *survey) planPartition(p *plan, held metadata.Held) error {
	part := held.Partition
	g := part.Group
	stored := s.reports[s.self].Replicas[g]
	best := s.newestHealthy(part)
	own := replicaPlan{group: g, replica: held.Replica, class: held.Topic.Class, term: s.highestTerm(g) + 1}
	if held.Topic.Internal() {
		own.kind = partition.GroupsLog
	}

	order, recovering := s.picture.RecoveryOf(g)
	marksKnown := p.takeover.Term == 0
	var goesOn record.ReplicaID
	var follows bool // The log is a prefix of the log that goes on, so the replica can catch up.
	switch {
	case recovering:
		goesOn = order.Replica
		own.floor = lineage.Position{Term: uint64(order.Term)}
	case s.intact(part, best, marksKnown):
		goesOn = best.ID
		follows = !stored.Changed && !stored.Damaged
		own.floor = best.End
		if held.Topic.Configs.Durability == metadata.Relaxed {
			own.floor.Index = 0 // A power cut may shorten the healthy log.
		}
	default:
		chosen, err := s.planRescue(p, held)
		if err != nil {
			return err
		}
		goesOn = chosen.ID
		own.floor = afterRecovery(chosen)
	}

	sameReplica := stored.ID == held.Replica && s.isOfTopic(g, stored)
	if sameReplica && goesOn == held.Replica {
		p.replicas = append(p.replicas, own)
		return nil
	}
	own.empty = !sameReplica || !follows
	p.replicas = append(p.replicas, own)
	if stored.ID != 0 {
		p.successors[g] = s.successor(g, goesOn)
	}
	return nil
}

// planRescue adds the recovery of a partition to the takeover, and returns the replica that goes on. If no node has a
// log, the result is the zero replica and the partition begins again on this node.
func (s *survey) planRescue(p *plan, held metadata.Held) (replica, error) {
	g := held.Partition.Group
	for _, id := range holders(held.Partition) {
		if err := s.checkAnswered(g, id.Node()); err != nil {
			return replica{}, err
		}
	}
	chosen, rivals := s.chooseLog(held.Partition)
	for _, rival := range rivals {
		if !s.covered[contest{g, chosen.ID.Node(), rival}] {
			return replica{}, &disputeError{chosen.ID.Node(), rival}
		}
	}
	rescue := Rescue{
		Group: g, Node: chosen.ID.Node(), Term: record.Epoch(s.highestTerm(g)),
		Next: chosen.Next, LastTerm: record.Epoch(chosen.End.Term),
		Outdated: chosen.ID == 0 || chosen.Old || chosen.Unfinished, Internal: held.Topic.Internal(),
	}
	if chosen.ID == 0 {
		if s.reports[s.self].Replicas[g].Damaged {
			return replica{}, fmt.Errorf("the only replica of %s/%d is damaged; "+
				"save it with `edgectl dump`, and delete the topic", held.Topic.Name, held.Number)
		}
		rescue.Node = s.self
	}
	p.takeover.Partitions = append(p.takeover.Partitions, rescue)
	return chosen, nil
}

// planFormer plans a log that the cluster no longer assigns to this node.
func (s *survey) planFormer(p *plan, g record.GroupID) {
	stored := s.reports[s.self].Replicas[g]
	p.successors[g] = record.NoNode
	if at, exists := s.picture.Group(g); exists {
		p.successors[g] = s.successor(g, s.newestHealthy(at.Partition).ID)
	}
	tombstone := metadata.Tombstone{Group: g, Replica: stored.ID}
	if stored.Damaged || !slices.Contains(s.picture.Tombstones(s.self), tombstone) {
		p.remove = append(p.remove, g)
		return
	}
	// The replica stays until the node carries out the tombstone. Its records go now, while their history is known.
	p.replicas = append(p.replicas, replicaPlan{
		group: g, replica: stored.ID, empty: stored.Stored.Next > 0,
		term: stored.Term + 1, floor: afterRecovery(stored),
	})
}

// successor returns the node with whose log this node's log of a group can be compared, or record.NoNode.
func (s *survey) successor(g record.GroupID, goesOn record.ReplicaID) record.NodeID {
	node := goesOn.Node()
	other, answered := s.reports[node].Replicas[g]
	if node == s.self || !answered || other.ID != goesOn || !s.isOfTopic(g, s.reports[s.self].Replicas[g]) {
		return record.NoNode
	}
	return node
}

// intact reports whether a healthy replica was part of every majority of a partition. One of two replicas is enough
// only if the metadata has every mark, because the other replica may have continued alone.
func (s *survey) intact(part *metadata.Partition, best replica, marksKnown bool) bool {
	inEveryMajority := func(voters []record.ReplicaID) bool {
		healthy := s.countHealthy(part.Group, voters...)
		half := 2*healthy == len(voters)
		return healthy >= quorum.Majority(len(voters)) || (half && marksKnown)
	}
	winnerHealthy := !part.Marked() || s.countHealthy(part.Group, part.Mark.Winner) == 1
	return best.ID != 0 && inEveryMajority(part.VotersBeforeMove()) && inEveryMajority(best.Voters) && winnerHealthy
}

// checkAllAnswered returns an error if any node may have a newer log of a group than the survey shows.
func (s *survey) checkAllAnswered(g record.GroupID) error {
	for _, n := range s.picture.NodesSorted() {
		if s.picture.Retired(n) {
			continue // It has given all its replicas to a spare.
		}
		if err := s.checkAnswered(g, n.ID); err != nil {
			return err
		}
	}
	return nil
}

// checkAnswered returns an error if a node may have a newer log of a group than the survey shows.
func (s *survey) checkAnswered(g record.GroupID, id record.NodeID) error {
	r, answered := s.reports[id]
	if !answered && s.picture.Node(id) != nil {
		return fmt.Errorf("it waits for %s, which may have newer records", s.name(id))
	}
	if r.Replicas[g].Damaged && id != s.self {
		return fmt.Errorf("%s has a damaged replica, which may have newer records", s.name(id))
	}
	return nil
}
