package wiring

import (
	"testing"
	"time"
)

func TestDescribe_takesNoCopyForGrowth(t *testing.T) {
	slowTest(t)
	virtualOnFiles(t, func(t *testing.T) {
		const recordBytes, secondsPerDay = 4 << 10, 24 * 60 * 60
		nodes := startCluster(t, 3)
		growth := func() (perDay int64) {
			d, err := nodes[2].Broker().DescribeNode(t.Context(), nodes[2].view.Self())
			noErrors(t, err)
			for _, p := range d.Partitions {
				perDay += p.BytesPerDay
			}
			return perDay
		}
		nodes[2].stop()
		produceNoise(t, nodes[:2], 1200)

		// The node takes its first samples before it reaches its leaders.
		nodes[0].stop()
		nodes[1].stop()
		unchanged := func(*Config, *Options) {}
		nodes[2] = startAgain(t, nodes[2], unchanged)
		time.Sleep(20 * time.Second)
		for i, n := range nodes[:2] {
			nodes[i] = startAgain(t, n, unchanged, nodes[2].Addrs().Gossip)
		}
		awaitSettled(t, nodes)
		time.Sleep(2 * time.Minute)
		if got := growth(); got != 0 {
			t.Errorf("after a copy the node grows by %d bytes a day", got)
		}

		// A rate covers the time since the copy, of which this is about a half.
		for range 12 {
			produceNoise(t, nodes, 60)
			time.Sleep(10 * time.Second)
		}
		const written = 6 * recordBytes * secondsPerDay
		if got := growth(); got < written/3 || got > written {
			t.Errorf("the node grows by %d bytes a day, and gets %d", got, written)
		}
	})
}
