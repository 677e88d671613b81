package wiring

import (
	"os"
	"path/filepath"
	"testing"
)

func TestDescribe_namesTheCrashReport(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	n := startNodeIn(t, dir, 1)
	awaitReady(t, n)
	file := filepath.Join(dir, "crash.txt")
	if err := os.WriteFile(file, []byte("panic"), 0o600); err != nil {
		t.Fatal(err)
	}
	if d := n.describeSelf(); d.CrashFile != file || d.CrashedAtMs == 0 {
		t.Errorf("the node names the report %q of the time %d", d.CrashFile, d.CrashedAtMs)
	}
}
