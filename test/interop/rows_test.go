//go:build linux

package interop

import (
	"os"
	"os/exec"
	"strings"
	"syscall"
	"testing"

	"golang.org/x/sys/unix"
)

const rowVariable = "INTEROP_ROW"

// ownRow names the row that runRow has started this process for. It is empty in any other process.
var ownRow = os.Getenv(rowVariable)

// runRow runs the top-level test of t again, for one row of its table, and returns what that run has printed. The new
// process has its own network and mounts, so its clients must be installed already.
func runRow(t *testing.T, name string, variables ...string) string {
	self, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	if _, err := built(); err != nil {
		t.Fatal(err)
	}
	test, _, _ := strings.Cut(t.Name(), "/")
	cmd := exec.Command(self, "-test.run", "^"+test+"$", "-test.v", "-test.timeout", "20m")
	cmd.Env = append(os.Environ(), "INTEROP_ALONE=1", rowVariable+"="+name)
	cmd.Env = append(cmd.Env, variables...)
	const ownNamespaces = unix.CLONE_NEWNET | unix.CLONE_NEWNS
	cmd.SysProcAttr = &syscall.SysProcAttr{Unshareflags: ownNamespaces, Pdeathsig: syscall.SIGKILL}
	out, err := cmd.CombinedOutput()
	if err != nil {
		t.Errorf("%v:\n%s", err, out)
	}
	return string(out)
}

// linesAfter returns the rest of each line that begins with prefix.
func linesAfter(prefix, out string) (found []string) {
	for line := range strings.Lines(out) {
		if rest, ok := strings.CutPrefix(strings.TrimSpace(line), prefix); ok {
			found = append(found, rest)
		}
	}
	return found
}
