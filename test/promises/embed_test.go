//go:build linux

package promises

import (
	"os/exec"
	"path/filepath"
	"testing"

	"edged/internal/dev/inputs"
)

// A program that embeds a node as the first release allowed compiles and runs.
func TestReleased_embeddedNodeRuns(t *testing.T) {
	if testing.Short() || writing {
		t.Skip("it links a program, and writes no list")
	}
	const source = "./testdata/116c201/embed"
	if err := inputs.Sources(source); err != nil {
		t.Fatal(err)
	}
	program, data := filepath.Join(t.TempDir(), "embed"), t.TempDir()
	build := exec.Command("go", "build", "-ldflags=-s -w", "-o", program, source)
	if out, err := build.CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	if r := run(t, program, "", data); r.code != 0 || r.out != "ok\n" {
		t.Fatalf("exit code %d\n%s%s", r.code, r.out, r.err)
	}
}
