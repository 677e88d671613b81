package place

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"edged/internal/env"
	"edged/storage"
)

// started counts a start of the node in a directory, which it makes if needed.
func started(t *testing.T, dir string) string {
	t.Helper()
	if _, err := storage.OpenIdentity(dir, env.OnDisk(dir).FS); err != nil {
		t.Fatal(err)
	}
	return dir
}

func TestMove_overwritesNoNode(t *testing.T) {
	card, ssd := started(t, filepath.Join(t.TempDir(), "card")), filepath.Join(t.TempDir(), "ssd")
	wantMove := func(from, to string, want Move, wantErr string) {
		t.Helper()
		got, err := PlanMove(from, to)
		if (err == nil) != (wantErr == "") || (err != nil && !strings.Contains(err.Error(), wantErr)) || got != want {
			t.Fatalf("the move is %v, %v; want %v, %q", got, err, want, wantErr)
		}
	}
	wantMove(card, ssd, Copy, "")
	if err := CopyData(card, ssd); err != nil {
		t.Fatal(err)
	}
	wantMove(card, ssd, TakeOwn, "") // The first try was interrupted after the copy.
	if err := CopyData(card, ssd); err == nil {
		t.Fatal("a copy has replaced a node")
	}
	wantMove(started(t, card), ssd, 0, "an older copy")
	wantMove(started(t, filepath.Join(t.TempDir(), "new card")), ssd, TakeOther, "")

	photos := t.TempDir()
	if err := os.WriteFile(filepath.Join(photos, "cat.jpg"), nil, 0o600); err != nil {
		t.Fatal(err)
	}
	wantMove(card, photos, 0, "cat.jpg")
}
