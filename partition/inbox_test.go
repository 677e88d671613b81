package partition

import (
	"errors"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"edged/record"
)

// Law 10. The Core checks the same limit, but only for the requests that it has taken from the inbox.
func TestHost_boundsTheInboxWhileTheCoreIsBusy(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const sent, fitting = 100, 10
		h := startHosts(t, 1, func(c *HostConfig) {
			c.Limits = DefaultLimits()
			c.Limits.Produce = int64(fitting * len(hostBatch("v")))
		})[0]
		var refused atomic.Int64
		done := func(r ProduceResult) {
			if errors.Is(r.Err, record.ErrBusy) {
				refused.Add(1)
			}
		}
		var queued int64
		h.Inspect(func(*Core) { // The Core takes no request until this function returns.
			for range sent {
				h.Produce(&ProduceRequest{Group: 1, Batch: hostBatch("v"), Epoch: record.NoEpoch, Done: done})
			}
			queued = sent - refused.Load()
		})
		if queued != fitting {
			t.Errorf("the inbox took %d batches, and its limit has room for %d", queued, fitting)
		}
	})
}
