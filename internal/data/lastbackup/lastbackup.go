// Package lastbackup is what a node knows of backups: when the last one was complete, and which device they should avoid.
package lastbackup

import (
	"context"
	"sync"
	"time"

	"edged/internal/admin"
	"edged/internal/env"
)

var file = env.File[Backup]{Name: "backup.json", MaxBytes: 1 << 10}

var (
	// Get asks one node.
	Get = admin.Define[struct{}, State]("backup.last", admin.Describe)
	// Done tells one node that a backup is complete. The node sets the time.
	Done = admin.Define[Backup, struct{}]("backup.done", admin.Alter)
)

// Backup is a complete run.
type Backup struct {
	Time      time.Time `json:"time"`       // by the node's clock; zero: there was none
	OwnDevice bool      `json:"own_device"` // it lies on the device of a node's data
}

// State answers Get.
type State struct {
	Backup
	AgeSeconds int64  `json:"age_seconds"`      // -1: there was none
	Device     string `json:"device,omitempty"` // of the node's data; see Disk
}

// Store keeps the last Backup in a data directory. It is safe for concurrent use.
type Store struct {
	Dir  env.Dir
	Wall func() time.Time
	mu   sync.Mutex // orders the writes
}

// State returns what is stored. A damaged file counts as no backup.
func (s *Store) State() State {
	st := State{AgeSeconds: -1}
	st.Device, _, _ = Disk(s.Dir.Path)
	if last, err := file.Load(s.Dir); err == nil {
		st.Backup = last
		st.AgeSeconds = max(int64(s.Wall().Sub(st.Time)/time.Second), 0)
	}
	return st
}

// Get serves the request Get.
func (s *Store) Get(context.Context, struct{}) (State, error) { return s.State(), nil }

// Done serves the request Done.
func (s *Store) Done(_ context.Context, b Backup) (struct{}, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	b.Time = s.Wall().UTC()
	return struct{}{}, file.Save(s.Dir, b)
}
