package split

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"

	"edged/record"

	"github.com/cockroachdb/pebble/v2/vfs"
)

const (
	stoppedFile  = "stopped.json" // a Stop
	splitsFile   = "splits.json"  // a ledger
	maxFileBytes = 4 << 20
)

// Dir is a data directory.
type Dir struct {
	FS   vfs.FS
	Path string
}

// Stop returns why the directory's node has stopped permanently, or nil if it has not.
func (d Dir) Stop() (s *Stop, err error) {
	if err := d.read(stoppedFile, &s); err != nil {
		return nil, err
	}
	return s, nil
}

// Restored stores the history of a cluster that a restore has made.
func (d Dir) Restored(cluster record.ClusterID, s Split) error {
	if err := d.write(splitsFile, ledger{Cluster: cluster, History: History{}.with(s)}); err != nil {
		return err
	}
	if d.FS == vfs.Default { // root restores, with any umask, and the node reads
		_ = os.Chmod(d.FS.PathJoin(d.Path, splitsFile), 0o644) // not every file system has modes
	}
	return nil
}

// read leaves into unchanged if the file does not exist.
func (d Dir) read(name string, into any) error {
	path := d.FS.PathJoin(d.Path, name)
	f, err := d.FS.Open(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	if err := errors.Join(json.NewDecoder(io.LimitReader(f, maxFileBytes)).Decode(into), f.Close()); err != nil {
		return fmt.Errorf("%s cannot be read: %w", path, err)
	}
	return nil
}

func (d Dir) write(name string, content any) error {
	b, err := json.Marshal(content)
	if err != nil {
		return err
	}
	return d.Replace(name, append(b, '\n'))
}

// Replace replaces a file atomically, and syncs it.
func (d Dir) Replace(name string, content []byte) error {
	path := d.FS.PathJoin(d.Path, name)
	f, err := d.FS.Create(path+".new", vfs.WriteCategoryUnspecified)
	if err != nil {
		return err
	}
	if _, err = f.Write(content); err == nil {
		err = f.Sync()
	}
	if err := errors.Join(err, f.Close()); err != nil {
		return err
	}
	if err := d.FS.Rename(path+".new", path); err != nil {
		return err
	}
	dir, err := d.FS.OpenDir(d.Path)
	if err != nil {
		return err
	}
	return errors.Join(dir.Sync(), dir.Close())
}
