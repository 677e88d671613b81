package storage

import (
	"edged/internal/cluster/lineage"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// Pebble numbers all writes, and continues the numbers after a restart. So a lower number at Open than one that was
// synced before shows that the disk has gone back in time. Package lineage relies on that.

// observerOf separates a lineage.Observer from the file system that it wraps.
func observerOf(fs vfs.FS) (synced func(uint64), plain vfs.FS) {
	if o, ok := fs.(lineage.Observer); ok {
		return o.Synced, fs.Unwrap()
	}
	return func(uint64) {}, fs
}

// reportOpened reports the sequence number at Open. Pebble shows it only as that of a snapshot.
func (s *Store) reportOpened() error {
	snapshot := s.db.NewSnapshot()
	s.onSynced(uint64(s.db.Metrics().Snapshots.EarliestSeqNum))
	return snapshot.Close()
}
