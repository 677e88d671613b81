package partition

import (
	"cmp"
	"fmt"
	"math"
	"slices"

	"edged/record"
	"edged/storage"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/confchange"
	pb "go.etcd.io/raft/v3/raftpb"
	"go.etcd.io/raft/v3/tracker"
	"google.golang.org/protobuf/proto"
)

// A replica without a majority can make itself the only voter. It gives Raft the messages of a leader that does not
// exist, so saving, applying and failing the pending requests take their usual paths. There are two synced saves:
//
//  1. It appends the configuration changes in a new term, and commits nothing. From then on its log ends in a term that
//     no other replica has, so it votes for none that lacks an entry.
//  2. It commits its whole log, and stores the number of the mark in the same checkpoint. Then it elects itself.
//
// After a power cut between the two, the changes are ordinary uncommitted entries, and the request can be repeated.
//
// ContinueAlone keeps every law, because of these invariants:
//
//   - The winner is in every majority (checkPair). So it holds every committed entry, the other voter can neither commit
//     nor be elected without it, and no term above the winner's has had a leader.
//   - Only the other voter continuing alone too could break that. The metadata prevents it: one mark stands at a time,
//     and it ends only when the winner reports View.Rejoined.
//   - A mark is carried out once. So a winner with an old copy of the metadata cannot use one that has ended.
//
// Recover has no such invariants. Entries that only the lost replicas held are gone, and their offsets from
// Recover.Resume on are used again.

// maxForcedTerm leaves room for later elections: an epoch has 31 bits.
const maxForcedTerm = math.MaxInt32 - 1<<16

// RecoveryGap is the least gap that a recovery leaves where records may be missing.
const RecoveryGap = 1_000_000_000

// maxLostOffsets bounds the gap before Recover.Resume, and so its placeholders.
const maxLostOffsets record.Offset = 1 << 46

// ContinueAlone makes one of two voters the only voter, and the other a learner. The usual reconfiguration promotes
// that again. The caller guarantees that the other does not continue alone until View.Rejoined was seen for this mark.
//
// Done gets nil when the change is on disk, or if this mark or a later one was carried out before. record.ErrBusy asks
// for a retry, and record.ErrRefused names the reason why this replica must not continue.
type ContinueAlone struct {
	Group          record.GroupID
	Replica, Stale record.ReplicaID
	Mark           uint64 // above 0, and above the group's earlier marks
	Done           func(error)
}

// Recover makes a replica the only member of its group, whatever its role. The other replicas must never take part
// again. The request may be repeated. Done is as in ContinueAlone.
type Recover struct {
	Group   record.GroupID
	Replica record.ReplicaID
	// Term is the least term to continue in. It must be far above those that the lost replicas reached, because clients
	// ignore a leader with an older epoch. Nothing happens if an entry of that term or a later one is committed here.
	Term uint64
	// Resume is the least offset of the next record. Batches without records fill the log up to it.
	Resume record.Offset
	// Partial accepts a replica that is empty or was being copied. An empty copy of the metadata is always refused.
	Partial bool
	Done    func(error)
}

func (*ContinueAlone) isEvent() {}
func (*Recover) isEvent()       {}

// ContinueAlone lets one of two voters go on without the other.
func (h *Host) ContinueAlone(r *ContinueAlone) {
	if !h.post(r) {
		r.Done(record.ErrShuttingDown)
	}
}

// Recover makes a replica the only member of its group.
func (h *Host) Recover(r *Recover) {
	if !h.post(r) {
		r.Done(record.ErrShuttingDown)
	}
}

// aloneState is a replica's state of continuing alone.
type aloneState struct {
	mark uint64 // the last one that was carried out; in the checkpoint
	busy bool   // one of the two saves is in flight
}

