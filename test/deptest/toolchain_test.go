package deptest

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"edged/test/kit/inputs"
)

// stubGo answers go env as the Go of version $INSTALLED does, whose file of settings has GOTOOLCHAIN=$SETTING.
// With $OFFLINE it cannot fetch another version.
const stubGo = `#!/bin/sh
toolchain=${GOTOOLCHAIN:-$SETTING}
[ "$1" != version ] || exec test -z "$OFFLINE"
case $2,$toolchain in
GOTOOLCHAIN,*) echo "$toolchain" ;;
GOVERSION,go*) echo "${toolchain%+auto}" ;;
GOVERSION,*) echo "$INSTALLED" ;;
esac
[ "$1" != build ] || echo "built with $toolchain"
`

func TestMake_fetchesAPatchedGoOnlyInPlaceOfAnUnpatchedOne(t *testing.T) {
	const root = "../.."
	if err := inputs.Files(root+"/Makefile", root+"/mk/toolchain", root+"/mk/shipping-go", root+"/go.mod"); err != nil {
		t.Fatal(err)
	}
	stubs := t.TempDir()
	if err := os.WriteFile(filepath.Join(stubs, "go"), []byte(stubGo), 0o755); err != nil {
		t.Fatal(err)
	}
	type outcome struct {
		testsFetch, buildsFetch, fails bool
		warnings                       int
	}
	for variables, want := range map[string]outcome{
		"INSTALLED=go1.25.3 SETTING=auto":                      {testsFetch: true, buildsFetch: true},
		"INSTALLED=go1.25.3 SETTING=local":                     {fails: true},
		"INSTALLED=go1.25.3 SETTING=auto GOTOOLCHAIN=local":    {fails: true},
		"INSTALLED=go1.25.3 SETTING=auto GOTOOLCHAIN=go1.26.1": {warnings: 1},
		"INSTALLED=go1.26.9 SETTING=auto":                      {buildsFetch: true},
		"INSTALLED=go1.26.9 SETTING=auto OFFLINE=1":            {warnings: 1},
		"INSTALLED=go1.26.9 SETTING=local":                     {warnings: 1},
		"INSTALLED=go1.26.10 SETTING=auto":                     {},
		"INSTALLED=go1.27.0 SETTING=auto":                      {},
	} {
		cmd := exec.CommandContext(t.Context(), "make", "-s", "-C", root, "PATCHED_GO=go1.26.10", "env", "build")
		cmd.Env = append(strings.Fields(variables), "PATH="+stubs+":"+os.Getenv("PATH"))
		out, err := cmd.CombinedOutput()
		got := outcome{
			testsFetch:  strings.Contains(string(out), "GOTOOLCHAIN=go1.26.10+auto"),
			buildsFetch: strings.Contains(string(out), "built with go1.26.10"),
			fails:       err != nil,
			warnings:    strings.Count(string(out), "lacks the fixes"),
		}
		if got != want {
			t.Errorf("%s: got %+v, want %+v\n%s", variables, got, want, out)
		}
	}
}
