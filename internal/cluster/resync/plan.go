package resync

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"edged/internal/base/sorting"
	"edged/internal/cluster/lineage"
	"edged/internal/cluster/split"
	"edged/metadata"
	"edged/partition"
	"edged/record"
)

// Takeover asks a node to recover the groups in which old disks may have committed entries without the others.
type Takeover struct {
	// Term, if not 0, is the term in which the node's copy of the metadata becomes the only member.
	Term       record.Epoch
	Partitions []Rescue
}

// Rescue names the replica with which a partition continues.
type Rescue struct {
	Group    record.GroupID
	Node     record.NodeID
	Term     record.Epoch  // the highest that any replica knows
	Next     record.Offset // the end of its log
	LastTerm record.Epoch  // of its last entry
	// Outdated means that it says nothing about the offsets and terms that were given out.
	Outdated bool
	Internal bool
}

// plan is how an old disk rejoins its cluster.
type plan struct {
	replicas []replicaPlan
	// remove has the replicas that the metadata no longer knows. The lost disk has carried out their tombstones.
	remove      []record.GroupID
	takeover    Takeover
	coordinator record.NodeID // gets the takeover
	fork        *ForkError    // if set, the node stops after the takeover, and its disk stays as it is
}

// replicaPlan makes one replica safe to start.
type replicaPlan struct {
	group   record.GroupID
	replica record.ReplicaID
	kind    partition.MachineKind
	class   uint8
	empty   bool   // its log is discarded, or it is created
	term    uint64 // above all terms in which the lost disk may have voted or acknowledged
	floor   lineage.Position
}

// ForkError means that an old disk has gone on without the cluster, so that catching up could drop acknowledged records.
type ForkError struct {
	Records  int64 // that it has taken since
	Ranges   []split.Range
	Contacts []string // native addresses of the other nodes
}

func (e *ForkError) Error() string {
	return fmt.Sprintf("this node's disk has another history than the cluster, with %d records of its own", e.Records)
}

// survey is all that a resync is planned from. Its methods are pure.
type survey struct {
	self     record.NodeID
	reports  map[record.NodeID]report // its own too
	picture  *metadata.Picture        // of the newest copy of the metadata
	unshared []lineage.Run            // its runs that the cluster does not know; at least the current one
	taken    map[split.Range]int64    // the records of those runs
}

// best returns the newest log among those that ok accepts, and the highest term of all. Every node chooses the same one.
func (s *survey) best(g record.GroupID, ok func(replica) bool) (best replica, term uint64) {
	for _, id := range slices.Sorted(maps.Keys(s.reports)) {
		r, has := s.reports[id].Replicas[g]
		if term = max(term, r.Term); !has || r.Damaged || !ok(r) {
			continue
		}
		if best.ID == 0 || best.End.Before(r.End) || best.End == r.End && best.Old && !r.Old {
			best = r
		}
	}
	return best, term
}

// newestMetadata returns the node with the newest copy of the metadata.
func (s *survey) newestMetadata() record.NodeID {
	best, _ := s.best(record.MetadataGroup, func(replica) bool { return true })
	return best.ID.Node()
}

// healthy counts the replicas that have answered, and hold all that they ever acknowledged.
func (s *survey) healthy(g record.GroupID, ids ...record.ReplicaID) (count int) {
	for _, id := range ids {
		if r, ok := s.reports[id.Node()]; ok && !r.Old && !r.Replicas[g].Old && !r.Replicas[g].Damaged {
			count++
		}
	}
	return count
}

// plan returns an error that names what the resync waits for.
func (s *survey) plan() (plan, error) {
	if err := s.checkPeers(); err != nil {
		return plan{}, err
	}
	p, err := s.planReplicas()
	fork := s.fork()
	switch {
	case fork == nil:
		return p, err
	case err != nil || s.misled() || s.reports[p.coordinator].Old:
		return plan{fork: fork}, nil
	}
	// The healthy nodes must not wait for a node that stops.
	p.takeover.Partitions = slices.DeleteFunc(p.takeover.Partitions, func(r Rescue) bool { return s.reports[r.Node].Old })
	return plan{fork: fork, takeover: p.takeover, coordinator: p.coordinator}, nil
}

