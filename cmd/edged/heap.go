package main

import (
	"os"
	"runtime"
	"runtime/debug"
	"runtime/metrics"
)

// smallHeap is the live heap, in bytes, up to which collections come half as often as by Go's default. Each holds up records for
// a millisecond or two, and a small heap would have one a second at 500 records a second. That takes 4 MiB more at most.
const smallHeap = 4 << 20

// paceCollections adjusts GOGC after each collection, unless the environment sets it.
func paceCollections() {
	if os.Getenv("GOGC") == "" {
		pace(100)
	}
}

func pace(was int) {
	live := []metrics.Sample{{Name: "/gc/heap/live:bytes"}}
	metrics.Read(live)
	percent := 100
	if live[0].Value.Uint64() <= smallHeap {
		percent = 200
	}
	if percent != was { // a change stops the world
		debug.SetGCPercent(percent)
	}
	runtime.AddCleanup(new(*byte), pace, percent) // the next collection finds it dead
}
