package main

import (
	"os"
	"runtime"
	"runtime/debug"
	"runtime/metrics"
)

// smallHeap is the size, in bytes, that the heap may reach by collections that come up to half as often as by Go's default. Each
// holds up records for a millisecond or two, and a small heap would have one a second at 500 records a second.
const smallHeap = 8 << 20

// paceCollections adjusts GOGC after each collection, unless the environment sets it.
func paceCollections() {
	if os.Getenv("GOGC") == "" {
		pace(100)
	}
}

func pace(was int) {
	live := []metrics.Sample{{Name: "/gc/heap/live:bytes"}}
	metrics.Read(live)
	percent := 200
	for percent > 100 && live[0].Value.Uint64()*uint64(100+percent)/100 > smallHeap {
		percent -= 50
	}
	if percent != was { // a change stops the world
		debug.SetGCPercent(percent)
	}
	runtime.AddCleanup(new(*byte), pace, percent) // the next collection finds it dead
}
