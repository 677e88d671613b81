package client

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"edged/transport/wire"
)

// This file keeps timeouts from ending a request that waits for a quota. A retry would only wait again.
//
// While a request waits, the node sends a wire.QuotaNotice several times within the silence limit. Each notice starts
// the timeouts of that request afresh. A node that dies or freezes sends no more notices, so it is noticed as soon as
// without a quota.

const (
	// noticesPerSilence is how many notices the client asks for within Config.Silence.
	noticesPerSilence = 4
	// maxThrottledSends is how many sends of one batch may wait for a quota and start its timeout afresh. Each retry
	// counts for the quota too, so a batch that always fails would otherwise never be given up.
	maxThrottledSends = 4
	// quotaHint ends the message of a timeout that has passed while requests waited for a quota.
	quotaHint = "; a quota slows this client"
)

// throttle remembers the last notice about a request, or about a set of requests.
type throttle struct {
	last  atomic.Pointer[time.Time]
	outer *throttle // of the work that these requests are part of, or nil
}

// note records a notice. The throttle may be nil.
func (t *throttle) note() {
	now := time.Now()
	for ; t != nil; t = t.outer {
		t.last.Store(&now)
	}
}

// deadline returns the end of a timeout that began with the last notice, or the zero time if there was none.
func (t *throttle) deadline(timeout time.Duration) time.Time {
	if last := t.last.Load(); last != nil {
		return last.Add(timeout)
	}
	return time.Time{}
}

// left returns the time until that deadline, which is negative if it has passed.
func (t *throttle) left(timeout time.Duration) time.Duration { return time.Until(t.deadline(timeout)) }

type throttleKey struct{}

// withThrottle returns a context whose requests report their notices to t.
func withThrottle(ctx context.Context, t *throttle) context.Context {
	return context.WithValue(ctx, throttleKey{}, t)
}

// throttleOf returns the throttle of a context, or nil.
func throttleOf(ctx context.Context) *throttle {
	t, _ := ctx.Value(throttleKey{}).(*throttle)
	return t
}

// watchQuota returns a context for some requests, and the throttle that gets the notices about them.
func watchQuota(parent context.Context) (context.Context, *throttle) {
	t := &throttle{outer: throttleOf(parent)}
	return withThrottle(parent, t), t
}

// withRequestTimeout is context.WithTimeout, but each notice about a request of the context starts the timeout afresh.
func withRequestTimeout(parent context.Context, timeout time.Duration) (context.Context, context.CancelFunc) {
	ctx, t := watchQuota(parent)
	return withPostponedTimeout(ctx, timeout, func() time.Duration { return t.left(timeout) })
}

// WithTimeout is context.WithTimeout for a call that a quota may slow, such as Producer.Produce or Consumer.Poll. The
// timeout starts afresh whenever a node says that a request of this client waits for a quota.
func (c *Client) WithTimeout(parent context.Context, timeout time.Duration) (context.Context, context.CancelFunc) {
	return withPostponedTimeout(parent, timeout, func() time.Duration { return c.throttle.left(timeout) })
}

// withPostponedTimeout returns a context that ends after a timeout, unless more then returns a positive time. It asks
// again after that time.
func withPostponedTimeout(
	parent context.Context, timeout time.Duration, more func() time.Duration,
) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancelCause(parent)
	var expire func()
	expire = func() {
		if left := more(); left > 0 && ctx.Err() == nil {
			time.AfterFunc(left, expire)
		} else {
			cancel(context.DeadlineExceeded)
		}
	}
	timer := time.AfterFunc(timeout, expire)
	return timeoutContext{ctx}, func() {
		timer.Stop()
		cancel(nil)
	}
}

// timeoutContext reports its timeout as context.DeadlineExceeded.
type timeoutContext struct{ context.Context }

func (c timeoutContext) Err() error {
	err := c.Context.Err()
	if err != nil && errors.Is(context.Cause(c.Context), context.DeadlineExceeded) {
		return context.DeadlineExceeded
	}
	return err
}

// hintAtQuota returns quotaHint if a request waits for a quota now, and otherwise nothing.
func (c *Client) hintAtQuota() string {
	if c.throttle.left(c.cfg.Silence) > 0 {
		return quotaHint
	}
	return ""
}

// handleNotice handles a frame that answers no request. An error ends the connection.
func (cn *conn) handleNotice(resp *wire.Response) error {
	if resp.Err != nil {
		return fmt.Errorf("the node closes it: %w", resp.Err)
	}
	var notice wire.QuotaNotice
	if err := resp.Decode(&notice); err != nil {
		return err
	}
	cn.peer.c.throttle.note()
	waiting := uint32(notice.Correlation)
	cn.mu.Lock()
	for id, request := range cn.mu.pending {
		isLater := int32(id-waiting) > 0 // Correlations wrap around.
		if id == waiting || (notice.Unread && isLater) {
			request.throttle.note()
		}
	}
	cn.mu.Unlock()
	if !notice.Unread {
		return nil
	}
	// The node does not read meanwhile, so a write that blocks is no sign of a failure.
	return cn.nc.SetWriteDeadline(time.Now().Add(cn.peer.silenceLimit()))
}

// throttleOfSend returns the throttle for the next send of a batch.
func (s *sender) throttleOfSend(b *batch) *throttle {
	if b.lastSend != nil && b.lastSend.last.Load() != nil {
		b.throttledSends++
	}
	b.lastSend = &throttle{}
	if b.throttledSends < maxThrottledSends {
		b.lastSend.outer = &s.throttle
	}
	return b.lastSend
}

// postpone starts the timeout of a batch afresh at the last notice about its partition. The batches behind a batch that
// waits for a quota wait too. The timeout of a shared batch also starts afresh with the last stored batch.
func (s *sender) postpone(b *batch) {
	if deadline := s.throttle.deadline(b.timeout); deadline.After(b.deadline) {
		b.deadline = deadline
	}
	if b.isShared() {
		b.extendTo(s.pace.storedAt.Add(b.timeout))
	}
}
