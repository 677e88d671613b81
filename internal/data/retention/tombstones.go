package retention

import (
	"context"
	"maps"
	"slices"
	"time"

	"edged/internal/env"
	"edged/metadata"
	"edged/partition"
	"edged/record"
)

// tombstoneAge tracks the tombstones of one group. A tombstone may go delete.retention.ms after the last replica has
// dropped the older values of its key. Only the node's uptime counts, summed over restarts, so a clock step cannot
// expire a tombstone early. The field names are stored in tombstonesFile.
type tombstoneAge struct {
	Clean record.Offset // every replica has compacted up to it; 0 if no tombstones are aging
	Since time.Duration // the uptime at which Clean was seen; negative if that was in an earlier run
	Gone  record.Offset // tombstones up to it may go
}

// advance returns the state at an uptime. It calls compacted for a new Clean when no tombstones are aging.
func (a tombstoneAge) advance(uptime time.Duration, retentionMs int64, compacted func() record.Offset) tombstoneAge {
	if a.Clean > 0 && (uptime-a.Since).Milliseconds() >= retentionMs {
		a.Gone, a.Clean = a.Clean, 0
	}
	if a.Clean == 0 {
		a.Clean, a.Since = compacted(), uptime
	}
	return a
}

var tombstonesFile = env.File[map[record.GroupID]tombstoneAge]{Name: "deletions.json", MaxBytes: 4 << 20}

// firstSave is the pause before the first save. Each later pause is twice as long, so an idle node hardly writes,
// and a power cut loses half of a run's uptime at most.
const firstSave = time.Minute

// tombstones holds the ages of all groups, and saves them.
type tombstones struct {
	of    map[record.GroupID]tombstoneAge
	dir   env.Dir
	saved time.Duration // the uptime at the last save
}

// openTombstones reads what the previous run has saved in dir. Without a valid file, aging starts again.
func openTombstones(dir env.Dir) *tombstones {
	t := &tombstones{of: map[record.GroupID]tombstoneAge{}, dir: dir}
	saved, _ := tombstonesFile.Load(dir)
	maps.Copy(t.of, saved)
	return t
}

// save writes the ages of the groups that have tombstones, if that is due or forced. Without any it removes the file.
func (t *tombstones) save(uptime time.Duration, force bool, hasTombstones func(record.GroupID) bool) error {
	if !force && uptime < 2*t.saved+firstSave {
		return nil
	}
	t.saved = uptime
	maps.DeleteFunc(t.of, func(g record.GroupID, _ tombstoneAge) bool { return !hasTombstones(g) })
	if len(t.of) == 0 {
		return tombstonesFile.Remove(t.dir)
	}
	ages := maps.Clone(t.of)
	for g, a := range ages {
		a.Since -= uptime
		ages[g] = a
	}
	return tombstonesFile.Save(t.dir, ages)
}

// SaveTombstones saves the age of tombstones now. It waits for a sweep that is under way.
func (m *Manager) SaveTombstones() error {
	c := m.compactor
	c.lock <- struct{}{}
	defer func() { <-c.lock }()
	return c.saveTombstones(true)
}

func (c *compactor) saveTombstones(force bool) error {
	return c.tombstones.save(time.Since(c.m.started), force, c.hasTombstones)
}

func (c *compactor) hasTombstones(g record.GroupID) bool { return c.m.store.Kept(g).Tombstones != 0 }

// expiredTombstones returns the offset up to which tombstones may go. It may call the other replicas.
func (c *compactor) expiredTombstones(t *metadata.Topic, g record.GroupID) record.Offset {
	if !c.hasTombstones(g) {
		return 0
	}
	compacted := func() record.Offset { return c.compactedEverywhere(g) }
	age := c.tombstones.of[g].advance(time.Since(c.m.started), t.Configs.Compaction.DeleteRetention, compacted)
	c.tombstones.of[g] = age
	return age.Gone
}

// CompactionProgress is how far a replica has compacted, on its disk, and which replicas it knows of.
type CompactionProgress struct {
	To       record.Offset
	Leads    bool // a leader has also forwarded the records up to To, if the topic has an upstream
	Replicas []record.ReplicaID
}

// compactedEverywhere returns the offset up to which all replicas of a group have compacted. Below it no replica holds an
// outdated value. It returns 0 unless all replicas answer, one leads, and all list the same replicas: a difference
// means that a replica may be joining.
func (c *compactor) compactedEverywhere(g record.GroupID) record.Offset {
	own, err := c.m.HandleProgress(g)
	if err != nil {
		return 0
	}
	ctx, cancel := context.WithTimeout(c.m.ctx, callTimeout) // a replica that hangs delays the tombstones, not the pass
	defer cancel()
	var others []CompactionProgress
	for _, r := range own.Replicas {
		if r.Node() == c.m.view.Self() {
			continue
		}
		other, err := callProgress.Send(ctx, c.m.peers, r.Node(), g)
		if err != nil {
			return 0
		}
		others = append(others, other)
	}
	return leastProgress(own, others)
}

// leastProgress decides for compactedEverywhere, from the answers of all replicas.
func leastProgress(own CompactionProgress, others []CompactionProgress) record.Offset {
	to, led := own.To, own.Leads
	for _, other := range others {
		if !slices.Equal(other.Replicas, own.Replicas) {
			return 0
		}
		to, led = min(to, other.To), led || other.Leads
	}
	if !led {
		return 0
	}
	return to
}

// HandleProgress returns how far the local replica of a group has durably compacted.
func (m *Manager) HandleProgress(g record.GroupID) (CompactionProgress, error) {
	h := m.view.Host()
	base, _, _, ok := m.store.Bounds(g)
	if h == nil || !ok {
		return CompactionProgress{}, record.ErrUnknownPartition
	}
	v := h.Partition(g).View()
	replicas := slices.Concat(v.Voters, v.Learners)
	slices.Sort(replicas)
	c := CompactionProgress{base.NextOffset, v.Role == partition.RoleLeader && v.Serving, replicas}
	if at, ok := m.view.Picture().Group(g); ok && c.Leads {
		c.To = min(c.To, m.node.ArrivedUpstream(at.Topic, int(at.Number)), m.node.SentByBridges(at.Topic, int(at.Number)))
	}
	return c, m.store.Sync() // a power cut must not take it back
}
