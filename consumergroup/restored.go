package consumergroup

import (
	"edged/internal/reconcile"
	"edged/record"
)

// Restored returns the snapshot with which a new log continues a backup of the state, and an index and an epoch that the log
// has to exceed. move returns what replaces each commit. All offsets count as committed at now, in ms since 1970, so
// that the age of the backup does not expire them. Transactional ids and the offsets of open transactions are dropped.
// So are members with the consumer protocol: they would keep their partitions for a session timeout.
func Restored(snapshot []byte, now int64, move func(group string, o Offset) Commit) ([]byte, uint64, record.Epoch, error) {
	s := New()
	if err := s.Restore(snapshot); err != nil {
		return nil, 0, 0, err
	}
	s.txn = transactional{}
	for name, g := range s.groups {
		if g.consumers.hasMembers() {
			epoch := g.consumers.Epoch + 1
			g.consumers.Group, g.Generation = &reconcile.Group{Epoch: epoch, TargetEpoch: epoch}, epoch
		}
		for _, t := range g.topics {
			for i, stored := range t.parts {
				_, retention := unpackTime(stored.at)
				t.parts[i].Commit, t.parts[i].at = move(name, t.offset(stored)), packTime(now, retention)
			}
		}
	}
	return s.Snapshot(), s.applied, s.epoch, nil
}