func (c *Core) continueAlone(r *ContinueAlone) {
	g, err := c.survivor(r.Group, r.Replica)
	if err != nil || (r.Mark <= g.alone.mark && !faultMarkTwice) {
		r.Done(err)
		return
	}
	confs, err := g.loggedConfs()
	if err == nil {
		err = cmp.Or(g.checkFilled(), g.checkPair(confs, r.Stale))
	}
	if err != nil {
		r.Done(err)
		return
	}
	c.log.Warn("continuing alone: records are on this disk only until the other replica is back",
		"group", g.id, "other", r.Stale, "mark", r.Mark)
	c.forceEntries(g, g.raft.term+1, []*pb.Entry{confEntry(change(pb.ConfChangeAddLearnerNode, r.Stale))}, r.Mark, r.Done)
}

func (c *Core) recoverGroup(r *Recover) {
	g, err := c.survivor(r.Group, r.Replica)
	if err != nil || g.log.term(g.pos.committed) >= r.Term {
		r.Done(err)
		return
	}
	if err := g.checkFilled(); err != nil && (!r.Partial || (g.kind == MetadataLog && g.log.last == 0)) {
		r.Done(err)
		return
	}
	confs, err := g.loggedConfs()
	if err != nil {
		r.Done(err)
		return
	}
	if r.Resume-g.pos.next > maxLostOffsets {
		r.Done(fmt.Errorf("%w: offset %d is too far from the log's end at %d", record.ErrRefused, r.Resume, g.pos.next))
		return
	}
	term := max(g.raft.term+1, r.Term)
	c.log.Warn("recovering: this replica becomes the only member", "group", g.id, "entries", g.log.last, "offset", g.pos.next)
	entries := slices.Concat(g.gapEntries(r.Resume, term), soleMemberEntries(confs[len(confs)-1], g.replica))
	c.forceEntries(g, term, entries, g.alone.mark, r.Done)
}

// soleMemberEntries returns the changes that leave only one replica. Each entry has one change, because Raft makes a
// joint configuration of more.
func soleMemberEntries(conf storage.ConfState, own record.ReplicaID) (entries []*pb.Entry) {
	if len(conf.VotersOutgoing) > 0 {
		entries = append(entries, confEntry())
	}
	entries = append(entries, confEntry(change(pb.ConfChangeAddNode, own)))
	for _, other := range slices.Concat(conf.Voters, conf.Learners, conf.LearnersNext) {
		if other != own {
			entries = append(entries, confEntry(change(pb.ConfChangeRemoveNode, other)))
		}
	}
	return entries
}

// gapEntries returns the entries that stand for what a recovered replica lacks. A snapshot's state may be ahead of the
// log. A state machine would then skip the next commands, and a partition would take new batches for duplicates.
func (g *group) gapEntries(resume record.Offset, term uint64) (entries []*pb.Entry) {
	if g.machine != nil {
		for index := g.log.last; index < g.state.index; index++ {
			entries = append(entries, &pb.Entry{Type: pb.EntryNormal.Enum()})
		}
		return entries
	}
	for next, end := g.pos.next, max(resume, g.pos.logStart); next < end; next += math.MaxInt32 {
		gap := record.Filler(next, int32(min(end-next, math.MaxInt32)))
		gap.SetBase(next, record.Epoch(term))
		entries = append(entries, &pb.Entry{Type: pb.EntryNormal.Enum(), Data: gap})
	}
	if b := g.log.base; g.log.last < g.state.index {
		reset := logStart{keep: b.Index + 1, base: min(b.NextOffset, g.pos.logStart), offset: g.pos.logStart, resetProducers: true}
		entries = append(entries, &pb.Entry{Type: pb.EntryNormal.Enum(), Data: reset.encode()})
	}
	return entries
}

// confEntry returns the entry of a configuration change; none at all leaves a joint configuration.
func confEntry(changes ...*pb.ConfChangeSingle) *pb.Entry {
	data, _ := proto.Marshal(&pb.ConfChangeV2{Changes: changes}) // it has only numbers, which cannot fail
	return &pb.Entry{Type: pb.EntryConfChangeV2.Enum(), Data: data}
}

