package putback

import (
	"errors"
	"fmt"
	"path/filepath"
	"slices"

	"edged/internal/base/committed"
	"edged/internal/cluster/split"
	"edged/internal/data/backup"
	"edged/internal/data/stranded"
	"edged/internal/env"
	"edged/metadata"
	"edged/record"
	"edged/storage"
	"edged/units"
)

// Source is records of one topic that lie outside the cluster.
type Source struct {
	Topic string
	// Partitions and Settings are those of the topic when it had the records. A set that does not know them
	// has no settings, and the least number of partitions that the topic can have had.
	Partitions int32
	Settings   map[string]string
	// Match selects keys. If it is nil, all records are selected.
	Match func(key []byte) bool
	// Set is nil unless the source is a set of stranded records.
	Set *stranded.Set
	// Backup is the path of the manifest, and Bytes the size of the records, if the source is a backup.
	Backup string
	Bytes  int64

	// servedAs is the id of the topic in which the cluster once served these offsets. It is empty for stranded records.
	servedAs string
	logs     []log
}

// log is the part of a source that belongs to one partition.
type log struct {
	partition int32
	from      record.Offset // from is the first offset; the first batch may begin before it.
	// batches calls use for each batch that has committed records. It may be called again.
	batches func(use func(record.Batch) error) error
}

// errMatched ends a search for a selected record.
var errMatched = errors.New("a record is selected")

// MatchesNothing reports whether Match provably selects no record. A damaged source may have such records.
func (s Source) MatchesNothing() bool {
	if s.Match == nil {
		return false
	}
	for _, l := range s.logs {
		err := l.batches(func(b record.Batch) error {
			for r, err := range b.ScanAlone(scanOptions) {
				if err != nil || r.Omitted || (r.Offset >= l.from && s.Match(r.Key)) {
					return errMatched
				}
			}
			return nil
		})
		if err != nil {
			return false
		}
	}
	return true
}

// Sets returns a source for each set of a data directory. If a set cannot be read, Sets returns the other sets together
// with the error.
func Sets(dataDir env.Dir) ([]Source, error) {
	sets, err := stranded.List(dataDir)
	partitions := map[string]int32{}
	for _, set := range sets {
		partitions[set.Topic] = max(partitions[set.Topic], set.Partition+1, set.Partitions)
	}
	var sources []Source
	for _, set := range sets {
		batches := func(use func(record.Batch) error) error { return set.Batches(dataDir, use) }
		sources = append(sources, Source{
			Topic: set.Topic, Partitions: partitions[set.Topic], Settings: set.Settings, Set: &set,
			logs: []log{{partition: set.Partition, batches: batches}},
		})
	}
	return sources, err
}

// Stopped returns a source for each topic of a node that has stopped permanently. If the node has counted what its
// cluster lacks, the sources have those records. Otherwise they have all records of the store.
func Stopped(store *storage.Store, stop *split.Stop) ([]Source, error) {
	picture, err := split.StoredMetadata(store)
	if err != nil {
		return nil, fmt.Errorf("the cluster's metadata cannot be read: %w", err)
	}
	var sources []Source
	for _, topic := range picture.Topics() {
		source := Source{Topic: topic.Name, Partitions: int32(len(topic.Partitions)), Settings: topic.Settings}
		for number, partition := range topic.Partitions {
			for _, r := range strandedRanges(store, stop, partition.Group) {
				stored := func(use func(record.Batch) error) error { return r.Batches(store, use) }
				batches := onlyCommitted(stored, r.Next)
				source.logs = append(source.logs, log{partition: int32(number), from: r.From, batches: batches})
			}
		}
		if len(source.logs) > 0 && stranded.IsOwnersData(topic.Name) {
			sources = append(sources, source)
		}
	}
	return sources, nil
}

