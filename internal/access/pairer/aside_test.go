package pairer

import (
	"errors"
	"testing"

	"edged/internal/access/pairing"
	"edged/internal/data/aside"
	"edged/internal/data/stranded"
	"edged/internal/dev/crashfs"
	"edged/internal/env"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"
)

func TestFinishJoin_noPowerCutForgetsRecords(t *testing.T) {
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	mem := crashfs.New()
	data := env.Dir{FS: mem, Path: "/"}
	sets := pairing.In(data, stranded.Folder)
	check(errors.Join(mem.MkdirAll(sets.Path, 0o700), sets.Replace("a.json", []byte(`{"topic":"t","records":3}`))))
	_, err := pairing.Result{}.Commit(data)
	check(err)
	cut := func(errorfs.Op) error {
		after := env.Dir{FS: mem.CrashClone(vfs.CrashCloneCfg{}), Path: data.Path}
		check(finishJoin(after))
		if got := aside.List(after); len(got) != 1 || aside.Total(after, got[0].Topics) != 3 {
			t.Fatalf("after the power cut, the node reports %+v", got)
		}
		return nil
	}
	check(finishJoin(env.Dir{FS: errorfs.Wrap(mem, errorfs.InjectorFunc(cut)), Path: data.Path}))
	check(cut(errorfs.Op{}))
}