func (s *survey) planReplicas() (p plan, err error) {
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
	for g, r := range s.reports[s.self].Replicas {
		switch {
		case planned[g]:
		case !r.Damaged && slices.Contains(s.picture.Tombstones(s.self), metadata.Tombstone{Group: g, Replica: r.ID}):
			p.replicas = append(p.replicas, replicaPlan{group: g, replica: r.ID, term: r.Term + 1, floor: afterRecovery(r)})
		default:
			p.remove = append(p.remove, g)
		}
	}
	return p, nil
}

// checkPeers makes sure that each other old disk reports as one.
func (s *survey) checkPeers() error {
	for id, r := range s.reports {
		for _, other := range s.reports {
			if !r.Old && r.History.Nodes[id].Lacks(other.History.Nodes[id]) {
				return fmt.Errorf("%s has an old disk too, and has not noticed yet", s.name(id))
			}
		}
	}
	return nil
}

// fork returns nil unless this disk may hold the only copy of records, or has changed healthy ones.
func (s *survey) fork() *ForkError {
	own := s.reports[s.self]
	fork := new(ForkError)
	recovered := false
	for g, r := range own.Replicas {
		best, _ := s.best(g, func(replica) bool { return true })
		recovered = recovered || !best.End.Before(afterRecovery(r))
	}
	dropped := false
	for r, count := range s.taken {
		fork.Records, fork.Ranges = fork.Records+count, append(fork.Ranges, r)
		dropped = dropped || count > 0 && !s.onlyHere(r.Group)
	}
	sorting.By(fork.Ranges, func(a, b split.Range) int { return cmp.Compare(a.Group, b.Group) })
	if dropped || s.misled() {
		return fork
	}
	incarnation := own.History.Nodes[s.self].Incarnation
	for _, r := range s.reports {
		seen := r.History.Nodes[s.self]
		// An image has taken the place of this very disk, and the recovery has cut off what only this one held.
		replaced := seen.Incarnation > incarnation && s.unshared[0].Start >= seen.ReachedIn(incarnation)
		if replaced && recovered {
			return fork
		}
	}
	return nil
}

// misled reports whether logs have changed while a node took this disk for current. That node shares its history.
func (s *survey) misled() bool {
	changed := slices.ContainsFunc(slices.Collect(maps.Values(s.reports[s.self].Replicas)), func(r replica) bool { return r.Changed })
	for _, r := range s.reports {
		if !r.Old && slices.ContainsFunc(s.unshared, func(run lineage.Run) bool { return r.History.Nodes[s.self].Has(run.ID) }) {
			return changed
		}
	}
	return false
}

// onlyHere reports whether this disk has the only replica of a partition, which is then kept whole.
func (s *survey) onlyHere(g record.GroupID) bool {
	at, ok := s.picture.Group(g)
	own := s.reports[s.self].Replicas[g]
	return ok && own.End.Index > 0 && slices.Equal(slices.Concat(at.Partition.Replicas, at.Partition.Removing), []record.ReplicaID{own.ID})
}

// afterRecovery returns a position that only a recovery of the replica's group reaches.
func afterRecovery(r replica) lineage.Position {
	return lineage.Position{Term: r.End.Term + metadata.TermSkip/2}
}

