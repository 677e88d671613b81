//go:build linux

package promises

import (
	"fmt"
	"os"
	"path"
	"path/filepath"
	"strings"
	"testing"
)

// withItsImports returns a source of this package with the import paths of the commit, whose packages may lie elsewhere.
func (p *past) withItsImports(t *testing.T, source []byte) []byte {
	t.Helper()
	text := string(source)
	if _, err := os.Stat(filepath.Join(p.tree(t), "node", "wiring")); err != nil { // Up to 0.13 it was package node.
		text = strings.ReplaceAll(text, `edged "edged/node/`+`wiring"`, `edged "edged/node"`)
	}
	for _, row := range readLines(t, filepath.Join("testdata", "moves.txt")) {
		before, after, _ := strings.Cut(row, " ")
		_, err := os.Stat(filepath.Join(p.tree(t), before))
		isCopied := strings.HasPrefix(after, "test/kit/")
		if err != nil || isCopied {
			continue
		}
		today := fmt.Sprintf("\t%q", "edged/"+after)
		text = strings.ReplaceAll(text, today, fmt.Sprintf("\t%s %q", path.Base(after), "edged/"+before))
	}
	return []byte(text)
}
