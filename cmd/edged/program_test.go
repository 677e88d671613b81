package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestIsEdgectl_followsTheNamesAndThenTheCommand(t *testing.T) {
	dir := t.TempDir()
	t.Chdir(dir)
	t.Setenv("PATH", filepath.Join(dir, "usr/bin"))
	if err := os.MkdirAll("usr/bin", 0o755); err != nil {
		t.Fatal(err)
	}
	for _, file := range []string{"usr/bin/edged", "edged-0.9", "edgectl-0.9", "copy"} {
		if err := os.WriteFile(file, nil, 0o755); err != nil {
			t.Fatal(err)
		}
	}
	for link, target := range map[string]string{
		"bin":             "usr/bin",
		"usr/bin/edgectl": "edged",
		"usr/bin/ec":      "edgectl",
		"usr/bin/up":      "../hop",
		"usr/hop":         filepath.Join(dir, "usr/bin/edgectl"),
		"edged-cli":       "bin/edgectl",
		"edged":           "edgectl-0.9",
		"broker":          "edged-0.9",
		"alias":           "copy",
		"loop":            "loop",
	} {
		if err := os.Symlink(target, link); err != nil {
			t.Fatal(err)
		}
	}

	for line, want := range map[string]bool{
		"edgectl":         true,
		"./edgectl-0.9":   true,
		"ec version":      true,
		"bin/up":          true,
		"./edged-cli":     true,
		"edged status":    false,
		"./edged status":  false,
		"./broker status": false,

		"./copy status":                    true,
		"./alias topic list":               true,
		"./loop status":                    true,
		"made-up status":                   true,
		"./copy --json --node pi2 status":  true,
		"./copy --node=pi2 status":         true,
		"./copy --user health status":      true,
		"./copy help consume":              true,
		"./copy --help consume":            true,
		"./copy":                           false,
		"./copy version":                   false,
		"./copy --help":                    false,
		"./copy stauts":                    false,
		"./copy restore backup":            false,
		"./copy --data-dir backup":         false,
		"./copy --tls-ca cert":             false,
		"./copy --node-name node --join a": false,
	} {
		if got := isEdgectl(strings.Fields(line)); got != want {
			t.Errorf("isEdgectl(%s) = %v, want %v", line, got, want)
		}
	}
}
