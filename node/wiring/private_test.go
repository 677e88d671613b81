package wiring

import (
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"edged/node/datadir"
	"edged/transport/wire"
)

// readableByOthers returns the files of a data directory that hold a text and that every account may read.
func readableByOthers(t *testing.T, dir, text string) (found int, open []string) {
	t.Helper()
	err := filepath.WalkDir(dir, func(path string, d fs.DirEntry, err error) error {
		if err != nil || !d.Type().IsRegular() {
			return err
		}
		b, err := os.ReadFile(path)
		if err != nil || !strings.Contains(string(b), text) {
			return err
		}
		found++
		if modeOf(t, path)&datadir.OtherPerms != 0 ||
			(modeOf(t, filepath.Dir(path))&datadir.OtherPerms != 0 && filepath.Dir(path) != dir) {
			open = append(open, path)
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	return found, open
}

func modeOf(t *testing.T, path string) fs.FileMode {
	t.Helper()
	st, err := os.Stat(path)
	if err != nil {
		t.Fatal(err)
	}
	return st.Mode().Perm()
}

func TestDataDir_keepsSecretsFromOtherAccounts(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	for _, user := range []string{"in-a-new-directory", "in-an-open-directory"} {
		err := filepath.WalkDir(dir, func(path string, _ fs.DirEntry, _ error) error { return os.Chmod(path, 0o755) })
		if err != nil {
			t.Fatal(err)
		}
		n := startNodeIn(t, dir, 1)
		awaitReady(t, n)
		await(t, "a user", func() bool { return addUser(t, n, user, "pw") == nil })
		for name, want := range map[string]fs.FileMode{".": 0o755, wire.LocalSocket: 0o660, "addresses.json": 0o644} {
			if got := modeOf(t, filepath.Join(dir, name)); got != want {
				t.Errorf("%s has the mode %v, want %v", name, got, want)
			}
		}
		n.stop()
		if found, open := readableByOthers(t, dir, "-directory"); found == 0 || len(open) > 0 {
			t.Errorf("%s: %d files have users, and others can read %q", user, found, open)
		}
	}
}
