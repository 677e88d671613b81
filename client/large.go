package client

import (
	"bufio"
	"context"
	"encoding/binary"
	"time"

	"edged/record"
	"edged/transport/wire"
)

// This file keeps timeouts from ending a read while a large batch is arriving. A retry would only send it again.

const (
	// arrivalCheck is how often a postponed timeout checks whether the batch has arrived.
	arrivalCheck = time.Second
	// maxArrivals is for how many batches of the largest size a timeout is postponed at most.
	maxArrivals = 4
)

// readFrame reads the next answer. A link that stops in the middle of it fails the connection; see checkAlive.
func (cn *conn) readFrame(r *bufio.Reader) ([]byte, error) {
	if length, err := r.Peek(4); err == nil && binary.BigEndian.Uint32(length) > wire.DefaultMaxFrame {
		cn.peer.c.arriving.Add(1)
		defer cn.peer.c.arriving.Add(-1)
	}
	return wire.ReadFrame(r, cn.info.MaxFrame)
}

// LargeBatchArriving reports whether a batch above 1 MiB is arriving from any node. Other answers may wait behind it.
func (c *Client) LargeBatchArriving() bool { return c.arriving.Load() > 0 }

// WithReadTimeout is WithTimeout for a read. The timeout is also postponed while a batch above 1 MiB is arriving from
// any node: it may be the answer, or be ahead of the answer on the link.
func (c *Client) WithReadTimeout(parent context.Context, timeout time.Duration) (context.Context, context.CancelFunc) {
	return c.withReadTimeout(parent, timeout, &c.throttle)
}

// withFetchTimeout is WithReadTimeout for one attempt, which only the notices about that attempt postpone.
func (c *Client) withFetchTimeout(parent context.Context, timeout time.Duration) (context.Context, context.CancelFunc) {
	ctx, t := watchQuota(parent)
	return c.withReadTimeout(ctx, timeout, t)
}

func (c *Client) withReadTimeout(
	parent context.Context, timeout time.Duration, t *throttle,
) (context.Context, context.CancelFunc) {
	longest := timeout + maxArrivals*record.TransferTime(record.MaxBatchBytes)
	latest := time.Now().Add(longest)
	return withPostponedTimeout(parent, timeout, func() time.Duration {
		mayArrive := time.Now().Before(latest) || t.left(longest) > 0
		if c.LargeBatchArriving() && mayArrive {
			return arrivalCheck
		}
		return t.left(timeout)
	})
}
