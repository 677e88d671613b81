package main

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// maxVersionBytes is the longest version that a node takes; see gossip.MaxVersion.
const maxVersionBytes = 32

// checkout is a directory with a file VERSION, in which a test runs git and mk/version.
type checkout struct {
	t   *testing.T
	dir string
}

func (c checkout) run(name string, args ...string) string {
	c.t.Helper()
	cmd := exec.Command(name, args...)
	cmd.Dir = c.dir
	// The settings and variables of the user's git must not reach the test's repository.
	cmd.Env = []string{"PATH=" + os.Getenv("PATH"), "GIT_CONFIG_NOSYSTEM=1"}
	out, err := cmd.CombinedOutput()
	if err != nil {
		c.t.Fatalf("%s %v: %v\n%s", name, args, err, out)
	}
	return strings.TrimSpace(string(out))
}

func (c checkout) write(file, text string) {
	c.t.Helper()
	if err := os.WriteFile(filepath.Join(c.dir, file), []byte(text), 0o644); err != nil {
		c.t.Fatal(err)
	}
}

func (c checkout) commit() {
	c.t.Helper()
	c.run("git", "add", ".")
	c.run("git", "-c", "user.name=ann", "-c", "user.email=ann@example.com", "commit", "--allow-empty", "-m", "work")
}

// expectVersion returns what mk/version prints, which must match a pattern and fit a node.
func (c checkout) expectVersion(pattern string) string {
	c.t.Helper()
	script, err := filepath.Abs("../../mk/version")
	if err != nil {
		c.t.Fatal(err)
	}
	version := c.run(script)
	if !regexp.MustCompile("^"+pattern+"$").MatchString(version) || len(version) > maxVersionBytes {
		c.t.Errorf("the version is %q, want %s in at most %d bytes", version, pattern, maxVersionBytes)
	}
	return version
}

// isUpgrade fails unless apt takes each version for an upgrade of the version before it.
func (c checkout) isUpgrade(versions ...string) {
	c.t.Helper()
	for i, later := range versions[1:] {
		c.run("dpkg", "--compare-versions", debianVersion(versions[i]), "lt", debianVersion(later))
	}
}

// hash is the pattern of the commit in a version.
const hash = "-g[0-9a-f]{7}"

// newRelease returns a repository whose only commit is release 0.5.0.
func newRelease(t *testing.T) checkout {
	for _, tool := range []string{"git", "dpkg"} {
		if _, err := exec.LookPath(tool); err != nil {
			t.Skip(tool, "is not installed")
		}
	}
	c := checkout{t, t.TempDir()}
	c.write("VERSION", "0.5.0\n")
	c.write("main.go", "")
	c.run("git", "init")
	c.commit()
	return c
}

func TestVersion_comesFromTheFileAndRisesWithEachCommit(t *testing.T) {
	c := newRelease(t)
	builds := []string{"0.0.0-1905-g2ff7358", c.expectVersion(`0\.5\.0`)}
	c.write("main.go", "package main")
	builds = append(builds, c.expectVersion(`0\.5\.0-0`+hash+"-dirty"))
	for range 10 { // The tenth commit has a second digit.
		c.commit()
		builds = append(builds, c.expectVersion(`0\.5\.0-[1-9]0?`+hash))
	}

	c.write("VERSION", "0.5.0\r\n")
	c.commit()
	builds = append(builds, c.expectVersion(`0\.5\.0-11`+hash))

	c.write("VERSION", "0.10.0\n")
	builds = append(builds, c.expectVersion(`0\.5\.0-11`+hash+"-dirty"))
	c.commit()
	builds = append(builds, c.expectVersion(`0\.10\.0`))
	c.isUpgrade(builds...)
}

func TestVersion_isNoReleaseWithAFileThatIsNotCommitted(t *testing.T) {
	c := newRelease(t)
	c.write("new.go", "package main")
	c.expectVersion(`0\.5\.0-0` + hash + "-dirty")
}

// Release 0.5 was built 151 commits after its number. Sources without their history must be an upgrade of it too.
func TestVersion_withoutTheHistoryIsNoReleaseAndStillAnUpgrade(t *testing.T) {
	const fifth, sixth = "0.5.0-151-gb83fde6", "0.6.0"
	c := newRelease(t)

	shallow := checkout{t, t.TempDir()}
	shallow.run("git", "clone", "--depth=1", "file://"+c.dir, ".")
	c.isUpgrade(fifth, shallow.expectVersion(`0\.5\.0-t[0-9]{10}`+hash), sixth)
	shallow.write("main.go", "package main")
	shallow.expectVersion(`0\.5\.0-t[0-9]{10}` + hash + "-dirty")

	archive := checkout{t, t.TempDir()}
	archive.write("VERSION", "0.5.0\n")
	c.isUpgrade(fifth, archive.expectVersion(`0\.5\.0-unknown`), sixth)
}

func TestVersion_fitsANodeWithTwoDigitsInItsNumber(t *testing.T) {
	c := newRelease(t)
	c.write("VERSION", "0.10.0\n")
	c.commit()

	shallow := checkout{t, t.TempDir()}
	shallow.run("git", "clone", "--depth=1", "file://"+c.dir, ".")
	shallow.write("main.go", "package main")
	longest := shallow.expectVersion(`0\.10\.0-t[0-9]{10}-g[0-9a-f]+-dirty`)
	c.isUpgrade("0.9.0", "0.9.0-unknown", "0.10.0", longest)
}
