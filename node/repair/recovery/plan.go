package recovery

import (
	"cmp"
	"slices"
	"strings"

	"edged/internal/coordinator/consumergroup"
	"edged/internal/quorum"
	"edged/internal/text/brief"
	"edged/node/cluster"
	"edged/node/metadata"
	"edged/node/repair/resync"
	"edged/partition"
	"edged/record"
	"edged/transport/wire"
)

// Readers, sessions and checkpoints may be ahead of a recovered log, and would skip new records. So its offsets jump ahead
// (law 3). How many were given is unknown.
const (
	// offsetSkip is the least jump of a replica that lacks at most the newest records.
	offsetSkip = partition.RecoveryGap
	// A replica that was never complete says nothing about offsets and terms. It continues at these values times the
	// number of recoveries, which is above what the earlier ones gave.
	emptyOffsets, emptyTerms = 1_000_000_000_000, 10 * metadata.TermSkip
)

// mostPausesNamed bounds how many paused topics and bridges a plan names.
const mostPausesNamed = 10

// ReplicaReport is what a surviving node has of one group.
type ReplicaReport struct {
	Replica             record.ReplicaID
	Damaged, Leads      bool
	Unfinished          bool // it is empty, or was still being copied
	Term                record.Epoch
	LastTerm, LastIndex uint64
	Next                record.Offset
	LastTimeMs          int64
	Gap                 record.Offset // at the end of the log, from an earlier recovery or a restore
	Voters              []record.ReplicaID
}

// compareLogs orders replicas as an election does: the greater one holds every committed entry that the other holds.
func compareLogs(a, b ReplicaReport) int {
	return cmp.Or(cmp.Compare(a.LastTerm, b.LastTerm), cmp.Compare(a.LastIndex, b.LastIndex))
}

// survey is all that a recovery is planned from. Its methods are pure.
type survey struct {
	picture *metadata.Picture
	left    map[record.NodeID]bool // the nodes that stay in the cluster
	reports map[record.GroupID][]ReplicaReport
	number  int32 // of this recovery
	// current means that the picture has every committed command, so that no stale mark is unknown.
	current bool
}

// rescue is the plan for one partition that has lost its majority.
type rescue struct {
	metadata.Location
	order   metadata.RecoverPartition // without a node if only damaged replicas are left
	from    ReplicaReport
	missing string
}

func (s *survey) hasMajority(voters []record.ReplicaID) bool {
	return quorum.Among(cluster.NodesOf(voters), s.left)
}

// best returns the surviving replica with the newest log, and the highest term of all.
func (s *survey) best(part *metadata.Partition) (best ReplicaReport, term record.Epoch) {
	for _, r := range s.reports[part.Group] {
		if !slices.Contains(heldReplicas(part), r.Replica) || !s.left[r.Replica.Node()] {
			continue
		}
		term = max(term, r.Term)
		isNewer := !r.Damaged && compareLogs(r, best) > 0
		if best.Replica == 0 || best.Damaged || isNewer {
			best = r
		}
	}
	return best, term
}

func heldReplicas(part *metadata.Partition) []record.ReplicaID {
	return slices.Concat(part.Replicas, part.Removing)
}

// canElect reports whether a partition has a leader, or gets one without the lost nodes.
func (s *survey) canElect(part *metadata.Partition, best ReplicaReport) bool {
	if order, ok := s.picture.RecoveryOf(part.Group); ok {
		return s.left[order.Replica.Node()]
	}
	if len(best.Voters) > 0 && !s.hasMajority(best.Voters) {
		return false
	}
	if best.Leads {
		return true
	}
	// The leader of a pair may have gone on alone. It then elects itself, unless a move is giving it a new voter.
	isOnlyVoter := len(best.Voters) == 1 && best.Voters[0] == best.Replica
	if isOnlyVoter && len(part.Adding) == 0 {
		return true
	}
	if !s.hasMajority(part.VotersBeforeMove()) {
		return false
	}
	// Once a new replica of a move has begun to vote, an election may need the old and the new voters.
	return !s.votersChanging(part, best) || s.hasMajority(part.Replicas)
}

