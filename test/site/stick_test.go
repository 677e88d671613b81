//go:build linux

package site

import (
	"encoding/hex"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// This file has the nightly backup.

// keepFor is the backup's --keep, which is a week at a real site.
const keepFor = 2 * time.Second

// stick is the USB stick with the backup.
type stick struct {
	dir       string
	timerIsOn bool
	// began is when the last complete run began.
	began time.Time
	// pairing is the saved copy of the directory pairing, and savedOn is the machine that it came from.
	pairing string
	savedOn *machine
}

func makeFirstBackup(s *site) {
	s.stick.dir = filepath.Join(s.newDir("stick"), "edged")
	s.first().must("edgectl", "backup", s.stick.dir, "--keep", keepFor.String())
	s.stick.timerIsOn = true
	s.model.set(nightly, "is expected", "true")
	s.model.set(nightly, "has its timer", "true")
	s.backUp()
}

// runTimer runs what the timer runs. The owner reads the status, and not what this run prints.
func (s *site) runTimer() error {
	_, err := s.first().try("edgectl", "backup", "--scheduled", s.stick.dir)
	return err
}

// backUp makes a nightly backup, which has to succeed, and saves the settings. The alarm is set just before, because a
// node stores its newest retained values in another way than older values.
func (s *site) backUp() {
	s.t.Helper()
	setAlarm(s)
	s.stick.began = time.Now()
	s.check(s.runTimer())
	s.model.backup = s.model.snapshot()
	s.stick.savedOn = s.first()
	s.stick.pairing = filepath.Join(s.newDir("settings"), "pairing")
	s.check(shell("cp", "-a", filepath.Join(s.first().dataDir(), "pairing"), s.stick.pairing))
}

const (
	// A night rewrites bulkKeys keys with bulkValueBytes each, so that records outweigh all else in the backup.
	bulkKeys       = 32
	bulkValueBytes = 4 << 10
	// bookkeepingBytes is the room for the manifests, the metadata and the groups, with their second copies.
	bookkeepingBytes = 96 << 10
)

func (s *site) rewriteBulk() {
	var records []*kgo.Record
	for i := range bulkKeys {
		noise := make([]byte, bulkValueBytes/2)
		for j := range noise {
			noise[j] = byte(s.rand.Uint32())
		}
		records = append(records, s.newValue(fmt.Sprint("bulk", i), hex.EncodeToString(noise)))
	}
	s.produce(records...)
}

// checkBackupSize checks a sentence of docs/reference/backup.md: "Plan for twice the size of the records, plus what
// arrives within --keep. Count a compacted topic twice". Further nights pass, with hardly any new records, until --keep is over.
func (s *site) checkBackupSize() {
	s.await("the backup is within the size that the manual states", func() error {
		s.backUp()
		topics, err := ask[[]listedTopic](s.first(), "topic", "list")
		if err != nil {
			return err
		}
		var records int64
		for _, t := range topics {
			records += t.Bytes
			if t.Name == compactedTopic {
				records += t.Bytes
			}
		}
		size, err := bytesIn(s.stick.dir)
		if err != nil {
			return err
		}
		s.note("the backup has %d bytes, and the records have %d", size, records)
		if size > 2*records+bookkeepingBytes {
			return fmt.Errorf("the backup has %d bytes, and the records have %d", size, records)
		}
		return nil
	})
}

// bytesIn returns the size of the files in a flat directory.
func bytesIn(dir string) (int64, error) {
	entries, err := os.ReadDir(dir)
	var size int64
	for _, entry := range entries {
		info, err := entry.Info()
		if err != nil {
			return 0, err
		}
		size += info.Size()
	}
	return size, err
}
