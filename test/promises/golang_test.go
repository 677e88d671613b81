//go:build linux

package promises

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"go/format"
	"go/importer"
	"go/token"
	"go/types"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"edged/internal/dev/inputs"
)

// A program that uses every name of package client still compiles: functions with their
// signatures, and of the types that they lead to each field, method, constant and variable.
func TestReleased_programsCompile(t *testing.T) {
	if writing && writer != then.commit {
		t.Skip("TestReleased_goNames lists the names of this release")
	}
	dir := filepath.Join("testdata", then.commit, "names", "program")
	if writing {
		writeProgram(t, filepath.Join(dir, "main.go"))
	}
	if err := inputs.Sources("./" + dir); err != nil {
		t.Fatal(err)
	}
	cmd := exec.Command("go", "build", "-gcflags=-e", "-o", os.DevNull, "./"+dir) // -e: all errors
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Errorf("what the released program uses is gone or changed: %v\n%s", err, out)
	}
}

// writeProgram writes a program that uses all that package client of this tree offers.
func writeProgram(t *testing.T, file string) {
	pkgs := typesOf(t, "edged/client", "edged/record", "edged/transport/wire")
	w := &programWriter{seen: map[*types.TypeName]bool{}}
	for _, name := range pkgs[0].Scope().Names() {
		w.object(pkgs[0].Scope().Lookup(name))
	}
	doc, err := exec.Command("go", "doc", "-all", "edged/client").Output()
	if err != nil {
		t.Fatal(err)
	}
	for _, pkg := range pkgs[1:] {
		for _, name := range pkg.Scope().Names() {
			// The documentation of package client sends its readers to some names, such as wire.AtStart.
			named := regexp.MustCompile(`\b` + pkg.Name() + `\.` + name + `\b`).Match(doc)
			if obj := pkg.Scope().Lookup(name); named || w.isValueOfSeen(obj) {
				w.object(obj)
			}
		}
	}
	slices.Sort(w.lines)
	text := "// Package main uses each name that a program could use of package client when it was released.\n" +
		"// It is written by go test ./test/promises -update.\npackage main\n\nimport (\n\"context\"\n\"log/slog\"\n\"net\"\n\"time\"\n\n" +
		"\"edged/client\"\n\"edged/record\"\n\"edged/transport/wire\"\n)\n\nfunc main() {}\n\n" + strings.Join(w.lines, "\n")
	source, err := format.Source([]byte(text))
	if err := errors.Join(err, os.MkdirAll(filepath.Dir(file), 0o755), os.WriteFile(file, source, 0o644)); err != nil {
		t.Fatal(err)
	}
}

// typesOf returns packages as the compiler sees them.
func typesOf(t *testing.T, paths ...string) []*types.Package {
	t.Helper()
	if err := inputs.Sources(paths...); err != nil {
		t.Fatal(err)
	}
	out, err := exec.Command("go", append([]string{"list", "-export", "-deps", "-json=ImportPath,Export"}, paths...)...).Output()
	if err != nil {
		t.Fatal(err)
	}
	exports := map[string]string{}
	for dec := json.NewDecoder(bytes.NewReader(out)); ; {
		var p struct{ ImportPath, Export string }
		if err := dec.Decode(&p); err == io.EOF {
			break
		} else if err != nil {
			t.Fatal(err)
		}
		exports[p.ImportPath] = p.Export
	}
	imp := importer.ForCompiler(token.NewFileSet(), "gc", func(path string) (io.ReadCloser, error) { return os.Open(exports[path]) })
	pkgs := make([]*types.Package, len(paths))
	for i, path := range paths {
		if pkgs[i], err = imp.Import(path); err != nil {
			t.Fatal(err)
		}
	}
	return pkgs
}

// programWriter writes a declaration for each name, and goes on with the types that it mentions.
type programWriter struct {
	seen  map[*types.TypeName]bool
	lines []string
}

func (w *programWriter) line(format string, args ...any) {
	w.lines = append(w.lines, fmt.Sprintf(format, args...))
}

func (w *programWriter) object(obj types.Object) {
	if !obj.Exported() {
		return
	}
	name := obj.Pkg().Name() + "." + obj.Name()
	switch obj := obj.(type) {
	case *types.Const:
		w.line("const _ %s = %s", w.text(types.Default(obj.Type())), name)
	case *types.Var, *types.Func:
		w.line("var _ %s = %s", w.text(obj.Type()), name)
	case *types.TypeName:
		w.typeName(obj)
	}
}

func (w *programWriter) typeName(obj *types.TypeName) {
	if w.seen[obj] || !obj.Exported() {
		return
	}
	w.seen[obj] = true
	name := obj.Pkg().Name() + "." + obj.Name()
	w.line("type _ %s", name)
	if s, ok := obj.Type().Underlying().(*types.Struct); ok {
		for f := range s.Fields() {
			if f.Exported() { // the address has exactly the field's type
				w.line("var _ = func(v *%s) *%s { return &v.%s }", name, w.text(f.Type()), f.Name())
			}
		}
	}
	byValue := types.NewMethodSet(obj.Type())
	for m := range types.NewMethodSet(types.NewPointer(obj.Type())).Methods() {
		f := m.Obj().(*types.Func)
		recv := "(*" + name + ")"
		if byValue.Lookup(f.Pkg(), f.Name()) != nil {
			recv = name
		}
		if f.Exported() {
			with := slices.Insert(slices.Collect(f.Signature().Params().Variables()), 0, types.NewParam(0, nil, "", types.Typ[types.Invalid]))
			text := w.text(types.NewSignatureType(nil, nil, nil, types.NewTuple(with...), f.Signature().Results(), f.Signature().Variadic()))
			w.line("var _ %s = %s.%s", strings.Replace(text, "invalid type", strings.Trim(recv, "()"), 1), recv, f.Name())
		}
	}
}

// text writes a type as Go does, without names of parameters, and follows it.
func (w *programWriter) text(t types.Type) string {
	w.follow(t)
	if s, ok := t.(*types.Signature); ok {
		t = types.NewSignatureType(nil, nil, nil, unnamed(s.Params()), unnamed(s.Results()), s.Variadic())
	}
	return types.TypeString(t, (*types.Package).Name)
}

func unnamed(vars *types.Tuple) *types.Tuple {
	var out []*types.Var
	for v := range vars.Variables() {
		out = append(out, types.NewParam(0, nil, "", v.Type()))
	}
	return types.NewTuple(out...)
}

// follow lists the types of this module that t is made of.
func (w *programWriter) follow(t types.Type) {
	switch t := t.(type) {
	case *types.Named:
		if pkg := t.Obj().Pkg(); pkg != nil && strings.HasPrefix(pkg.Path(), "edged/") {
			w.typeName(t.Obj())
		}
	case interface{ Elem() types.Type }: // pointers, slices, arrays, maps, channels
		w.follow(t.Elem())
		if m, ok := t.(*types.Map); ok {
			w.follow(m.Key())
		}
	case *types.Signature:
		for _, vars := range []*types.Tuple{t.Params(), t.Results()} {
			for v := range vars.Variables() {
				w.follow(v.Type())
			}
		}
	}
}

// isValueOfSeen reports whether obj is an error, or a constant or variable of a type that is listed.
func (w *programWriter) isValueOfSeen(obj types.Object) bool {
	switch obj.(type) {
	case *types.Const, *types.Var:
	default:
		return false
	}
	t := obj.Type()
	if p, ok := t.(*types.Pointer); ok {
		t = p.Elem()
	}
	named, ok := t.(*types.Named)
	return ok && (w.seen[named.Obj()] || named.Obj().Name() == "Error")
}