// votersChanging reports whether a new replica of a move has begun to vote.
func (s *survey) votersChanging(part *metadata.Partition, best ReplicaReport) bool {
	return slices.ContainsFunc(part.Adding, func(r record.ReplicaID) bool { return slices.Contains(best.Voters, r) })
}

// rescues returns the plans of all partitions that cannot elect a leader, by topic and partition.
func (s *survey) rescues() (all []rescue) {
	loads := s.picture.Loads()
	for _, t := range s.picture.Topics() {
		for number, part := range t.Partitions {
			best, term := s.best(part)
			if s.canElect(part, best) {
				continue
			}
			r := rescue{Location: metadata.Location{Topic: t, Number: int32(number), Partition: part}, from: best}
			r.missing = s.missing(r.Location, best)
			r.order = orderWithGap(resync.Rescue{Group: part.Group, Node: best.Replica.Node(), Term: term, Next: best.Next,
				Outdated: best.Replica == 0 || best.Unfinished, Internal: t.Internal()}, s.number)
			if r.missing == wire.MissingNothing {
				r.order.Resume = min(r.order.Resume, best.Next)
			}
			if best.Replica == 0 {
				r.order.Node = s.emptiest(loads)
			}
			all = append(all, r)
		}
	}
	return all
}

// orderWithGap returns the order of the recovery with this number, for a replica that may lack records.
func orderWithGap(r resync.Rescue, number int32) metadata.RecoverPartition {
	order := metadata.RecoverPartition{Group: r.Group, Node: r.Node, Term: r.Term + metadata.TermSkip, Resume: (r.Next/offsetSkip + 2) * offsetSkip}
	if r.Outdated {
		order.Term = max(order.Term, record.Epoch(number)*emptyTerms)
		order.Resume = max(order.Resume, record.Offset(number)*emptyOffsets)
	}
	if r.Internal {
		order.Resume = 0 // its log has no offsets
	}
	return order
}

// emptiest returns the surviving node with the fewest replicas, and counts one more for it.
func (s *survey) emptiest(loads map[record.NodeID]metadata.Load) record.NodeID {
	best := record.NoNode
	candidates := slices.DeleteFunc(s.picture.DataNodes(), func(n *metadata.Node) bool { return !s.left[n.ID] })
	if len(candidates) == 0 { // all are leaving, and the recovery keeps them
		candidates = s.picture.NodesSorted()
	}
	for _, n := range candidates {
		if s.left[n.ID] && !n.Witness && (best == record.NoNode || loads[n.ID].Replicas < loads[best].Replicas) {
			best = n.ID
		}
	}
	loads[best] = metadata.Load{Replicas: loads[best].Replicas + 1}
	return best
}

// missing says what the best replica of a partition may lack.
func (s *survey) missing(at metadata.Location, best ReplicaReport) string {
	part := at.Partition
	isEmpty := best.Unfinished && best.Next == 0
	wasLeftBehind := part.Marked() && part.Mark.Winner != best.Replica // The other voter has gone on alone.
	switch {
	case best.Damaged:
		return wire.MissingDamaged
	case best.Replica == 0 || isEmpty:
		return wire.MissingAll
	case best.Unfinished || !slices.Contains(best.Voters, best.Replica) || wasLeftBehind:
		return wire.MissingStale
	}
	// Of two voters each has every acknowledged record, unless the other went on alone by a mark that is unknown here.
	pair := len(best.Voters) <= 2 && len(part.Adding)+len(part.Removing) == 0 &&
		slices.Equal(slices.Sorted(slices.Values(best.Voters)), slices.Sorted(slices.Values(part.Replicas)))
	if pair && s.current && at.Topic.Configs.Durability != metadata.Relaxed {
		return wire.MissingNothing
	}
	return wire.MissingUnknown
}

