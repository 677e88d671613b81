package main

import (
	"os"
	"path/filepath"
	"slices"
	"testing"

	"edged/internal/dev/leak"
)

func TestMain(m *testing.M) { leak.Main(m) }

func TestLonger_findsOnlyTestsThatAsk(t *testing.T) {
	root := t.TempDir()
	for path, text := range map[string]string{
		"go.mod":               "module x",
		"a/a_test.go":          "package a\nfunc TestMain(m *testing.M) { testing.Short() }\nfunc TestAsks(t *testing.T) { if testing.Short() {} }\nfunc TestOther(t *testing.T) { helper() }",
		"a/b_test.go":          "package a\nfunc TestByHelper(t *testing.T) { t.Run(\"\", func(t *testing.T) { (&x{}).each(t) }) }\nfunc helper() {}",
		"a/c_test.go":          "package a\nfunc (x *x) each(t *testing.T) { seeds() }\nfunc seeds() bool { return testing.Short() }",
		"b/b_test.go":          "package b\nfunc TestHere(t *testing.T) { seeds() }",
		"b/other/go.mod":       "module other",
		"b/other/a_test.go":    "package other\nfunc TestOfAnotherModule(t *testing.T) { testing.Short() }",
		"a/testdata/x_test.go": "package x\nfunc TestOfData(t *testing.T) { testing.Short() }",
	} {
		path = filepath.Join(root, path)
		if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(path, []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	t.Chdir(root)
	tests, packages, err := longer(".")
	if err != nil || !slices.Equal(tests, []string{"TestAsks", "TestByHelper"}) || !slices.Equal(packages, []string{"./a"}) {
		t.Errorf("%q in %q, %v", tests, packages, err)
	}
}
