package metrics

import (
	"time"

	"github.com/prometheus/client_golang/prometheus"
)

// syncBuckets are upper bounds in seconds. They reach from an SSD to a card that hangs.
var syncBuckets = []float64{0.001, 0.003, 0.01, 0.03, 0.1, 0.3, 1, 3, 10}

// Syncs is the histogram of the durations of the store's syncs. A node creates Syncs before Metrics, because the store
// opens before the other sources exist. Syncs is safe for concurrent use.
type Syncs struct{ histogram prometheus.Histogram }

// NewSyncs returns an empty histogram.
func NewSyncs() Syncs {
	return Syncs{prometheus.NewHistogram(prometheus.HistogramOpts{
		Name: "edged_sync_duration_seconds", Help: "How long the syncs of the log took.", Buckets: syncBuckets,
	})}
}

// Observe counts a sync that has ended. Observe does not block.
func (s Syncs) Observe(took time.Duration) { s.histogram.Observe(took.Seconds()) }
