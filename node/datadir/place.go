package datadir

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"edged/internal/system/statefile"
	"edged/record"
	"edged/storage"
)

// note says where a node has run last.
type note struct {
	Dir string `json:"dir"`
	// OwnDisk is true if Dir was on another file system than the note.
	OwnDisk bool          `json:"own_disk"`
	Node    record.NodeID `json:"node"`
	Starts  uint64        `json:"starts"` // The boot counter tells an old copy of the data from the data.
}

// NoteName is hidden, because a node takes a directory with only hidden files for empty.
const NoteName = ".data-dir"

var noteFile = statefile.File[note]{Name: NoteName, MaxBytes: 32 << 10}

// besideSuffix makes the name of the directory beside the state directory.
const besideSuffix = "-disk"

// Service has the two directories of a service, as absolute paths. The zero Service checks and notes nothing.
type Service struct {
	state, data string
}

// Of returns the service whose $STATE_DIRECTORY is stateDirs. A process without that variable is no service.
func Of(stateDirs, dataDir string) Service {
	state, _, _ := strings.Cut(stateDirs, ":")
	if state == "" || dataDir == "" {
		return Service{}
	}
	return Service{state: absolute(state), data: absolute(dataDir)}
}

func absolute(path string) string {
	if abs, err := filepath.Abs(path); err == nil {
		return abs
	}
	return path
}

// Check returns a *Refusal if a node must not start on the data directory. It writes nothing.
func (s Service) Check() error {
	if s.state == "" {
		return nil
	}
	if refusal := decide(s.gather()); refusal != nil {
		return refusal
	}
	return nil
}

func (s Service) gather() facts {
	f := facts{Service: s, found: look(s.data), stateHasNode: look(s.state).occupied}
	for _, home := range []string{s.state, s.beside()} {
		path := filepath.Join(home, noteFile.Name)
		if _, err := os.Lstat(path); err != nil {
			continue
		}
		noted, err := noteFile.Load(statefile.OnDisk(home))
		if err != nil || noted.Dir == "" {
			f.unreadableNote = path
			continue
		}
		f.note = &noted
		f.notePath = path
		f.ownDisk = onOtherDisk(noted.Dir, home)
		break
	}
	return f
}

func (s Service) beside() string { return s.state + besideSuffix }

// noteHomes returns the directory of the note, and the directory that has the note while the data is elsewhere.
func (s Service) noteHomes() (home, other string) {
	if s.data == s.state {
		return s.beside(), s.state
	}
	return s.state, s.beside()
}

// NotePath returns the file that Note writes.
func (s Service) NotePath() string {
	home, _ := s.noteHomes()
	return filepath.Join(home, noteFile.Name)
}

// Note records that a node has opened the data directory.
func (s Service) Note() error {
	if s.state == "" {
		return nil
	}
	home, other := s.noteHomes()
	// The other note goes first. It would otherwise outlive a failure, and name a directory that the data has left.
	if _, err := os.Stat(filepath.Join(other, noteFile.Name)); err == nil {
		if err := noteFile.Remove(statefile.OnDisk(other)); err != nil {
			return err
		}
	}
	if _, err := os.Stat(home); errors.Is(err, fs.ErrNotExist) {
		if err := os.Mkdir(home, 0o750); err != nil && !onOtherDisk(s.data, filepath.Dir(home)) {
			return nil // The service manager offers no place for the note, and no disk can be missing.
		}
	}
	found := look(s.data)
	now := note{Dir: s.data, OwnDisk: onOtherDisk(s.data, home), Node: found.node, Starts: found.starts}
	if err := noteFile.Save(statefile.OnDisk(home), now); err != nil {
		return fmt.Errorf("cannot note in %s where the data is: %w", home, err)
	}
	return nil
}

// contents is what a directory holds.
type contents struct {
	missing  bool          // The directory does not exist.
	occupied bool          // The directory has data, so a node would not form a new cluster there.
	node     record.NodeID // It is 0 without a readable identity.
	starts   uint64
}

func look(dir string) contents {
	entries, err := os.ReadDir(dir)
	if errors.Is(err, fs.ErrNotExist) {
		return contents{missing: true}
	}
	c := contents{occupied: err != nil}
	for _, entry := range entries {
		// A join that was cut off has moved the identity to before-join-N, and the node finishes that join.
		name := entry.Name()
		if name == "identity" || name == "identity.copy" || strings.HasPrefix(name, "before-join-") {
			c.occupied = true
		}
	}
	stored, _ := os.ReadDir(filepath.Join(dir, "store")) // Most empty directories have no store.
	if len(stored) > 1 {                                 // A start that has failed leaves the lock file.
		c.occupied = true
	}
	if id, err := storage.ReadIdentity(dir, statefile.OnDisk(dir).FS); err == nil {
		c.node = id.Node
		c.starts = id.BootCounter
	}
	return c
}
