//go:build linux

package site

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// guide is a page of docs/guides, whose commands a story types.
type guide struct {
	t    *testing.T
	text string
}

func readGuide(t *testing.T, name string) guide {
	text, err := os.ReadFile(filepath.Join(root, "docs", "guides", name))
	if err != nil {
		t.Fatal(err)
	}
	return guide{t, string(text)}
}

// block returns the first block of code in a language.
func (g guide) block(language string) string {
	g.t.Helper()
	_, rest, found := strings.Cut(g.text, "```"+language+"\n")
	if !found {
		g.t.Fatalf("the guide has no block of %s", language)
	}
	code, _, _ := strings.Cut(rest, "```")
	return code
}

// lines returns the commands that are typed on a host, and that contain a text.
func (g guide) lines(host, containing string) (commands []string) {
	g.t.Helper()
	for line := range strings.Lines(g.text) {
		if command, isTyped := strings.CutPrefix(line, host+"$ "); isTyped && strings.Contains(command, containing) {
			commands = append(commands, strings.TrimSpace(command))
		}
	}
	if len(commands) == 0 {
		g.t.Fatalf("the guide types no %q on %s", containing, host)
	}
	return commands
}