// survivor returns the named replica if it is in service.
func (c *Core) survivor(id record.GroupID, replica record.ReplicaID) (*group, error) {
	g := c.find(id)
	if c.failed != nil {
		return nil, c.failed
	}
	if g == nil || g.replica != replica {
		return nil, fmt.Errorf("%w: this node does not have replica %v", record.ErrRefused, replica)
	}
	c.readyGuarded(g) // also appends the batches that have an offset
	switch {
	case g.damaged != nil:
		return nil, fmt.Errorf("%w: the replica is damaged: %v", record.ErrRefused, g.damaged)
	case g.outdated != nil:
		return nil, fmt.Errorf("%w: this software is too old for the replica's log: %v", record.ErrRefused, g.outdated)
	case g.alone.busy:
		return nil, fmt.Errorf("the replica is saving an earlier request: %w", record.ErrBusy)
	}
	return g, nil
}

// checkFilled returns an error if the replica is known to lack committed entries.
func (g *group) checkFilled() error {
	switch {
	case g.log.last == 0:
		return fmt.Errorf("%w: the replica is empty", record.ErrRefused)
	case g.log.last < g.state.index:
		return fmt.Errorf("%w: the replica was being copied, and has %d of at least %d entries", record.ErrRefused, g.log.last, g.state.index)
	}
	return nil
}

// loggedConfs returns the configurations that may be in effect somewhere, oldest first: the last one that is known to
// be committed, and the result of each later change in the log.
func (g *group) loggedConfs() ([]storage.ConfState, error) {
	changer := confchange.Changer{Tracker: tracker.MakeProgressTracker(1, 0), LastIndex: g.log.last}
	var err error
	if changer.Tracker.Config, changer.Tracker.Progress, err = confchange.Restore(changer, confToRaft(g.conf.ConfState)); err != nil {
		return nil, fmt.Errorf("%w: the replica's configuration: %v", record.ErrRefused, err)
	}
	confs := []storage.ConfState{g.conf.ConfState}
	for _, t := range g.pos.tail {
		if !t.conf {
			continue
		}
		if changer.Tracker.Config, changer.Tracker.Progress, err = g.confAfter(changer, t.index); err != nil {
			return nil, fmt.Errorf("%w: the configuration change in entry %d: %v", record.ErrRefused, t.index, err)
		}
		if t.index <= g.raft.commit {
			confs = confs[:0]
		}
		confs = append(confs, confFromRaft(changer.Tracker.ConfState()))
	}
	return confs, nil
}

// confAfter computes the configuration that applying an entry would give.
func (g *group) confAfter(changer confchange.Changer, index uint64) (tracker.Config, tracker.ProgressMap, error) {
	ents, err := g.log.Entries(index, index+1, math.MaxUint64)
	if err != nil {
		return tracker.Config{}, nil, err
	}
	cc, err := confChange(ents[0])
	if err != nil {
		return tracker.Config{}, nil, err
	}
	if cc.LeaveJoint() {
		return changer.LeaveJoint()
	}
	if autoLeave, joint := cc.EnterJoint(); joint {
		return changer.EnterJoint(autoLeave, cc.GetChanges()...)
	}
	return changer.Simple(cc.GetChanges()...)
}

// checkPair returns an error unless this replica is in every majority. It may be a learner in all but the last
// configuration: the mark vouches that it has caught up since.
func (g *group) checkPair(confs []storage.ConfState, stale record.ReplicaID) error {
	if g.kind == MetadataLog || stale == 0 || stale.Node() == g.replica.Node() {
		return fmt.Errorf("%w: only a partition with replicas on two nodes can continue alone", record.ErrRefused)
	}
	if g.belowFloor() {
		return fmt.Errorf("%w: the replica is from an old disk, and has not caught up", record.ErrRefused)
	}
	if faultAnyVoters {
		confs = []storage.ConfState{{Voters: []record.ReplicaID{g.replica}}}
	}
	third := func(r record.ReplicaID) bool { return r != g.replica && r != stale }
	for _, conf := range confs {
		if len(conf.VotersOutgoing) > 0 || slices.ContainsFunc(conf.Voters, third) {
			return fmt.Errorf("%w: the voters are changing, or a third replica votes: %v", record.ErrRefused, conf.Voters)
		}
	}
	if !slices.Contains(confs[len(confs)-1].Voters, g.replica) {
		return fmt.Errorf("%w: the replica does not vote, so it may lack records", record.ErrRefused)
	}
	return nil
}

