//go:build linux

package promises

import (
	"fmt"
	"go/types"
	"os/exec"
	"slices"
	"strings"
	"testing"
)

// Each exported name of each package outside internal is still there, with its type. No interface has gained a method.
func TestReleased_goNames(t *testing.T) {
	if writer == then.commit {
		t.Skip("the first release promises only what TestReleased_programsCompile checks")
	}
	out, err := exec.Command("go", "list", "-f", `{{if and .GoFiles (ne .Name "main")}}{{.ImportPath}}{{end}}`, "edged/...").Output()
	if err != nil {
		t.Fatal(err)
	}
	paths := slices.DeleteFunc(strings.Fields(string(out)), func(path string) bool { return strings.Contains(path, "/internal/") })
	var lines []string
	for _, pkg := range typesOf(t, paths...) {
		for _, name := range pkg.Scope().Names() {
			if obj := pkg.Scope().Lookup(name); obj.Exported() {
				lines = append(lines, goNames(obj)...)
			}
		}
	}
	compareWith(t, releases[1:], "go", lines)
}

// goNames describes an exported name, and the fields and methods of a type.
func goNames(obj types.Object) []string {
	name := shortPath(obj.Pkg()) + "." + obj.Name()
	switch obj.(type) {
	case *types.Const:
		return []string{name + " const " + typeText(obj.Type())}
	case *types.Var:
		return []string{name + " var " + typeText(obj.Type())}
	case *types.Func:
		return []string{name + " " + typeText(obj.Type())}
	}
	var lines []string
	switch under := obj.Type().Underlying().(type) {
	case *types.Struct:
		lines = append([]string{name + " type struct"}, fieldLines(name, under)...)
	case *types.Interface: // one line, so that a new method changes it
		return []string{fmt.Sprintf("%s type interface{%s}", name, strings.Join(methodLines(obj.Type()), "; "))}
	default:
		lines = []string{name + " type " + typeText(under)}
	}
	for _, method := range methodLines(obj.Type()) {
		lines = append(lines, name+"."+method)
	}
	for _, method := range methodLines(types.NewPointer(obj.Type())) {
		lines = append(lines, "*"+name+"."+method)
	}
	return lines
}

// fieldLines lists the exported fields of a struct, with those of the structs that it embeds.
func fieldLines(name string, s *types.Struct) (lines []string) {
	for f := range s.Fields() {
		if f.Exported() {
			lines = append(lines, fmt.Sprintf("%s.%s field %s", name, f.Name(), typeText(f.Type())))
		}
		if inner, ok := f.Type().Underlying().(*types.Struct); ok && f.Embedded() {
			lines = append(lines, fieldLines(name, inner)...)
		}
	}
	return lines
}

func methodLines(t types.Type) (lines []string) {
	for m := range types.NewMethodSet(t).Methods() {
		if m.Obj().Exported() {
			lines = append(lines, m.Obj().Name()+" "+typeText(m.Type()))
		}
	}
	return lines
}

// typeText writes a type without the names of parameters and results, which may change.
func typeText(t types.Type) string { return types.TypeString(withoutNames(t), shortPath) }

func withoutNames(t types.Type) types.Type {
	s, ok := t.(*types.Signature)
	if !ok {
		return t
	}
	strip := func(vars *types.Tuple) *types.Tuple {
		var out []*types.Var
		for v := range vars.Variables() {
			out = append(out, types.NewParam(0, nil, "", withoutNames(v.Type())))
		}
		return types.NewTuple(out...)
	}
	return types.NewSignatureType(nil, nil, nil, strip(s.Params()), strip(s.Results()), s.Variadic())
}

func shortPath(pkg *types.Package) string { return strings.TrimPrefix(pkg.Path(), "edged/") }
