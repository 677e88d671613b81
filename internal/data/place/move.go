package place

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"

	"edged/internal/env"
	"edged/storage"
)

// This file moves the data of a stopped node to another disk. No step overwrites or deletes the only copy of any data.

// copySuffix ends the name of the directory that a move fills. A directory with that name is never a node's.
const copySuffix = ".moving"

// Move is what a move from one data directory to another has to do.
type Move int

const (
	// Copy means that the target is empty, and gets the data.
	Copy Move = iota
	// TakeOwn means that the target has this node's data, and that the source is no newer.
	TakeOwn
	// TakeOther means that the target has the data of another node, as after a new card. The source stays as it is.
	TakeOther
)

// PlanMove looks at two directories. It refuses a target whose content a move would have to overwrite.
func PlanMove(from, to string) (Move, error) {
	for _, dir := range []string{from, to} {
		switch err := storage.CheckEmpty(dir, env.OnDisk(dir).FS); {
		case errors.Is(err, storage.ErrLocked):
			return 0, fmt.Errorf("a node runs in %s; type `sudo systemctl stop edged` first", dir)
		case errors.Is(err, fs.ErrPermission):
			return 0, fmt.Errorf("%w; run the command with sudo", err)
		}
	}
	source, target := look(from), look(to)
	entries, _ := os.ReadDir(to) // A missing directory is empty.
	switch {
	case target.occupied && target.node == 0:
		return 0, fmt.Errorf("%s holds data whose identity cannot be read; check it with `edgectl repair`", to)
	case target.occupied && target.node != source.node:
		return TakeOther, nil
	case target.occupied && target.starts < source.starts:
		return 0, fmt.Errorf("%s holds an older copy of this node's data; rename that directory, or name another", to)
	case target.occupied:
		return TakeOwn, nil
	case len(entries) > 0:
		return 0, fmt.Errorf("%s holds %q; name a new or empty directory", to, entries[0].Name())
	case !source.occupied:
		return 0, fmt.Errorf("neither %s nor %s holds the data of a node", from, to)
	}
	return Copy, nil
}

// CopyData durably copies a data directory to an empty or missing directory. After an error or a power cut, the target
// is still empty.
func CopyData(from, to string) error {
	filling := to + copySuffix
	if err := os.RemoveAll(filling); err != nil {
		return err
	}
	var dirs []string
	err := filepath.WalkDir(from, func(path string, entry fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		info, err := entry.Info()
		if err != nil {
			return err
		}
		relative, _ := filepath.Rel(from, path) // The path lies in that directory.
		copied := filepath.Join(filling, relative)
		switch {
		case entry.IsDir():
			dirs = append(dirs, copied)
			return os.Mkdir(copied, info.Mode().Perm())
		case info.Mode()&fs.ModeSymlink != 0:
			return fmt.Errorf("%s is a link; replace it by what it names", path)
		case !info.Mode().IsRegular(), relative == noteFile.Name: // A socket or the note belongs to the old place.
			return nil
		}
		return copyFile(path, copied, info)
	})
	for _, dir := range dirs {
		err = errors.Join(err, syncPath(dir))
	}
	if err != nil {
		return errors.Join(err, os.RemoveAll(filling))
	}
	if err := os.Remove(to); err != nil && !errors.Is(err, fs.ErrNotExist) { // This fails unless it is empty.
		return err
	}
	if err := os.Rename(filling, to); err != nil {
		return err
	}
	return syncPath(filepath.Dir(to))
}

func copyFile(from, to string, info fs.FileInfo) error {
	in, err := os.Open(from)
	if err != nil {
		return err
	}
	defer func() { _ = in.Close() }() // It was only read.
	out, err := os.OpenFile(to, os.O_WRONLY|os.O_CREATE|os.O_EXCL, info.Mode().Perm())
	if err != nil {
		return err
	}
	_, err = io.Copy(out, in)
	return errors.Join(err, os.Chtimes(to, info.ModTime(), info.ModTime()), out.Sync(), out.Close())
}

func syncPath(path string) error {
	f, err := os.Open(path)
	if err != nil {
		return err
	}
	return errors.Join(f.Sync(), f.Close())
}

// RemoveCopied empties a directory that CopyData has copied. The note of where the data is stays.
func RemoveCopied(dir string) error {
	entries, err := os.ReadDir(dir)
	for _, entry := range entries {
		if entry.Name() != noteFile.Name && entry.Name() != "lost+found" {
			err = errors.Join(err, os.RemoveAll(filepath.Join(dir, entry.Name())))
		}
	}
	return err
}

// MountPoint returns the directory at which the file system of an absolute path is mounted. The path need not exist.
func MountPoint(path string) string {
	for path != filepath.Dir(path) {
		_, err := os.Stat(path)
		if err == nil && onOtherDisk(path, filepath.Dir(path)) {
			break
		}
		path = filepath.Dir(path)
	}
	return path
}
