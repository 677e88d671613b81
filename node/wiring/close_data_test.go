package wiring

import (
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// draftHolder is a disk that holds the syncs of the drafts of state files, once its node closes its data.
type draftHolder struct {
	vfs.FS
	node atomic.Pointer[Node]
	// held has the names of the files whose drafts have come to their sync.
	held     sync.Map
	released chan struct{}
}

func (h *draftHolder) Create(path string, category vfs.DiskWriteCategory) (vfs.File, error) {
	f, err := h.FS.Create(path, category)
	name, isDraft := strings.CutSuffix(filepath.Base(path), ".new")
	n := h.node.Load()
	closesData := n != nil && n.lastStoreMetrics.Load() != nil
	if err != nil || !isDraft || !closesData {
		return f, err
	}
	return heldDraft{f, name, h}, nil
}

func (h *draftHolder) holds(name string) bool {
	_, isHeld := h.held.Load(name)
	return isHeld
}

type heldDraft struct {
	vfs.File
	name   string
	holder *draftHolder
}

func (d heldDraft) Sync() error {
	d.holder.held.Store(d.name, true)
	<-d.holder.released
	return d.File.Sync()
}

// No sync of a file ends before all have begun, so saves that wait for each other never get there.
func TestStop_savesItsSmallFilesAtTheSameTimeAndThenMarksItselfClean(t *testing.T) {
	t.Parallel()
	disk := &draftHolder{FS: vfs.NewMem(), released: make(chan struct{})}
	release := sync.OnceFunc(func() { close(disk.released) })
	defer release()
	n := startClusterWith(t, 1, func(_ *Config, o *Options) {
		o.FS = disk
		o.ClockSynced = func() (bool, string) { return true, "" }
	})[0]
	button, lamp := connectPair(t, n, n)
	awaitBody(t, n, "/devices", lampTopic)
	noErrors(t, button.nc.Close(), lamp.nc.Close())

	disk.node.Store(n.Node)
	n.cancel()
	// The devices are left out, because a node that has just started saves them only once its timestamps are settled.
	for _, name := range []string{"arrivals.json", "clock.json", "wear.json", "events.jsonl"} {
		await(t, "the sync of "+name, func() bool { return disk.holds(name) })
	}
	await(t, "the close of the store", func() bool { return n.store.Metrics().Groups == 0 })
	if disk.holds("identity") {
		t.Error("the stop is marked as clean before its files are saved")
	}

	release()
	n.stop()
	if !disk.holds("identity") || n.ident.Get().State != stateClean {
		t.Errorf("the state after the stop is %q", n.ident.Get().State)
	}
	if n.board.Wear.Figures(0).Written == 0 {
		t.Error("a save of the wear that comes after the close of the store would miss the writes of this run")
	}
}
