// Package lastbackup is what a node knows of backups: when the last one was complete, what has gone wrong since, and
// which device they should avoid. edgectl makes the backups, and tells all running nodes the result.
//
// Invariant: a site that has never tried a backup gets no finding.
//
// For example, the timer makes a backup on Monday night, and fails on Tuesday night because the stick is gone. The status
// then has BackupFailed with that cause. If the timer had not run at all, the status would have BackupStopped after
// Wednesday night. The next complete backup ends either finding.
//
// A restored node knows the backup that it comes from, and expects the next backup in the same rhythm; see restored.go.
package lastbackup

import (
	"context"
	"errors"
	"io/fs"
	"strings"
	"sync"
	"time"

	"edged/internal/admin"
	"edged/internal/system/statefile"
	"edged/internal/text/brief"
	"edged/record"
)

// The trouble has a file of its own.
var (
	file        = statefile.File[Backup]{Name: "backup.json", MaxBytes: 4 << 10}
	troubleFile = statefile.File[trouble]{Name: "backup-trouble.json", MaxBytes: 16 << 10}
)

// These bound the texts that a node keeps of a run, in bytes.
const (
	maxRunBytes   = 32
	maxDirBytes   = 256
	maxCauseBytes = 1024
)

var (
	// Get asks one node.
	Get = admin.Define[struct{}, State]("backup.last", admin.Describe)
	// Done tells one node that a backup is complete. The node sets the time.
	Done = admin.Define[Backup, struct{}]("backup.done", admin.Alter)
	// Failed tells one node that a run has failed.
	Failed = admin.Define[Failure, struct{}]("backup.failed", admin.Alter)
	// Forget tells one node that the site makes no more backups.
	Forget = admin.Define[struct{}, struct{}]("backup.forget", admin.Alter).Audited("ended the watch over backups")
)

// Backup is a complete run. Release 0.5 has stored only its first two fields.
type Backup struct {
	Time      time.Time `json:"time"`       // by the node's clock; zero: there was none
	OwnDevice bool      `json:"own_device"` // it lies on the device of a node's data
	// Run is a random name, by which a node knows a request that it gets twice.
	Run string `json:"run,omitempty"`
	// Dir is the directory of the backup, on the machine that has made it.
	Dir string `json:"dir,omitempty"`
	// Node is the node whose machine has made the backup, or 0 if that is not known.
	Node record.NodeID `json:"node,omitempty"`
	// Lacking counts the records that earlier generations hold, and the cluster lacks.
	Lacking int64 `json:"lacking,omitempty"`
	// Scheduled is true if a timer has started the run.
	Scheduled bool `json:"scheduled,omitempty"`
	// IsFirst is true if the node knew of no earlier backup. Otherwise Previous is the time of that backup.
	IsFirst  bool      `json:"first,omitempty"`
	Previous time.Time `json:"previous,omitzero"`
	// Restored is when the node was restored from this backup, or zero. The next backup is expected from then on.
	Restored time.Time `json:"restored,omitzero"`
}

// Failure is a run that has failed.
type Failure struct {
	Dir       string `json:"dir"`
	Cause     string `json:"cause"`
	Scheduled bool   `json:"scheduled"`
	// Lacking is not 0 if the run was refused, because the cluster lacks so many records of the backup.
	Lacking int64 `json:"lacking"`
}

// trouble is the last failure since the last complete run.
type trouble struct {
	Failure
	Time time.Time `json:"time"`
}

// State answers Get.
type State struct {
	Backup
	AgeSeconds int64  `json:"age_seconds"`      // -1: there was none
	Device     string `json:"device,omitempty"` // of the node's data; see Disk
}

// IsFreshFromAnother reports whether the machine of another node than self makes the nightly backups.
func (s State) IsFreshFromAnother(self record.NodeID) bool {
	isFresh := s.AgeSeconds >= 0 && s.AgeSeconds <= int64(nightlyOverdue/time.Second)
	return isFresh && s.Node != 0 && self != 0 && s.Node != self
}

// Store keeps the last Backup in a data directory. It is safe for concurrent use.
type Store struct {
	Dir  statefile.Dir
	Wall func() time.Time

	mu     sync.Mutex
	loaded bool
	known  known
}

// known is the content of the two files. A missing or damaged file gives a zero time.
type known struct {
	last    Backup
	trouble trouble
}

func (s *Store) loadLocked() *known {
	if !s.loaded {
		s.known.last, _ = file.Load(s.Dir)
		s.known.trouble, _ = troubleFile.Load(s.Dir)
		s.loaded = true
	}
	return &s.known
}

func (s *Store) current() known {
	s.mu.Lock()
	defer s.mu.Unlock()
	return *s.loadLocked()
}

// State returns the last complete backup.
func (s *Store) State() State {
	st := State{Backup: s.current().last, AgeSeconds: -1}
	st.Device, _, _ = Disk(s.Dir.Path)
	if !st.Time.IsZero() {
		st.AgeSeconds = max(int64(s.Wall().Sub(st.Time)/time.Second), 0)
	}
	return st
}

// LastRun returns when the last run has ended, in ms since 1970, or 0 if the node knows of none.
func (s *Store) LastRun() int64 {
	k := s.current()
	return max(k.last.Time.UnixMilli(), k.trouble.Time.UnixMilli(), 0)
}

// Get serves the request Get.
func (s *Store) Get(context.Context, struct{}) (State, error) { return s.State(), nil }

// Done serves the request Done.
func (s *Store) Done(_ context.Context, b Backup) (struct{}, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	k := s.loadLocked()
	b.Time = s.Wall().UTC()
	b.Run = shortened(b.Run, maxRunBytes)
	b.Dir = shortened(b.Dir, maxDirBytes)
	b.IsFirst = k.last.Time.IsZero()
	b.Previous = k.last.Time
	b.Restored = time.Time{}
	if b.Run != "" && b.Run == k.last.Run { // The request was repeated.
		return struct{}{}, nil
	}
	*k = known{last: b}
	return struct{}{}, errors.Join(file.Save(s.Dir, b), remove(troubleFile.Remove(s.Dir)))
}

// Failed serves the request Failed. A site without a backup and without a timer expects none, so nothing is noted.
func (s *Store) Failed(_ context.Context, f Failure) (struct{}, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	k := s.loadLocked()
	if k.last.Time.IsZero() && !f.Scheduled && f.Lacking == 0 {
		return struct{}{}, nil
	}
	f.Dir = shortened(f.Dir, maxDirBytes)
	f.Cause = shortened(f.Cause, maxCauseBytes)
	k.trouble = trouble{Failure: f, Time: s.Wall().UTC()}
	return struct{}{}, troubleFile.Save(s.Dir, k.trouble)
}

// Forget serves the request Forget.
func (s *Store) Forget(context.Context, struct{}) (struct{}, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	*s.loadLocked() = known{}
	return struct{}{}, errors.Join(remove(file.Remove(s.Dir)), remove(troubleFile.Remove(s.Dir)))
}

// remove returns the error of a file's removal, unless the file was missing.
func remove(err error) error {
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return err
}

func shortened(text string, maxBytes int) string {
	return strings.ToValidUTF8(brief.Start(text, maxBytes), "")
}
