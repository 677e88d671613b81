package main

import (
	"errors"
	"os"
	"path/filepath"
	"syscall"
)

// replaceKeepingMode durably replaces a file, which keeps its mode and its owner. A new file is public.
func replaceKeepingMode(path string, content []byte) error {
	if target, err := filepath.EvalSymlinks(path); err == nil {
		path = target
	}
	temporary, err := os.CreateTemp(filepath.Dir(path), ".edged-*")
	if err != nil {
		return err
	}
	defer func() { _ = os.Remove(temporary.Name()) }() // After the rename there is no such file.
	_, err = temporary.Write(content)
	mode := os.FileMode(0o644)
	if old, statErr := os.Stat(path); statErr == nil {
		mode = old.Mode().Perm()
		if owner, known := old.Sys().(*syscall.Stat_t); known {
			err = errors.Join(err, temporary.Chown(int(owner.Uid), int(owner.Gid)))
		}
	}
	if err := errors.Join(err, temporary.Chmod(mode), temporary.Sync(), temporary.Close()); err != nil {
		return err
	}
	if err := os.Rename(temporary.Name(), path); err != nil {
		return err
	}
	dir, err := os.Open(filepath.Dir(path))
	if err != nil {
		return err
	}
	return errors.Join(dir.Sync(), dir.Close())
}