// holders returns the nodes with replicas of the partitions.
func holders(rescues []rescue) (nodes []record.NodeID) {
	for _, r := range rescues {
		nodes = append(nodes, cluster.NodesOf(heldReplicas(r.Partition))...)
	}
	slices.Sort(nodes)
	return slices.Compact(nodes)
}

// checkpointsOf says what the log that holds the checkpoints of a group may lack.
func (s *survey) checkpointsOf(group string, rescues []rescue) (missing string) {
	for _, r := range rescues {
		if r.Partition == s.picture.GroupLog(group) {
			return r.missing
		}
	}
	return wire.MissingNothing
}

// pauses returns the commands that stop what would repeat old messages from old checkpoints, and names what they stop.
// A survivor cannot tell whether the lost nodes have failed, or have gone on without it. So it stops bridges and topics
// with upstream.from unless their checkpoints are complete. Topics that go upstream stop only if theirs are known to be old.
func (s *survey) pauses(rescues []rescue) (cmds []metadata.Command, names []string) {
	mayBeOld := func(missing string) bool { return missing != wire.MissingNothing && missing != wire.MissingDamaged }
	missing := s.checkpointsOf(consumergroup.UpstreamGroup, rescues)
	for _, t := range s.picture.Topics() {
		sendsAgain := t.Configs.Upstream != "" && missing != wire.MissingUnknown
		repeats := t.Configs.UpstreamFrom != "" || sendsAgain
		if repeats && mayBeOld(missing) && !t.Configs.UpstreamPaused {
			cmds = append(cmds, &metadata.AlterTopic{Name: t.Name, ID: t.ID, Set: map[string]string{metadata.UpstreamPaused: "true"}})
			names = append(names, "topic "+t.Name)
		}
	}
	for _, b := range s.picture.Bridges() {
		if mayBeOld(s.checkpointsOf(consumergroup.UpstreamGroup+"."+b.Name, rescues)) && !b.Paused {
			cmds = append(cmds, &metadata.PauseBridge{Name: b.Name, Paused: true})
			names = append(names, "bridge "+b.Name)
		}
	}
	return cmds, names
}

// describe returns the plan for people.
func (s *survey) describe(lost []record.NodeID, rescues []rescue) wire.RecoverPlan {
	var plan wire.RecoverPlan
	name := func(id record.NodeID) string {
		if s.picture.Node(id) != nil {
			return cluster.NamesIn(s.picture).Of(id)
		}
		return id.String()
	}
	for _, id := range lost {
		plan.Lost = append(plan.Lost, wire.LostNode{ID: id, Name: name(id)})
	}
	if !s.current {
		plan.Warnings = append(plan.Warnings, "If the lost nodes went on without this one, their changes are missing. "+
			"Check topics, users and rules: removed users and old passwords may be valid again, and the last messages may be delivered again.")
	}
	if _, names := s.pauses(rescues); len(names) > 0 {
		names = brief.Counted(names, mostPausesNamed)
		plan.Warnings = append(plan.Warnings, "The recovery pauses "+strings.Join(names, ", ")+". Their checkpoints may be old, so they "+
			"could repeat messages and commands. To skip those, run `edgectl upstream reset`. Then run `edgectl upstream resume`.")
	}
	for _, r := range rescues {
		p := wire.RecoveredPartition{Topic: r.Topic.Name, Partition: r.Number, Node: name(r.order.Node), Missing: r.missing,
			LastOffset: r.from.Next - r.from.Gap - 1, LastTimeMs: r.from.LastTimeMs, NextOffset: r.order.Resume}
		if r.from.Next == 0 {
			p.LastTimeMs = record.NoTimestamp
		}
		if r.from.Gap > 0 && p.LastTimeMs <= 0 { // no record was found before the gap
			p.LastOffset = -1
		}
		plan.Partitions = append(plan.Partitions, p)
	}
	return plan
}
