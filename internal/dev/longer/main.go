// Command longer prints a pattern of all tests that do more without -short, and then their packages: what `make test` has
// left out, and nothing that it has run whole. Such a test asks testing.Short or seeds.ShortOr, itself or by a function
// of its package.
package main

import (
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"log"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

func main() {
	tests, packages, err := longer(".")
	if err != nil {
		log.Fatal(err)
	}
	fmt.Printf("^(%s)$ %s\n", strings.Join(tests, "|"), strings.Join(packages, " "))
}

// longer searches the module at root.
func longer(root string) (tests, packages []string, err error) {
	err = filepath.WalkDir(root, func(dir string, d fs.DirEntry, err error) error {
		if err != nil || !d.IsDir() {
			return err
		}
		if _, other := os.Stat(filepath.Join(dir, "go.mod")); dir != root && (other == nil || d.Name() == "testdata" || d.Name()[0] == '.') {
			return filepath.SkipDir
		}
		files, err := filepath.Glob(filepath.Join(dir, "*_test.go"))
		if err != nil {
			return err
		}
		found, err := inPackage(files)
		if len(found) > 0 {
			tests, packages = append(tests, found...), append(packages, "./"+filepath.ToSlash(dir))
		}
		return err
	})
	return tests, packages, err
}

// inPackage returns the tests of one package that ask testing.Short. It goes by names alone, so it finds too many rather
// than too few.
func inPackage(files []string) (tests []string, err error) {
	names := map[string]map[string]bool{} // by function: all names in its body
	for _, path := range files {
		file, err := parser.ParseFile(token.NewFileSet(), path, nil, parser.SkipObjectResolution)
		if err != nil {
			return nil, err
		}
		for _, d := range file.Decls {
			f, ok := d.(*ast.FuncDecl)
			if !ok || f.Body == nil || f.Name.Name == "TestMain" {
				continue
			}
			used := names[f.Name.Name]
			if used == nil {
				used = map[string]bool{}
				names[f.Name.Name] = used
			}
			ast.Inspect(f.Body, func(n ast.Node) bool {
				if id, ok := n.(*ast.Ident); ok {
					used[id.Name] = true
				}
				return true
			})
		}
	}
	asks := map[string]bool{"Short": true, "ShortOr": true}
	for grown := true; grown; {
		grown = false
		for name, used := range names {
			for a := range asks {
				if used[a] && !asks[name] {
					asks[name], grown = true, true
				}
			}
		}
	}
	for name := range asks {
		if strings.HasPrefix(name, "Test") {
			tests = append(tests, name)
		}
	}
	slices.Sort(tests)
	return tests, nil
}
