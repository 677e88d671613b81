package storage

import (
	"errors"
	"io"
	"os"
	"sync"
	"syscall"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"
)

// heldLocks has the locks of this process. Pebble's lock stops other processes, but within one it compares only names. A
// second name, by a link, a mount or a relative path, would open a store twice, and its Close would drop the first lock.
var heldLocks = struct {
	sync.Mutex
	dirs map[*storeLock]os.FileInfo
}{dirs: map[*storeLock]os.FileInfo{}}

// storeLock is the lock of a store's directory.
type storeLock struct{ file *pebble.Lock }

// lockStore takes the lock of the store in dir. lockError explains its errors.
func lockStore(dir string, fsys vfs.FS) (_ *storeLock, err error) {
	l := &storeLock{}
	if vfs.Root(fsys) == vfs.Default {
		if info, err := os.Stat(dir); err == nil && !l.hold(info) { // Pebble reports a directory that cannot be used
			return nil, ErrLocked
		}
	}
	if l.file, err = pebble.LockDirectory(dir, fsys); err != nil {
		l.release()
		return nil, err
	}
	return l, nil
}

// lockForReading is lockStore for a process that only reads. A read-only mount has no writer, and takes no lock file.
func lockForReading(dir string, fsys vfs.FS) (*storeLock, error) {
	l, err := lockStore(dir, fsys)
	if errors.Is(err, syscall.EROFS) {
		return lockStore(dir, withoutLocks{fsys})
	}
	return l, err
}

// withoutLocks is a file system that grants every lock.
type withoutLocks struct{ vfs.FS }

func (withoutLocks) Lock(string) (io.Closer, error) { return io.NopCloser(nil), nil }

func (l *storeLock) hold(dir os.FileInfo) bool {
	heldLocks.Lock()
	defer heldLocks.Unlock()
	for _, held := range heldLocks.dirs {
		if os.SameFile(dir, held) {
			return false
		}
	}
	heldLocks.dirs[l] = dir
	return true
}

func (l *storeLock) release() {
	heldLocks.Lock()
	defer heldLocks.Unlock()
	delete(heldLocks.dirs, l)
}

func (l *storeLock) Close() error {
	defer l.release()
	return l.file.Close()
}
