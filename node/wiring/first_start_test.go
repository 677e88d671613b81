package wiring

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"edged/node/upgrade/features"
	"edged/record"
	"edged/test/kit/crashfs"
	"edged/test/kit/testrun"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"
)

// maxFirstSyncs bounds the syncs of a new node before its first acknowledgement. On a card each sync takes 30 ms.
const maxFirstSyncs = 60

// watchSyncs returns a disk that calls beforeSync with the path of each file or directory that is synced.
func watchSyncs(disk vfs.FS, beforeSync func(path string)) vfs.FS {
	return errorfs.Wrap(disk, errorfs.InjectorFunc(func(op errorfs.Op) error {
		if op.Kind == errorfs.OpFileSync || op.Kind == errorfs.OpFileSyncData {
			beforeSync(op.Path)
		}
		return nil
	}))
}

// startAndPublish starts a single node, and returns when that node has acknowledged an MQTT message with the text.
func startAndPublish(t *testing.T, dir string, disk vfs.FS, text string) *testNode {
	t.Helper()
	n := startNodeWith(t, dir, func(_ *Config, o *Options) { o.FS = disk }, 0)
	door := &sensor{id: "door", qos: 1}
	if err := door.connect(n.Addrs().MQTT); err != nil {
		t.Fatalf("%s: %v", text, err)
	}
	t.Cleanup(func() { _ = door.nc.Close() })
	if err := door.publish("home/door", text, 1, false); err != nil {
		t.Fatalf("%s: %v", text, err)
	}
	return n
}

// wantDueFeatures waits until a node of a new cluster has enabled its features. The node must have saved no others.
func wantDueFeatures(t *testing.T, n *testNode) {
	t.Helper()
	due := record.KnownFeatures &^ features.Lazy
	await(t, "the due features", func() bool { return record.SetOf(n.view.Picture().Features()) == due })
	if saved := record.SetOf(n.ident.Get().Features); saved != due {
		t.Errorf("the identity file has the features %b, want %b", saved, due)
	}
}

func TestFirstStart_takesFewSyncs(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		var syncs atomic.Int64
		n := startAndPublish(t, t.TempDir(), watchSyncs(vfs.NewMem(), func(string) { syncs.Add(1) }), "open")
		wantDueFeatures(t, n)
		count := syncs.Load()
		t.Log("syncs:", count)
		if count == 0 || count > maxFirstSyncs {
			t.Errorf("a first start takes %d syncs, want at most %d", count, maxFirstSyncs)
		}
	})
}

func TestFirstStart_eachOfThreeNodesSavesItsFeaturesInOneWrite(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		var counters []*atomic.Int64
		nodes := startClusterWith(t, 3, func(_ *Config, o *Options) {
			syncs := new(atomic.Int64)
			counters = append(counters, syncs)
			o.FS = watchSyncs(vfs.NewMem(), func(path string) {
				if strings.Contains(path, "identity") {
					syncs.Add(1)
				}
			})
		})
		for i, n := range nodes {
			wantDueFeatures(t, n)
			// A write for each feature would sync both copies of the file, and so take twice this bound.
			bound := int64(len(n.ident.Get().Features))
			if count := counters[i].Load(); count == 0 || count > bound {
				t.Errorf("node %d has synced its identity files %d times, want at most %d", i, count, bound)
			}
		}
	})
}

func TestFirstStart_aPowerCutAtAnySyncLeavesANodeThatStarts(t *testing.T) {
	testrun.SkipIn(t, testrun.Quick|testrun.Slowed, "it starts 200 nodes")
	t.Parallel()
	virtual(t, func(t *testing.T) {
		type cut struct {
			name string
			disk vfs.FS
		}
		var mu sync.Mutex
		var cuts []cut
		dir := t.TempDir()
		disk := crashfs.New()
		chance := rand.New(rand.NewPCG(1, 1))
		cutPower := func(path string) {
			mu.Lock()
			defer mu.Unlock()
			for _, kept := range []int{0, 50, 100} {
				cuts = append(cuts, cut{
					name: fmt.Sprintf("cut %d, at %s, keeps %d %% of the unsynced data", len(cuts), path, kept),
					disk: disk.CrashClone(vfs.CrashCloneCfg{UnsyncedDataPercent: kept, RNG: chance}),
				})
			}
		}
		startAndPublish(t, dir, watchSyncs(disk, cutPower), "open").stop()
		if len(cuts) == 0 {
			t.Fatal("no sync was seen")
		}

		for _, c := range cuts {
			t.Log(c.name)
			n := startAndPublish(t, dir, c.disk, c.name)
			wantDueFeatures(t, n)
			if stored := readAll(t, n, "mqtt"); len(stored) == 0 || string(stored[len(stored)-1].Value) != c.name {
				t.Errorf("%s: the log does not end with the acknowledged message", c.name)
			}
			n.stop()
		}
	})
}
