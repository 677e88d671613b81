package main

import (
	"fmt"
	"runtime"
	"runtime/metrics"
	"time"
)

// heap is a program that prints GOGC with a small heap, a large one, and a small one again.
func heap() {
	paceCollections()
	for _, size := range []int{0, smallHeap * 2 / 5, 0} { // with GOGC=150 that would grow past smallHeap
		live := make([]byte, size)
		for range 5 {
			runtime.GC()
			time.Sleep(20 * time.Millisecond)
		}
		percent := []metrics.Sample{{Name: "/gc/gogc:percent"}}
		metrics.Read(percent)
		fmt.Println(percent[0].Value.Uint64())
		runtime.KeepAlive(live)
	}
}
