package board

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// tree writes files below a new directory that stands for /.
func tree(t *testing.T, files map[string]string) string {
	t.Helper()
	root := t.TempDir()
	for name, text := range files {
		path := filepath.Join(root, name)
		if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(path, []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	return root
}

func TestMachineBudget_theControlGroupElseTheBoard(t *testing.T) {
	meminfo := "MemTotal:         440320 kB\nMemFree:  1 kB\n" // a Pi Zero: 430 MiB
	for name, tt := range map[string]struct {
		files map[string]string
		want  int64
		from  string
	}{
		"Pi OS has no memory control group": {map[string]string{"proc/meminfo": meminfo, "proc/self/cgroup": "0::/system.slice/edged.service\n"}, 430 << 20 / 4, "machine"},
		"version 2": {map[string]string{"proc/meminfo": meminfo, "proc/self/cgroup": "0::/system.slice/edged.service\n",
			"sys/fs/cgroup/system.slice/edged.service/memory.max": "100663296\n", "sys/fs/cgroup/system.slice/edged.service/memory.high": "max\n"}, 72 << 20, "control group"},
		"a parent binds as well": {map[string]string{"proc/meminfo": meminfo, "proc/self/cgroup": "0::/system.slice/edged.service\n",
			"sys/fs/cgroup/system.slice/memory.high": "134217728\n", "sys/fs/cgroup/system.slice/edged.service/memory.max": "268435456\n"}, 96 << 20, "control group"},
		"version 1": {map[string]string{"proc/meminfo": meminfo, "proc/self/cgroup": "4:memory:/edged\n0::/\n",
			"sys/fs/cgroup/memory/memory.limit_in_bytes": "9223372036854771712\n", "sys/fs/cgroup/memory/edged/memory.limit_in_bytes": "134217728\n"}, 96 << 20, "control group"},
		"a limit above the board is none": {map[string]string{"proc/meminfo": meminfo, "proc/self/cgroup": "0::/\n", "sys/fs/cgroup/memory.max": "8589934592\n"}, 430 << 20 / 4, "machine"},
		"a tiny limit":                    {map[string]string{"proc/meminfo": meminfo, "proc/self/cgroup": "0::/a\n", "sys/fs/cgroup/a/memory.max": "33554432\n"}, LeastMemory, "control group"},
		"nothing is known":                {map[string]string{}, unknownMachine, "does not tell"},
	} {
		t.Run(name, func(t *testing.T) {
			b := MachineBudget(tree(t, tt.files))
			if b.Bytes != tt.want || !strings.Contains(b.Source, tt.from) {
				t.Errorf("%d MiB (%s), want %d MiB", b.Bytes>>20, b.Source, tt.want>>20)
			}
		})
	}
}

func TestBudget_givesWayToASmallerControlGroup(t *testing.T) {
	root := tree(t, map[string]string{
		"proc/meminfo": "MemTotal: 4194304 kB\n", "proc/self/cgroup": "0::/\n",
		"sys/fs/cgroup/memory.max": "134217728\n",
	})
	for set, want := range map[int64]int64{100 << 20: 100 << 20, 128 << 20: 128 << 20, 1 << 30: 96 << 20} {
		got := Budget{Bytes: set, Source: "memory-limit"}.Within(root)
		if got.Bytes != want || got.OverridesSetting != (set != want) {
			t.Errorf("a limit of %d MiB gives %+v", set>>20, got)
		}
	}
}
