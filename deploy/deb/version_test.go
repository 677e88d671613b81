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

func TestVersion_comesFromTheFileAndRisesWithEachCommit(t *testing.T) {
	for _, tool := range []string{"git", "dpkg"} {
		if _, err := exec.LookPath(tool); err != nil {
			t.Skip(tool, "is not installed")
		}
	}
	const hash = "-g[0-9a-f]{7}"
	c := checkout{t, t.TempDir()}
	c.write("VERSION", "0.5.0\n")
	c.write("main.go", "")
	c.expectVersion(`0\.5\.0`) // an archive of the sources

	c.run("git", "init")
	c.commit()
	builds := []string{"0.0.0-1905-g2ff7358", c.expectVersion(`0\.5\.0`)}
	c.write("main.go", "package main")
	builds = append(builds, c.expectVersion(`0\.5\.0-0`+hash+"-dirty"))
	for range 10 { // The tenth commit has a second digit.
		c.commit()
		builds = append(builds, c.expectVersion(`0\.5\.0-[1-9]0?`+hash))
	}

	shallow := checkout{t, t.TempDir()}
	shallow.run("git", "clone", "--depth=1", "file://"+c.dir, ".")
	shallow.expectVersion(`0\.5\.0-0` + hash)

	c.write("VERSION", "0.10.0\n")
	c.commit()
	builds = append(builds, c.expectVersion(`0\.10\.0`))
	for i, later := range builds[1:] {
		c.run("dpkg", "--compare-versions", debianVersion(builds[i]), "lt", debianVersion(later))
	}
}
