package wiring

import (
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// TestFailover_gracefulStopIsNotNoticed has processes and real disks, so it holds only its median round to this bound.
func TestHandover_noGracefulStopDelaysAWriteForLong(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		const longest = 600 * time.Millisecond
		for i := range 3 {
			nodes := startClusterWith(t, 3, defaultTiming)
			producer := newProducer(t, nodes)
			for write := range int32(120) {
				if write == 12 {
					nodes[i].cancel()
				}
				began := time.Now()
				err := producer.ProduceSync(within(t), &kgo.Record{Topic: "t", Partition: write % 6}).FirstErr()
				if err != nil || time.Since(began) > longest {
					t.Fatalf("write %d, with a stop of node %d: %v after %v", write, i, err, time.Since(began))
				}
				pause(t, 10*time.Millisecond)
			}
		}
	})
}
