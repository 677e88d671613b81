//go:build linux

package test

import (
	"sync"
	"testing"
	"time"
)

// watchOwnMemory samples the node's anonymous memory until peak is called. The rest of its resident memory is the
// executable: the kernel maps more or less of that, depending on how the file came into the page cache.
func (n *node) watchOwnMemory() (peak func() int64) {
	var most int64
	var sampler sync.WaitGroup
	stop, pid := make(chan struct{}), n.addr.PID
	sampler.Go(func() {
		for {
			if own, err := processMemory(pid, "RssAnon:"); err == nil {
				most = max(most, own)
			}
			select {
			case <-time.After(5 * time.Millisecond):
			case <-stop:
				return
			}
		}
	})
	end := sync.OnceFunc(func() { close(stop); sampler.Wait() })
	n.t.Cleanup(end)
	return func() int64 {
		end()
		return max(most, n.memory("RssAnon:"))
	}
}

// With a budget of 64 MiB a node under load is slower and not dead: three producers, and consumers that ask
// for far more than they read, never bring its own memory over 55 MB.
func TestMemory_theBudgetHoldsUnderLoad(t *testing.T) {
	notInShort(t)
	t.Parallel()
	const most = 55_000_000
	c := startCluster(t, 1, "--memory-limit", "64MiB")
	c.createTopic("t", 3, nil)
	n := c.nodes[0]
	peak := n.watchOwnMemory()
	records := pick(20_000, 200_000)
	warm := 5_000
	for p := range int32(3) {
		fill(t, c.client(), "t", p, 0, warm, 1000)
	}
	for i := range pick(40, 100) {
		raw, err := dialRaw(n.addr.Native)
		if err != nil {
			t.Fatal(err)
		}
		defer raw.close()
		for range 16 {
			if _, err := raw.send(rawFetch, "t", i%3, -1, 0, 1<<20, 1, 0); err != nil {
				t.Fatal(err)
			}
		}
	}
	var producers sync.WaitGroup
	for p := range int32(3) {
		producers.Go(func() { fill(t, c.client(), "t", p, warm, records, 1000) })
	}
	producers.Wait()
	for p := range int32(3) {
		verifyFilled(t, c.client(), "t", p, warm+records)
	}
	got := peak()
	t.Logf("%d records of 1 kB for each of three producers: RSS at most %d MB, its own %d MB", records, n.peakRSS()/1_000_000, got/1_000_000)
	if got > most && !raced {
		t.Errorf("the node took up to %d MB with a budget of 64 MiB, want at most %d MB", got/1_000_000, most/1_000_000)
	}
}
