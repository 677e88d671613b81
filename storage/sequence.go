package storage

// Pebble numbers all writes, and continues the numbers after a restart. So a lower number at Open than one that was
// synced before shows that the disk has gone back in time. Package lineage relies on that.

// reportSynced reports the sequence number after a durable write.
func (s *Store) reportSynced(sequence uint64) {
	if s.opts.OnSynced != nil {
		s.opts.OnSynced(sequence)
	}
}

// reportOpened reports the sequence number at Open. Pebble shows it only as that of a snapshot.
func (s *Store) reportOpened() error {
	snapshot := s.db.NewSnapshot()
	s.reportSynced(uint64(s.db.Metrics().Snapshots.EarliestSeqNum))
	return snapshot.Close()
}