// planMetadata empties this copy unless it is the newest: its users, marks and assignments must not come back.
func (s *survey) planMetadata(p *plan) error {
	const g = record.MetadataGroup
	best, term := s.best(g, func(r replica) bool { return !r.Old })
	own := replicaPlan{group: g, replica: metadata.MetadataReplica(s.self), kind: partition.MetadataLog, term: term + 1, floor: best.End}
	if 2*s.healthy(g, best.Voters...) <= len(best.Voters) {
		for _, n := range s.picture.NodesSorted() {
			if err := s.checkAnswered(g, n.ID); err != nil {
				return err
			}
		}
		best = s.reports[s.newestMetadata()].Replicas[g]
		own.floor, p.takeover.Term = afterRecovery(best), record.Epoch(term)+metadata.TermSkip
	}
	p.coordinator, own.empty = best.ID.Node(), best.ID != own.replica
	p.replicas = append(p.replicas, own)
	return nil
}

// planPartition lets a replica catch up if the healthy ones hold all that was committed. Otherwise the partition is
// recovered from its newest log.
func (s *survey) planPartition(p *plan, held metadata.Held) error {
	part, g := held.Partition, held.Partition.Group
	holders := slices.Concat(part.Replicas, part.Removing)
	best, term := s.best(g, func(r replica) bool { return !r.Old && slices.Contains(holders, r.ID) })
	own := replicaPlan{group: g, replica: held.Replica, class: held.Topic.Class, term: term + 1, floor: best.End}
	if held.Topic.Internal() {
		own.kind = partition.GroupsLog
	}
	if held.Topic.Configs.Durability == metadata.Relaxed {
		own.floor.Index = 0 // a power cut may shorten that log
	}
	if order, open := s.picture.RecoveryOf(g); open {
		best.ID, own.floor = order.Replica, lineage.Position{Term: uint64(order.Term)}
	} else if !s.intact(part, best, p.takeover.Term == 0) {
		for _, id := range holders {
			if err := s.checkAnswered(g, id.Node()); err != nil {
				return err
			}
		}
		best, _ = s.best(g, func(r replica) bool { return r.End.Index > 0 && slices.Contains(holders, r.ID) })
		r := Rescue{Group: g, Node: best.ID.Node(), Term: record.Epoch(term), Next: best.Next, LastTerm: record.Epoch(best.End.Term),
			Outdated: best.ID == 0 || best.Old || best.Unfinished, Internal: held.Topic.Internal()}
		if best.ID == 0 && s.reports[s.self].Replicas[g].Damaged {
			return fmt.Errorf("the only replica of %s/%d is damaged; save it with `edgectl dump`, and delete the topic", held.Topic.Name, held.Number)
		} else if best.ID == 0 {
			r.Node = s.self
		}
		own.floor, p.takeover.Partitions = afterRecovery(best), append(p.takeover.Partitions, r)
	}
	stored := s.reports[s.self].Replicas[g]
	own.empty = stored.ID != held.Replica || (stored.Changed || stored.Damaged) && best.ID != held.Replica
	p.replicas = append(p.replicas, own)
	return nil
}

// intact reports whether a healthy replica was part of every majority of a partition. One of two is enough only if the
// metadata has every mark.
func (s *survey) intact(part *metadata.Partition, best replica, marksKnown bool) bool {
	covered := func(voters []record.ReplicaID) bool {
		healthy := s.healthy(part.Group, voters...)
		return 2*healthy > len(voters) || 2*healthy == len(voters) && marksKnown
	}
	return best.ID != 0 && covered(part.VotersBeforeMove()) && covered(best.Voters) &&
		(!part.Marked() || s.healthy(part.Group, part.Mark.Winner) == 1)
}

// checkAnswered returns an error if a node may have a newer log of a group than the survey shows.
func (s *survey) checkAnswered(g record.GroupID, id record.NodeID) error {
	switch r, answered := s.reports[id]; {
	case !answered && s.picture.Node(id) != nil:
		return fmt.Errorf("it waits for %s, which may have newer records", s.name(id))
	case r.Replicas[g].Damaged && id != s.self:
		return fmt.Errorf("%s has a damaged replica, which may have newer records", s.name(id))
	}
	return nil
}

func (s *survey) name(id record.NodeID) string {
	if n := s.picture.Node(id); n != nil {
		return n.Name
	}
	return "node " + id.String()
}
