//go:build linux

package test

import (
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

func TestOneProgram_isEdgectlByItsNameOrItsCommand(t *testing.T) {
	t.Parallel()
	output := func(file string, args ...string) string {
		t.Helper()
		out, err := exec.CommandContext(t.Context(), file, args...).CombinedOutput()
		if err != nil {
			t.Fatalf("%s %q: %v: %s", file, args, err, out)
		}
		return string(out)
	}
	edged, edgectl := program(t, "edged"), program(t, "edgectl")

	stamp := strings.TrimPrefix(output(edged, "version"), "edged ")
	if got := output(edgectl, "version"); got != "edgectl "+stamp {
		t.Errorf("edgectl prints %q, want the stamp %q", got, stamp)
	}
	// The two programs share the library's printer of help, and that of edged hides most flags.
	if got := output(edgectl, "--help"); !strings.Contains(got, "--password-file") {
		t.Errorf("edgectl's help lacks a flag:\n%s", got)
	}

	copied := filepath.Join(t.TempDir(), "tool")
	output("cp", edged, copied) // A file that this process writes could still be open in another test's child.
	if got := output(copied, "version"); got != "edged "+stamp {
		t.Errorf("a copy prints the version %q", got)
	}
	if got, want := output(copied, "topic", "--help"), output(edgectl, "topic", "--help"); got != want {
		t.Errorf("a copy prints\n%s\nwant\n%s", got, want)
	}
}
