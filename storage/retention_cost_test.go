package storage

import (
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// seekCounter counts the searches of an iterator.
type seekCounter struct {
	iterator
	seeks int
}

func (c *seekCounter) SeekGE(key []byte) bool {
	c.seeks++
	return c.iterator.SeekGE(key)
}

// Retention asks for each partition every few seconds. With thousands of partitions, each search misses the cache.
func TestRetentionPoint_searchesNoIndexThatCannotChangeTheAnswer(t *testing.T) {
	const entryBytes, noAgeLimit, noSizeLimit = 200, 0, -1
	for _, c := range []struct {
		name                string
		entries             int
		beforeMs, keepBytes int64
		seeks               int
	}{
		{"a log below its size limit", 400, noAgeLimit, 401 * entryBytes, 0},
		{"a log above its size limit", 400, noAgeLimit, 100 * entryBytes, 1},
		{"a log too small for an index point", 5, 3, noSizeLimit, 0},
		{"a log that may have an index point", 6, 3, noSizeLimit, 1},
	} {
		s := mustOpen(t, vfs.NewMem(), Options{MemTableSize: 1 << 20})
		if err := newFiller(t, s, 1, c.entries, entryBytes).commit(); err != nil {
			t.Fatal(err)
		}
		counter := &seekCounter{}
		err := s.read(0, func(r *reader) error {
			counter.iterator = r.it
			r.it = counter
			_, err := r.retentionPoint(c.beforeMs, c.keepBytes)
			return err
		})
		if err != nil || counter.seeks != c.seeks {
			t.Errorf("%s: %d searches, want %d: %v", c.name, counter.seeks, c.seeks, err)
		}
		mustClose(t, s)
	}
}