// forceEntries appends entries in a new term, and commits them when they are on disk. One must change the configuration,
// so that both saves are synced.
func (c *Core) forceEntries(g *group, term uint64, entries []*pb.Entry, mark uint64, done func(error)) {
	if term > maxForcedTerm {
		done(fmt.Errorf("%w: epoch %d is too high", record.ErrRefused, term))
		return
	}
	last := g.log.last
	m := &pb.Message{Type: pb.MsgApp.Enum(), Term: new(term), Index: new(last), LogTerm: new(g.log.term(last)), Entries: entries}
	for _, e := range entries {
		last++
		e.Term, e.Index = new(term), new(last)
	}
	if faultCommitUnsaved {
		m.Commit = new(last)
	}
	if g.inDoubt() && !faultAloneEndsDoubt {
		g.loss.doubtTerm = term + 1 // this commit proves nothing: the next leader must pad the log (law 3)
	}
	g.pendingSnapshot = pendingSnapshot{}
	c.stepAlone(g, m, done, func() {
		if g.log.last < last || g.log.term(last) != term {
			done(fmt.Errorf("%w: another replica leads the group", record.ErrRefused))
			return
		}
		g.alone.mark = mark
		m := &pb.Message{Type: pb.MsgHeartbeat.Enum(), Term: new(g.raft.term), Commit: new(last)}
		if g.raft.state != raft.StateFollower {
			m.Term = new(g.raft.term + 1)
		}
		c.stepAlone(g, m, done, func() {
			c.updateRole(g) // a learner has become a voter without a Ready
			done(nil)
		})
	})
}

// stepAlone steps a message without a sender. It calls next when the result is on disk, or failed if the replica has
// left service by then.
func (c *Core) stepAlone(g *group, m *pb.Message, failed func(error), next func()) {
	g.alone.busy = true
	c.step(g, m)
	c.refresh(g)
	g.election.reason = "it continues alone"
	c.pushSave(g, Save{empty: true, done: func(err error) {
		if err != nil { // the Core has failed or is closed, and this may be another goroutine
			failed(err)
			return
		}
		g.alone.busy = false
		c.readyGuarded(g)
		switch {
		case g.removed:
			failed(record.ErrUnknownPartition)
		case g.damaged != nil || c.failed != nil:
			failed(c.unavailableError(g))
		default:
			next()
		}
	}})
}

// pairComplete reports whether both of two voters hold every committed entry. A learner is promoted while it is still
// behind, so that takes a moment longer than the configuration change. It is true for any other number of voters.
func (g *group) pairComplete() bool {
	if len(g.conf.Voters) != 2 || faultRejoinEarly {
		return true
	}
	other := g.conf.Voters[0]
	if other == g.replica {
		other = g.conf.Voters[1]
	}
	if g.raft.role != RoleLeader {
		return g.raft.lead == other // a leader has all that was committed
	}
	pr, ok := g.progress(other)
	return ok && g.raft.serving && pr.Match >= g.raft.commit
}

// rejoined reports whether the time alone is over: see View.Rejoined. Of three or more voters each must hold the entry
// that made them so, because a replica that lacks it could still pass checkPair.
func (g *group) rejoined() bool {
	if g.alone.mark == 0 || g.alone.busy || g.damaged != nil || g.pos.tailConfs > 0 || len(g.conf.Voters) < 2 ||
		len(g.conf.VotersOutgoing)+len(g.conf.Learners) > 0 {
		return false
	}
	if len(g.conf.Voters) == 2 {
		return g.pairComplete()
	}
	changed := g.log.confs[len(g.log.confs)-1].Index
	return g.raft.role == RoleLeader && !slices.ContainsFunc(g.conf.Voters, func(r record.ReplicaID) bool {
		pr, _ := g.progress(r)
		return pr.Match < changed
	})
}
