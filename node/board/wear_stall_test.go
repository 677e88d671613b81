package board

import (
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"edged/internal/system/statefile"
)

// hangingFS announces each new file, and then hangs until the channel is read again.
type hangingFS struct {
	vfs.FS
	creates chan struct{}
}

func (fs hangingFS) Create(name string, category vfs.DiskWriteCategory) (vfs.File, error) {
	fs.creates <- struct{}{}
	fs.creates <- struct{}{}
	return fs.FS.Create(name, category)
}

func (fs hangingFS) Unwrap() vfs.FS { return fs.FS }

func TestWear_givesItsFiguresWhileASaveHangs(t *testing.T) {
	w := OpenWear(t.TempDir(), "", 0, func() (int64, int64) { return 7, 0 })
	disk := hangingFS{vfs.NewMem(), make(chan struct{})}
	w.attach(statefile.Dir{FS: disk, Path: "/"})
	saved, read := make(chan error), make(chan WearFigures, 1)
	go func() { saved <- w.Save(true) }()
	<-disk.creates
	go func() { read <- w.Figures(time.Hour) }()
	select {
	case <-read:
	case <-time.After(30 * time.Second):
		t.Error("the figures wait for the card")
	}
	<-disk.creates
	if err := <-saved; err != nil {
		t.Error(err)
	}
}
