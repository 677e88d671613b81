package storage

import (
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// freeingDisk is a real file system with one table of 8 steps, and a free space that the test sets.
type freeingDisk struct {
	*disk
	path  string
	file  *os.File // shows the size of the table after its removal
	avail atomic.Uint64
}

func newFreeingDisk(t *testing.T) *freeingDisk {
	t.Helper()
	fs := newHookFS(vfs.Default)
	d := &freeingDisk{disk: newDisk(fs, func(Event) {}), path: filepath.Join(t.TempDir(), "000001.sst")}
	fs.usage = func() (vfs.DiskUsage, error) { return vfs.DiskUsage{AvailBytes: d.avail.Load()}, nil }
	d.avail.Store(minFreeToPace)
	d.opening.Store(false)
	var err error
	if d.file, err = os.Create(d.path); err == nil {
		err = d.file.Truncate(8 * freeStep)
	}
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = d.file.Close() })
	return d
}

func (d *freeingDisk) mustRemove(t *testing.T) {
	t.Helper()
	if err := d.Remove(d.path); err != nil {
		t.Fatal(err)
	}
	if _, err := os.Stat(d.path); !os.IsNotExist(err) {
		t.Fatalf("the name of the file stays: %v", err)
	}
}

// want checks the size of the table and what the freer holds of it, in steps.
func (d *freeingDisk) want(t *testing.T, size, pending int64) {
	t.Helper()
	synctest.Wait()
	info, err := d.file.Stat()
	if err != nil {
		t.Fatal(err)
	}
	if got := d.freer.pending.Load(); info.Size() != size*freeStep || got != pending*freeStep {
		t.Fatalf("%d bytes, %d pending; want %d and %d steps", info.Size(), got, size, pending)
	}
}

func TestFreer_freesOneStepAfterEachPause(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := newFreeingDisk(t)
		d.mustRemove(t)
		for left := int64(8); left > 0; left-- {
			d.want(t, left, left)
			time.Sleep(freePause)
		}
		d.want(t, 0, 0)
		d.freer.running.Wait()
	})
}

func TestFreer_yieldsToSmallWritesAndKeepsUpWithLargeOnes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := newFreeingDisk(t)
		f := &diskFile{File: nullFile{}, disk: d.disk}
		write := func(bytes int, length time.Duration) {
			for range length / freePause {
				if _, err := f.Write(make([]byte, bytes)); err != nil {
					t.Fatal(err)
				}
				time.Sleep(freePause)
				synctest.Wait()
			}
		}
		d.mustRemove(t)
		write(100, freeWait-freePause)
		d.want(t, 8, 8)
		write(100, freePause)
		d.want(t, 7, 7)
		write(freeStep/2, 3*freePause)
		d.want(t, 4, 4)
		time.Sleep(freeWait + freePause)
		d.want(t, 2, 2)
		d.freer.running.Wait()
	})
}

func TestFreer_releasesEverythingWhenUrgent(t *testing.T) {
	for name, hurry := range map[string]func(*freeingDisk){
		"space is short":   func(d *freeingDisk) { d.avail.Store(minFreeToPace - 1) },
		"the store closes": func(d *freeingDisk) { d.endWaits() },
	} {
		t.Run(name+" before", func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				d := newFreeingDisk(t)
				hurry(d)
				d.mustRemove(t)
				d.want(t, 8, 0)
			})
		})
		t.Run(name+" meanwhile", func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				d := newFreeingDisk(t)
				d.mustRemove(t)
				d.want(t, 8, 8)
				hurry(d)
				time.Sleep(freePause)
				d.want(t, 7, 0)
			})
		})
	}
}

// Pebble links the tables that it ingests, and a backup may consist of hard links.
func TestFreer_leavesALinkedFileWhole(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := newFreeingDisk(t)
		if err := os.Link(d.path, d.path+".backup"); err != nil {
			t.Skip(err)
		}
		d.mustRemove(t)
		time.Sleep(time.Second)
		d.want(t, 8, 0)
	})
}

func TestReclaim_slowRemovalOfADataFileDelaysNoCommit(t *testing.T) {
	fs := newHookFS(vfs.NewMem())
	s := mustOpen(t, fs, Options{})
	mustCommit(t, s, create(1), create(2), Update{Group: 1, Entries: batches(1, 1, 0, 1, syncedData)})
	mustClose(t, s)
	s = mustOpen(t, fs, Options{})
	defer mustClose(t, s)
	mustCommit(t, s, Update{Group: 1, Remove: true})
	var once sync.Once
	committed := make(chan error, 1)
	inTime := false
	fs.set(func(op fsOp) error {
		if op.is(opRemove, "*"+dataSuffix) {
			once.Do(func() {
				go func() { committed <- s.Commit([]Update{{Group: 2, Entries: batches(1, 1, 0, 1, 100)}}, true) }()
				select {
				case err := <-committed:
					inTime = err == nil
				case <-time.After(10 * time.Second):
				}
			})
		}
		return nil
	})
	reclaimAll(t, s)
	if !inTime {
		t.Error("no commit succeeded during the removal")
	}
}
