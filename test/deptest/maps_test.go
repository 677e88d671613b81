package deptest

import (
	"os"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// mappedName matches what a map names: a file, a pattern such as shared_*.go, or a package such as "wire/ ".
var mappedName = regexp.MustCompile(`[a-z0-9_*]+(\.go\b|/\B)`)

// The doc.go of these packages is a map, by which a new maintainer finds a file.
func TestMaps_nameEachFileAndNoOther(t *testing.T) {
	maps := map[string]bool{
		"partition": false, "transport": true, "node": true, "node/wiring": false,
		"node/health": true, "node/history": true, "node/membership": true, "node/security": true,
	}
	for pkg, mapsPackages := range maps {
		present := contentsOf(t, pkg, mapsPackages)
		unnamed := slices.Clone(present)
		for _, pattern := range mappedName.FindAllString(readFromRoot(t, pkg+"/doc.go"), -1) {
			fits := func(name string) bool {
				ok, _ := path.Match(strings.TrimSpace(pattern), name) // mappedName matches only valid patterns.
				return ok
			}
			if !slices.ContainsFunc(present, fits) {
				t.Errorf("%s/doc.go names %s, which is not there", pkg, pattern)
			}
			unnamed = slices.DeleteFunc(unnamed, fits)
		}
		if len(unnamed) > 0 {
			t.Errorf("%s/doc.go needs a line for %s", pkg, strings.Join(unnamed, ", "))
		}
	}
}

// contentsOf returns the files of a package that its map must name, and on request the packages below it.
func contentsOf(t *testing.T, pkg string, withPackages bool) (names []string) {
	entries, err := os.ReadDir(filepath.Join("..", "..", pkg))
	if err != nil {
		t.Fatal(err)
	}
	for _, entry := range entries {
		name := entry.Name()
		switch {
		case name == "doc.go", name == "testdata", strings.HasSuffix(name, "_test.go"):
		case entry.IsDir() && withPackages:
			names = append(names, name+"/")
		case strings.HasSuffix(name, ".go"):
			names = append(names, name)
		}
	}
	return names
}
