package storage

import (
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// A power cut during the first start may keep the marker of the first manifest, and lose the manifest.
func TestOpen_afterAFirstStartThatLeftOnlyAMarker(t *testing.T) {
	fs := vfs.NewMem()
	if err := fs.MkdirAll("data/store/wal", 0o755); err != nil {
		t.Fatal(err)
	}
	f, err := fs.Create("data/store/marker.manifest.000001.MANIFEST-000001", vfs.WriteCategoryUnspecified)
	if err != nil {
		t.Fatal(err)
	}
	if err := f.Close(); err != nil {
		t.Fatal(err)
	}
	mustClose(t, mustOpen(t, fs, Options{}))
}
