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

	"edged/test/kit/released"
)

// releases are the commits whose users and data the promises are about. Each has a directory in testdata.
var releases = listReleases()

func listReleases() []*past {
	var all []*past
	for _, release := range released.All() {
		all = append(all, &past{number: release.Number, commit: release.Commit})
	}
	return all
}

// lastRelease is the only release whose programs work together with today's.
var lastRelease = releases[len(releases)-1]

// numbered returns the last commit of a release.
func numbered(number string) *past {
	for _, release := range slices.Backward(releases) {
		if release.number == number {
			return release
		}
	}
	panic("the list of releases lacks " + number)
}

// commitsFrom returns a released commit and all later commits.
func commitsFrom(first *past) []*past { return releases[slices.Index(releases, first):] }

// withdrawn has the names of the last release that are gone, each with its upgrade step in the changelog.
var withdrawn = []string{"edgectl consume --late"}

// compare checks lines against the list NAME.txt of the last release. Every line of that list has to be among them; new
// lines are fine.
func compare(t *testing.T, name string, lines []string) {
	t.Helper()
	if writing {
		file := filepath.Join("testdata", writer, "names", name+".txt")
		if err := os.WriteFile(file, []byte(strings.Join(unique(lines), "\n")+"\n"), 0o644); err != nil {
			t.Fatal(err)
		}
		return
	}
	file := filepath.Join("testdata", lastRelease.commit, "names", name+".txt")
	for _, line := range readLines(t, file) {
		if !slices.Contains(lines, line) && !slices.Contains(withdrawn, line) {
			t.Errorf("%s has %q, which is gone or changed", file, line)
		}
	}
}

func readLines(t *testing.T, file string) []string {
	t.Helper()
	text, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	return strings.Split(strings.TrimSuffix(string(text), "\n"), "\n")
}

// The lists are what the released commits have, and not edited by hand.
func TestLists_areOfTheReleasedCommit(t *testing.T) {
	if os.Getenv("EDGED_TEST_LONG") == "" && !*update {
		t.Skip("it builds the tests in a tree of the last release; make test-long runs it")
	}
	lists := filepath.Join("testdata", lastRelease.commit, "names")
	there := lastRelease.write(t, "^TestReleased_", "names")
	if out, err := exec.Command("diff", "-r", lists, there).CombinedOutput(); err != nil {
		t.Errorf("%s differs from what %s has: %v\n%s", lists, lastRelease.commit, err, out)
	}
}

// write runs tests of this package in a tree of the commit, where they write testdata/COMMIT/WHAT, and returns that
// directory. With -update it is copied here.
func (p *past) write(t *testing.T, tests, what string) string {
	t.Helper()
	there := filepath.Join(p.tree(t), "test", "promises")
	to := filepath.Join("testdata", p.commit, what)
	from := filepath.Join(there, to)
	sources, err := filepath.Glob("*.go")
	if err := errors.Join(err, os.MkdirAll(from, 0o755)); err != nil {
		t.Fatal(err)
	}
	for _, later := range releases[slices.Index(releases, p)+1:] { // it lacks the names that these files use
		sources = slices.DeleteFunc(sources, func(name string) bool { return strings.Contains(name, later.commit) })
	}
	for _, name := range sources {
		text, err := os.ReadFile(name)
		text = p.withItsImports(t, text)
		if err := errors.Join(err, os.WriteFile(filepath.Join(there, name), text, 0o600)); err != nil {
			t.Fatal(err)
		}
	}
	for _, harness := range []string{"test/kit/nodeproc", "test/kit/inputs", "test/kit/released"} {
		copied := filepath.Join(p.tree(t), harness)
		original := os.DirFS(filepath.Join(root, harness))
		if err := errors.Join(os.RemoveAll(copied), os.CopyFS(copied, original)); err != nil {
			t.Fatal(err)
		}
	}
	// The files are named, because the commit may have others of this package.
	cmd := exec.Command("go", append([]string{"test", "-vet=off", "-count=1", "-run", tests}, sources...)...)
	cmd.Dir, cmd.Env = there, append(os.Environ(), "PROMISES_WRITE="+p.commit)
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("in a tree of %s: %v\n%s", p.commit, err, out)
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
	number       string // It is empty if the commit is no release.
	commit       string
	once, build  sync.Once
	dir          string // of the tree and of the programs
	skipped, err error  // set by once
	buildErr     error  // set by build
}

// A release has a name here only if a test is about that release.
var (
	// then is the first release.
	then = numbered("0.1")
	// second is the second release, and the first with MQTT.
	second = numbered("0.2")
	// third is the third release, and the first with transactions and backups.
	third = numbered("0.3")
	// fourth is the fourth release, and the first with lineage, queues, summaries and the ledger of authorities.
	fourth = numbered("0.4")
	// fifth is release 0.5, and the first with stranded records, corrections of the clock and choices for devices.
	fifth = numbered("0.5")
	// sixth is release 0.6, and the first with chosen leaders and held backups.
	sixth = numbered("0.6")
	// lateSeventh is the last commit of release 0.7. It has the features of release 0.6.
	lateSeventh = numbered("0.7")
	// eighth is release 0.8, and the first with the key index and the notes of what is set aside.
	eighth = numbered("0.8")
	// ninth is release 0.9, and the first with the marks of wills and the notes of finished put-backs.
	ninth = numbered("0.9")
)

// hasTransactions reports whether Kafka clients of the release can use transactions.
func (p *past) hasTransactions() bool { return p != then && p != second }

// writesFor reports whether the programs have what a release has added: they are today's, or those of the release or of
// a later release.
func writesFor(release *past) bool {
	isWriter := func(p *past) bool { return p.commit == writer }
	return !writing || slices.IndexFunc(releases, isWriter) >= slices.Index(releases, release)
}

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
		t.Skip("NOT checked:", p.skipped)
	}
	if p.err != nil {
		t.Fatal(p.err)
	}
	return p.dir
}

// programs returns the directory of edged and edgectl of the commit. Each commit costs a build with its own libraries,
// so only the long run has the commits before the last release.
func (p *past) programs(t testing.TB) string {
	t.Helper()
	if p != lastRelease && os.Getenv("EDGED_TEST_LONG") == "" {
		t.Skip("make test-upgrades runs the upgrade from", p.commit)
	}
	tree := p.tree(t)
	p.build.Do(func() { p.buildErr = build(tree, filepath.Join(tree, "bin"), p.commit) })
	if p.buildErr != nil {
		t.Fatal(p.buildErr)
	}
	return filepath.Join(tree, "bin")
}
