//go:build unix

package aside

import (
	"encoding/json"
	"errors"
	"os"
	"path/filepath"
	"syscall"

	"edged/internal/env"
)

// saveForOwner replaces a file durably. If root writes the file, it belongs to the directory's owner before it gets
// its name, so the service can read it at any moment.
func saveForOwner[T any](file env.File[T], dir env.Dir, value T) error {
	if os.Geteuid() != 0 || dir != env.OnDisk(dir.Path) {
		return file.Save(dir, value)
	}
	content, err := json.Marshal(value)
	if err != nil {
		return err
	}
	parent, err := os.Open(dir.Path)
	if err != nil {
		return err
	}
	defer func() { _ = parent.Close() }() // Sync reports the errors.
	info, err := parent.Stat()
	if err != nil {
		return err
	}
	draft, err := os.CreateTemp(dir.Path, ".draft-")
	if err != nil {
		return err
	}
	if owner, ok := info.Sys().(*syscall.Stat_t); ok {
		_ = draft.Chown(int(owner.Uid), int(owner.Gid)) // A file system without owners may refuse.
	}
	_, err = draft.Write(content)
	err = errors.Join(err, draft.Sync(), draft.Close())
	if err == nil {
		err = os.Rename(draft.Name(), filepath.Join(dir.Path, file.Name))
	}
	if err != nil {
		return errors.Join(err, os.Remove(draft.Name()))
	}
	return parent.Sync()
}
