package main

import (
	"os"
	"runtime"
	"runtime/debug"
	"runtime/metrics"
)

// leastHeap is how far a small heap grows between two collections, in bytes. Each holds up records for a millisecond or two, and
// with Go's own 4 MiB that is once a second at 500 records a second. An idle node returns the difference; see rest.
const leastHeap = 12 << 20

// goHeap is the least heap goal of Go's runtime for each 100 of GOGC.
const goHeap = 4 << 20

// gcPercent returns GOGC for a live heap: Go's default from half of leastHeap on. Its steps are coarse, because each change
// stops the world.
func gcPercent(live uint64) int {
	switch {
	case live <= leastHeap/4:
		return 100 * leastHeap / goHeap
	case live < leastHeap/2:
		return 200
	}
	return 100
}

// paceCollections adjusts GOGC after each collection, unless the environment sets it.
func paceCollections() {
	if os.Getenv("GOGC") == "" {
		pace(100)
	}
}

func pace(was int) {
	live := []metrics.Sample{{Name: "/gc/heap/live:bytes"}}
	metrics.Read(live)
	percent := gcPercent(live[0].Value.Uint64())
	if percent != was {
		debug.SetGCPercent(percent)
	}
	runtime.AddCleanup(new(*byte), pace, percent) // the next collection finds it dead
}
