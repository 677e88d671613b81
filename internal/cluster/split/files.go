package split

import (
	"errors"
	"io/fs"
	"os"

	"edged/internal/env"
	"edged/record"
	"edged/storage"

	"github.com/cockroachdb/pebble/v2/vfs"
)

const maxFileBytes = 4 << 20

var (
	stoppedFile = env.File[*Stop]{Name: "stopped.json", MaxBytes: maxFileBytes}
	splitsFile  = env.File[ledger]{Name: "splits.json", MaxBytes: maxFileBytes}
)

// Stopped returns why the node of a data directory has stopped permanently, or nil if it has not.
func Stopped(d env.Dir) (*Stop, error) {
	s, err := stoppedFile.Load(d)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	return s, err
}

// Restored stores the history of a cluster that a restore has made.
func Restored(d env.Dir, cluster record.ClusterID, s Split) error {
	if err := splitsFile.Save(d, ledger{Cluster: cluster, History: History{}.with(s)}); err != nil {
		return err
	}
	if d.FS == vfs.Default { // root restores, and the node reads
		_ = os.Chmod(d.FS.PathJoin(d.Path, splitsFile.Name), 0o644) // not every file system has modes
	}
	return nil
}

// save uses the room of the store's reserve on a full disk.
func save[T any](d env.Dir, f env.File[T], value T) error {
	if f.Save(d, value) == nil {
		return nil
	}
	storage.GiveUpReserve(d.Path, d.FS, maxFileBytes)
	return f.Save(d, value)
}