// strandedRanges returns the parts of a log that the cluster may lack.
func strandedRanges(store *storage.Store, stop *split.Stop, group record.GroupID) []split.Range {
	if stop.IsCounted() {
		return slices.DeleteFunc(slices.Clone(stop.Stranded), func(r split.Range) bool { return r.Group != group })
	}
	state, here := store.State(group)
	if !here {
		return nil
	}
	return []split.Range{{Group: group, From: state.Base.LogStart, Next: state.NextOffset}}
}

// Backups returns a source for each topic of a backup, the oldest first. For a directory that includes the deleted
// topics of its earlier backups. So a topic that was deleted and created again has two sources.
func Backups(path string, isDir bool) ([]Source, error) {
	paths := []string{path}
	if isDir {
		earlier, err := backup.Earlier(path)
		if err != nil {
			return nil, err
		}
		for _, name := range slices.Backward(earlier) {
			paths = append(paths, filepath.Join(path, name))
		}
	}
	var sources []Source
	var failures error
	seen := map[string]bool{}
	for _, manifest := range paths {
		topics, err := backupTopics(manifest)
		failures = errors.Join(failures, err)
		for _, topic := range topics {
			if !seen[topic.servedAs] {
				seen[topic.servedAs] = true
				sources = append(sources, topic)
			}
		}
	}
	slices.Reverse(sources)
	return sources, failures
}

// backupTopics returns the owner's topics of one manifest.
func backupTopics(path string) ([]Source, error) {
	b, err := backup.Open(path)
	if err != nil {
		return nil, err
	}
	snapshot, err := b.Snapshot(b.Metadata)
	if err != nil {
		return nil, err
	}
	cluster := metadata.New()
	if err := cluster.Restore(snapshot); err != nil {
		return nil, fmt.Errorf("the backup's file %s: %w", b.Metadata.Name, err)
	}
	var sources []Source
	for _, copied := range b.Topics {
		topic := cluster.Picture().Topic(copied.Name)
		if topic == nil || !stranded.IsOwnersData(copied.Name) {
			continue
		}
		source := Source{
			Topic: copied.Name, Partitions: int32(len(copied.Partitions)), Settings: topic.Settings,
			Backup: path, servedAs: copied.ID,
		}
		for number, p := range copied.Partitions {
			source.Bytes += p.Bytes()
			batches := onlyCommitted(intactBatches(b, p), p.Cut)
			source.logs = append(source.logs, log{partition: int32(number), from: p.Start, batches: batches})
		}
		sources = append(sources, source)
	}
	return sources, nil
}

// batchReader calls use for each batch of a log.
type batchReader = func(use func(record.Batch) error) error

// intactBatches reads a partition of a backup. It reports damage after it has read all that is intact.
func intactBatches(b *backup.Backup, p backup.Partition) batchReader {
	return func(use func(record.Batch) error) error {
		lost, err := b.Salvage(p, use)
		if err == nil && lost > 0 {
			return fmt.Errorf("the backup is damaged, and up to %s cannot be read", units.Count(lost, "record"))
		}
		return err
	}
}

// onlyCommitted leaves out markers and placeholders, and each transaction that has no commit marker before an offset.
func onlyCommitted(stored batchReader, cut record.Offset) batchReader {
	return func(use func(record.Batch) error) error {
		var outcomes *committed.Outcomes
		return stored(func(b record.Batch) error {
			if b.InTransaction() && outcomes == nil {
				outcomes = outcomesOf(stored, cut)
			}
			hidden := b.InTransaction() && !outcomes.Shows(b)
			if hidden || b.IsControl() || b.IsLost() {
				return nil
			}
			return use(b)
		})
	}
}

func outcomesOf(stored batchReader, cut record.Offset) *committed.Outcomes {
	outcomes := new(committed.Outcomes)
	_ = stored(func(b record.Batch) error { // The caller reads the same log, and reports the same damage.
		if b.BaseOffset() < cut {
			outcomes.Note(b)
		}
		return nil
	})
	return outcomes
}
