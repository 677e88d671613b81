package storage

import (
	"slices"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"edged/record"
)

// orderFS notes each rename, and each opening of a directory for its sync.
type orderFS struct {
	vfs.FS
	steps *[]string
}

func (fs orderFS) Rename(from, to string) error {
	*fs.steps = append(*fs.steps, "rename")
	return fs.FS.Rename(from, to)
}

func (fs orderFS) OpenDir(name string) (vfs.File, error) {
	*fs.steps = append(*fs.steps, "sync")
	return fs.FS.OpenDir(name)
}

func TestIdentity_onFATRenamesOneCopyAtATime(t *testing.T) {
	const ext4Magic = 0xef53
	for fileSystem, want := range map[uint32][]string{
		fatMagic: {"rename", "sync", "rename", "sync"}, ext4Magic: {"rename", "rename", "sync"},
	} {
		var steps []string
		f, err := OpenIdentity("data", orderFS{vfs.NewMem(), &steps}, record.KnownFeatures)
		if err != nil {
			t.Fatal(err)
		}
		steps = nil
		f.hasAtomicRenames = hasAtomicRenames(fileSystem)
		err = f.Update(func(id *Identity) { id.BootCounter++ })
		if err != nil || !slices.Equal(steps, want) {
			t.Errorf("on file system %x the steps are %q: %v", fileSystem, steps, err)
		}
	}
}
