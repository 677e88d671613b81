package wiring

import (
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"edged/internal/finding"
	"edged/node/board"
)

// failingTableFS fails the creation of the next table, once it is armed.
type failingTableFS struct {
	vfs.FS
	armed atomic.Bool
}

func (f *failingTableFS) Create(name string, c vfs.DiskWriteCategory) (vfs.File, error) {
	if strings.HasSuffix(name, ".sst") && f.armed.Swap(false) {
		return nil, syscall.EIO
	}
	return f.FS.Create(name, c)
}

func TestDisk_aTableThatWasWrittenAgainIsAFindingAndAnEvent(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		fs := &failingTableFS{FS: virtualDisk}
		nodes := startClusterWith(t, 1, func(_ *Config, o *Options) { o.FS = fs })
		n := nodes[0]
		fs.armed.Store(true)
		for i := 0; fs.armed.Load(); i++ {
			produceTo(t, nodes, 0, fmt.Sprintf("%08000d", i))
		}
		await(t, "the finding", func() bool { return hasFinding(n, finding.DiskWriteFailed) })
		produceTo(t, nodes, 0, "the node still stores")
		events, _ := n.board.Events.After(0)
		namesError := func(e board.Event) bool { return strings.Contains(e.Text, syscall.EIO.Error()) }
		if !slices.ContainsFunc(events, namesError) {
			t.Errorf("no event names the error: %v", events)
		}
	})
}
