package board

import (
	"bytes"
	"fmt"
	"math"
	"os"
	"path/filepath"
	"runtime/debug"
	"strconv"
	"strings"
)

// LeastMemory is the smallest budget that a node works with.
const LeastMemory = 48 << 20

// What a node takes of the machine when no limit is set.
const (
	machineShare   = 4 // one part in four of the machine's memory: the rest is for the page cache and for other programs
	cgroupQuarters = 3 // of a limit that was set for this service: the kernel counts the page cache too
	unknownMachine = 256 << 20
)

// Budget is the memory that the process may take, in bytes, and where that figure comes from.
type Budget struct {
	Bytes  int64
	Source string
	// OverridesSetting is true if the owner has set more than the control group allows.
	OverridesSetting bool
}

// Within returns a budget that the owner has set, unless the control group of the process allows less. The kernel
// would then stall the process for each page, so the default counts. Within reads the files below root.
func (b Budget) Within(root string) Budget {
	limit := cgroupLimit(root)
	if limit == 0 || b.Bytes <= limit {
		return b
	}
	fitting := MachineBudget(root)
	fitting.Source += fmt.Sprintf(", because %s asks for %d MiB, which is more than the control group allows",
		b.Source, b.Bytes>>20)
	fitting.OverridesSetting = true
	return fitting
}

// MachineBudget returns a part of the memory that the control group or the machine has. It reads the files of /proc
// and /sys below root.
func MachineBudget(root string) Budget {
	machine := procValue(root, "meminfo", "MemTotal:") << 10
	if limit := cgroupLimit(root); limit > 0 && (machine == 0 || limit < machine) {
		source := fmt.Sprintf("%d quarters of the control group's %d MiB", cgroupQuarters, limit>>20)
		return Budget{Bytes: max(limit/4*cgroupQuarters, LeastMemory), Source: source}
	}
	if machine > 0 {
		source := fmt.Sprintf("a quarter of the machine's %d MiB", machine>>20)
		return Budget{Bytes: max(machine/machineShare, LeastMemory), Source: source}
	}
	return Budget{Bytes: unknownMachine, Source: "a default: the machine does not tell its memory size"}
}

// ResidentMemory returns the bytes of memory that this process has in RAM, 0 if the system does not say.
func ResidentMemory() int64 { return procValue("/", "self/status", "VmRSS:") << 10 }

// procValue returns the first number after a word of a file in /proc, 0 if there is none.
func procValue(root, file, word string) int64 {
	text, err := os.ReadFile(filepath.Join(root, "proc", file))
	if err != nil {
		return 0
	}
	for line := range strings.Lines(string(text)) {
		if f := strings.Fields(line); len(f) > 1 && f[0] == word {
			n, _ := strconv.ParseInt(f[1], 10, 64)
			return n
		}
	}
	return 0
}

// cgroupLimit returns the smallest limit of the control groups that the process is in, 0 if there is none.
func cgroupLimit(root string) int64 {
	text, err := os.ReadFile(filepath.Join(root, "proc/self/cgroup"))
	if err != nil {
		return 0
	}
	least := int64(0)
	for line := range strings.Lines(string(text)) {
		parts := strings.SplitN(strings.TrimSpace(line), ":", 3)
		if len(parts) != 3 {
			continue
		}
		top, files := "", []string(nil)
		switch {
		case parts[0] == "0":
			top, files = "sys/fs/cgroup", []string{"memory.max", "memory.high"}
		case parts[1] == "memory":
			top, files = "sys/fs/cgroup/memory", []string{"memory.limit_in_bytes"}
		}
		for at := filepath.Clean("/" + parts[2]); ; at = filepath.Dir(at) { // the limits of its parents bind a group too
			for _, file := range files {
				b, err := os.ReadFile(filepath.Join(root, top, at, file))
				n, bad := strconv.ParseInt(string(bytes.TrimSpace(b)), 10, 64)
				if err == nil && bad == nil && n > 0 && n < math.MaxInt64/2 && (least == 0 || n < least) {
					least = n
				}
			}
			if at == "/" {
				break
			}
		}
	}
	return least
}

// programPages is the memory outside the Go runtime's accounting. It is mostly pages of the executable. The kernel may
// map the whole file, but drops the unused pages when memory is short.
const programPages = 16 << 20

// RuntimeLimit returns the part of the budget that Go's runtime may take.
func (b Budget) RuntimeLimit() int64 { return b.Bytes - max(b.Bytes/10, programPages) }

// Apply sets the limit of Go's runtime, which holds for the whole process.
func (b Budget) Apply() { debug.SetMemoryLimit(b.RuntimeLimit()) }
