//go:build linux

package promises

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
)

// released is the commit whose users and data the promises are about.
const released = "116c201"

// compare holds what is there today against testdata/released/NAME.txt. What stands there has to be
// among lines; what is new is fine.
func compare(t *testing.T, name string, lines []string) {
	t.Helper()
	file := filepath.Join("testdata", "released", name+".txt")
	if writing {
		if err := os.WriteFile(file, []byte(strings.Join(unique(lines), "\n")+"\n"), 0o644); err != nil {
			t.Fatal(err)
		}
		return
	}
	text, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	for line := range strings.Lines(string(text)) {
		if line = strings.TrimSuffix(line, "\n"); !slices.Contains(lines, line) {
			t.Errorf("%s has %q, which is gone or changed", file, line)
		}
	}
}

// The lists are what the released commit has, and not what somebody wrote into them.
func TestLists_areOfTheReleasedCommit(t *testing.T) {
	if testing.Short() && !*update {
		t.Skip("it builds the released commit")
	}
	lists := filepath.Join("testdata", "released")
	there := writeInReleasedTree(t, "^TestReleased_", "released")
	if out, err := exec.Command("diff", "-r", lists, there).CombinedOutput(); err != nil {
		t.Errorf("%s differs from what %s has: %v\n%s", lists, released, err, out)
	}
}

// writeInReleasedTree lets tests of this package write testdata/WHAT in a tree of the released commit, and
// returns where. With -update it comes here.
func writeInReleasedTree(t *testing.T, tests, what string) string {
	t.Helper()
	there := filepath.Join(then.tree(t), "test", "promises")
	from, to := filepath.Join(there, "testdata", what), filepath.Join("testdata", what)
	sources, err := filepath.Glob("*.go")
	if err := errors.Join(err, os.MkdirAll(from, 0o755)); err != nil {
		t.Fatal(err)
	}
	for _, name := range sources {
		text, err := os.ReadFile(name)
		if err := errors.Join(err, os.WriteFile(filepath.Join(there, name), text, 0o600)); err != nil {
			t.Fatal(err)
		}
	}
	cmd := exec.Command("go", "test", "-vet=off", "-count=1", "-run", tests, ".")
	cmd.Dir, cmd.Env = there, append(os.Environ(), "PROMISES_WRITE=1")
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("in a tree of %s: %v\n%s", released, err, out)
	}
	if *update {
		if err := errors.Join(os.RemoveAll(to), os.CopyFS(to, os.DirFS(from))); err != nil {
			t.Fatal(err)
		}
	}
	return from
}

// past is an older commit.
type past struct {
	commit       string
	once, build  sync.Once
	dir          string // of the tree and of the programs
	skipped, err error
}

var (
	then = &past{commit: released}
	// guarded is the first commit with users, rights and quotas.
	guarded = &past{commit: "4a8e001"}
)

// tree returns a directory with the sources of the commit.
func (p *past) tree(t testing.TB) string {
	t.Helper()
	p.once.Do(func() {
		if out, err := exec.Command("git", "cat-file", "-e", p.commit+"^{commit}").CombinedOutput(); err != nil {
			p.skipped = fmt.Errorf("this clone has no commit %s: %v: %s", p.commit, err, out)
			return
		}
		if p.dir, p.err = os.MkdirTemp("", "edged-released"); p.err != nil {
			return
		}
		cmd := exec.Command("sh", "-c", `git -C "$1" archive "$2" | tar -x -C "$3"`, "sh", root, p.commit, p.dir)
		if out, err := cmd.CombinedOutput(); err != nil {
			p.err = fmt.Errorf("git archive: %w: %s", err, out)
		}
	})
	if p.skipped != nil {
		t.Skip(p.skipped)
	}
	if p.err != nil {
		t.Fatal(p.err)
	}
	return p.dir
}

// programs returns the directory of edged and edgectl of the commit.
func (p *past) programs(t testing.TB) string {
	t.Helper()
	tree := p.tree(t)
	p.build.Do(func() { p.err = build(tree, filepath.Join(tree, "bin"), p.commit) })
	if p.err != nil {
		t.Fatal(p.err)
	}
	return filepath.Join(tree, "bin")
}
