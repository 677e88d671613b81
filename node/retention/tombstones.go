package retention

import (
	"maps"
	"time"

	"edged/internal/system/statefile"
	"edged/node/metadata"
	"edged/record"
)

// tombstoneAge tracks the tombstones of one group. A tombstone may go delete.retention.ms after the last replica has
// dropped the older values of its key. If it went sooner, a replica that still has such a value could bring the key
// back.
//
// One range of tombstones ages at a time, and later tombstones wait for the next round:
//
//	                     all replicas answer: Clean and Since are set
//	waiting (Clean == 0) -------------------------------------------> aging (Clean > 0)
//	                     <-------------------------------------------
//	                     delete.retention.ms has passed: Gone = Clean
//
// Only the node's uptime counts, summed over restarts, so a clock step cannot expire a tombstone early. The field names
// are stored in tombstonesFile.
type tombstoneAge struct {
	// Clean is an offset up to which every replica has compacted. It is 0 while no tombstones are aging.
	Clean record.Offset
	// Since is the uptime at which Clean was seen. It is negative if that was in an earlier run of the process.
	Since time.Duration
	// Gone is the offset up to which tombstones may go.
	Gone record.Offset
}

// advance returns the state at an uptime. Whenever no tombstones are aging, it calls compacted for a new Clean. So one
// call can end a round and begin the next round.
func (a tombstoneAge) advance(uptime time.Duration, retentionMs int64, compacted func() record.Offset) tombstoneAge {
	ageMs := (uptime - a.Since).Milliseconds()
	if a.Clean > 0 && ageMs >= retentionMs {
		a.Gone = a.Clean
		a.Clean = 0
	}
	if a.Clean == 0 {
		a.Clean = compacted()
		a.Since = uptime
	}
	return a
}

// tombstonesFile holds the ages between two runs of the node.
var tombstonesFile = statefile.File[map[record.GroupID]tombstoneAge]{Name: "deletions.json", MaxBytes: 4 * mebibyte}

// tombstones holds the ages of all groups, and saves them. The compactor's lock guards it.
type tombstones struct {
	of  map[record.GroupID]tombstoneAge
	dir statefile.Dir
	// saved is the uptime at the last attempt to save.
	saved time.Duration
}

// openTombstones reads what the previous run has saved in dir. Without a valid file, aging starts again, which only
// keeps tombstones longer.
func openTombstones(dir statefile.Dir) *tombstones {
	t := &tombstones{of: map[record.GroupID]tombstoneAge{}, dir: dir}
	saved, _ := tombstonesFile.Load(dir)
	maps.Copy(t.of, saved)
	return t
}

// save writes the ages of the groups that have tombstones, if a save is due or forced. If no group has tombstones, it
// removes the file.
func (t *tombstones) save(uptime time.Duration, force bool, hasTombstones func(record.GroupID) bool) error {
	if !force && !statefile.IsDue(uptime, t.saved) {
		return nil
	}
	t.saved = uptime
	maps.DeleteFunc(t.of, func(g record.GroupID, _ tombstoneAge) bool { return !hasTombstones(g) })
	if len(t.of) == 0 {
		return tombstonesFile.Remove(t.dir)
	}
	// The uptime of the next run begins at 0, so the file counts from the present moment.
	ages := maps.Clone(t.of)
	for g, age := range ages {
		age.Since -= uptime
		ages[g] = age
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

// saveTombstones saves the ages if a save is due or forced. The caller holds lock.
func (c *compactor) saveTombstones(force bool) error {
	return c.tombstones.save(c.m.uptime(), force, c.hasTombstones)
}

// hasTombstones reports whether the compacted segment of a group holds tombstones.
func (c *compactor) hasTombstones(g record.GroupID) bool {
	return c.m.store.Kept(g).Tombstones != 0
}

// expiredTombstones advances the age of a group's tombstones, and returns the offset up to which they may go. It may
// call the other replicas. The caller holds lock.
func (c *compactor) expiredTombstones(t *metadata.Topic, g record.GroupID) record.Offset {
	if !c.hasTombstones(g) {
		return 0
	}
	compacted := func() record.Offset { return c.compactedEverywhere(g) }
	age := c.tombstones.of[g].advance(c.m.uptime(), t.Configs.Compaction.DeleteRetention, compacted)
	c.tombstones.of[g] = age
	return age.Gone
}
