package client

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"time"

	"edged/record"
	"edged/transport/wire"
)

// The backoff before a retry doubles from 10 ms to 160 ms. Up to half of it is taken off at random, so that clients do
// not retry together.
const (
	minBackoff = 10 * time.Millisecond
	maxBackoff = 160 * time.Millisecond
)

// maxRedirects is how many redirects in a row are followed without a pause: two nodes that
// each name the other are asked slowly.
const maxRedirects = 2

// backoff counts the retries since the last success.
type backoff struct {
	pauses, redirects int
}

// pause returns the next pause.
func (b *backoff) pause() time.Duration {
	d := min(minBackoff<<min(b.pauses, 10), maxBackoff)
	b.pauses++
	b.redirects = 0
	return d - rand.N(d/2)
}

// allowRedirect reports whether a redirect may be followed at once.
func (b *backoff) allowRedirect() bool {
	b.redirects++
	return b.redirects <= maxRedirects
}

// retryAction is what to do after a failed attempt.
type retryAction int

const (
	noRetry    retryAction = iota // the error is the answer
	retryLater                    // try again after a pause
	retryNow                      // try again at once: a redirect has named the right node
)

// route chooses the nodes for the attempts of one request.
type route interface {
	// next chooses the node for the next attempt.
	next(ctx context.Context) (addr string, err error)
	// failed learns from a failed attempt and decides whether to retry.
	failed(ctx context.Context, addr string, err error) retryAction
}

// attemptTimeout bounds one attempt of a read-only request.
func (c *Client) attemptTimeout() time.Duration { return 2 * c.cfg.Silence }

// do retries a request until it succeeds, fails permanently, or ctx ends. perAttempt bounds one attempt; with 0 only
// ctx does. The request must be safe to repeat.
func (c *Client) do(ctx context.Context, r route, perAttempt time.Duration, api wire.API, req, resp wire.Message) error {
	var b backoff
	var last error
	for {
		addr, err := r.next(ctx)
		if err == nil {
			err = c.attempt(ctx, addr, perAttempt, api, req, resp)
		}
		switch {
		case err == nil:
			return nil
		case c.ctx.Err() != nil:
			return ErrClosed
		case ctx.Err() != nil:
			return timeoutError(ctx, api, err, last)
		}
		last = moreInformative(last, err)
		v := r.failed(ctx, addr, err)
		if v == noRetry || c.allAddressesWrong(err) || c.cfg.GiveUp != nil && c.cfg.GiveUp(err) {
			return err
		}
		c.stats.retries.Add(1)
		if v == retryNow && b.allowRedirect() {
			continue
		}
		if !c.sleep(ctx, b.pause()) {
			return timeoutError(ctx, api, err, last)
		}
		perAttempt = min(2*perAttempt, max(perAttempt, maxSilence))
	}
}

// atCurrentLeader repeats a read until its answer does not come from a deposed leader. Such a node does not know yet
// that it was replaced, and its log may end too early. read makes one call of do on the route, and reports whether the
// answer is stale.
func (r *leaderRoute) atCurrentLeader(ctx context.Context, api wire.API, read func() (stale bool, err error)) error {
	var b backoff
	for {
		if stale, err := read(); !stale {
			return err
		}
		r.c.suspectLeader(r.tp, r.tried)
		r.c.stats.retries.Add(1)
		if !r.c.sleep(ctx, b.pause()) {
			return timeoutError(ctx, api, record.ErrNoLeader, nil)
		}
		// A lower epoch may also mean that the topic was created again. New metadata resets the cached epoch then.
		if _, err := r.c.fetchTopic(ctx, r.tp.Topic, ""); isUnknown(err) {
			return err
		}
	}
}

// timeoutError returns the error of a request whose context has ended. It names the last real failure: err, or before
// if err is only the context's error.
func timeoutError(ctx context.Context, api wire.API, err, before error) error {
	if ctx.Err() == nil {
		return ErrClosed
	}
	if errors.Is(err, ctx.Err()) && before == nil {
		return fmt.Errorf("%s: %w", api, err)
	}
	if errors.Is(err, ctx.Err()) {
		err = before
	}
	return &deadlineError{api, ctx.Err(), rootCause(moreInformative(before, err))}
}

// deadlineError is the end of a context, with the last failure before it.
type deadlineError struct {
	api    wire.API
	ctxErr error // of the context
	last   error
}

func (e *deadlineError) Error() string {
	return fmt.Sprintf("%s: %v; last: %v", e.api, e.ctxErr, e.last)
}
func (e *deadlineError) Unwrap() []error { return []error{e.ctxErr, e.last} }

// rootCause unwraps deadlineErrors down to the last failure.
func rootCause(err error) error {
	var late *deadlineError
	for errors.As(err, &late) {
		err = late.last
	}
	return err
}

// errorRank orders errors by how much they say about the cause of a failure.
type errorRank int

const (
	rankNone       errorRank = iota // There is no error.
	rankContextEnd                  // The caller's context has ended during an attempt, which shows no cause.
	rankConnection                  // A connection has failed.
	rankAnswer                      // A node has answered.
	rankEncrypted                   // The client lacks TLS, which explains the other errors too.
)

func rankOf(err error) errorRank {
	var lost *ConnError
	cause := rootCause(err)
	switch {
	case err == nil:
		return rankNone
	case errors.Is(err, ErrEncrypted):
		return rankEncrypted
	case errors.As(err, &lost):
		return rankConnection
	case errors.Is(cause, context.DeadlineExceeded), errors.Is(cause, context.Canceled):
		return rankContextEnd
	}
	return rankAnswer
}

// moreInformative chooses between two consecutive errors by their rank. Of equals the later one wins.
func moreInformative(before, now error) error {
	if rankOf(before) > rankOf(now) {
		return before
	}
	return now
}

// sleep waits, and is false if ctx or the client ended first.
func (c *Client) sleep(ctx context.Context, d time.Duration) bool {
	t := time.NewTimer(d)
	defer t.Stop()
	select {
	case <-t.C:
		return true
	case <-ctx.Done():
	case <-c.ctx.Done():
	}
	return false
}

// attempt asks one node once.
func (c *Client) attempt(ctx context.Context, addr string, limit time.Duration, api wire.API, req, resp wire.Message) error {
	withTimeout := withOptionalTimeout
	if api == wire.APIFetch && limit > 0 {
		withTimeout = c.withFetchTimeout
	}
	actx, cancel := withTimeout(ctx, limit)
	defer cancel()
	stop := context.AfterFunc(c.ctx, cancel)
	defer stop()
	cn, err := c.connect(actx, addr)
	if err == nil {
		err = cn.ask(actx, api, req, resp)
	}
	switch {
	case err == nil, actx.Err() == nil, !errors.Is(err, actx.Err()):
		return err
	case ctx.Err() != nil:
		return ctx.Err() // The child of a timeoutContext may call its timeout a cancellation.
	}
	return &ConnError{addr, fmt.Errorf("no answer within %v", limit)}
}

// withOptionalTimeout is withRequestTimeout, but a limit of 0 is none.
func withOptionalTimeout(ctx context.Context, limit time.Duration) (context.Context, context.CancelFunc) {
	if limit > 0 {
		return withRequestTimeout(ctx, limit)
	}
	return context.WithCancel(ctx)
}

// anyNodeRoute is the route of requests that any node answers or redirects.
type anyNodeRoute struct {
	c        *Client
	tried    string
	redirect string // by a redirect
}

func (r *anyNodeRoute) next(context.Context) (string, error) {
	addr := r.redirect
	isFirstAttempt := r.tried == ""
	if addr == "" && isFirstAttempt && r.c.cfg.PreferConnected {
		addr = r.c.firstConnected()
	}
	if addr == "" {
		addr = r.c.pick(r.tried)
	}
	r.tried, r.redirect = addr, ""
	return addr, nil
}

func (r *anyNodeRoute) failed(_ context.Context, addr string, err error) retryAction {
	var nl *record.NotLeaderError
	if errors.As(err, &nl) && nl.Addr != "" && nl.Addr != addr {
		r.c.stats.redirects.Add(1)
		r.redirect = nl.Addr
		return retryNow
	}
	return classifyError(err)
}

// classifyError decides whether an error is worth a retry. A deadline error here is that of a single attempt, because
// the caller has checked its own context before.
func classifyError(err error) retryAction {
	var lost *ConnError
	if denied(err) {
		return noRetry
	}
	if errors.As(err, &lost) || record.Retriable(err) || errors.Is(err, context.DeadlineExceeded) {
		return retryLater
	}
	return noRetry
}

// leaderRoute is the route of requests for a partition's leader. It tries the cached leader, else each replica, else
// any node; those redirect. Without a cached leader, every second attempt asks the local node who leads. It does not
// always ask, because that node's view may lag.
type leaderRoute struct {
	c        *Client
	tp       record.TopicPartition
	id       string // of the topic that is meant; empty: any
	tried    string
	attempts int // since the cached leader was last usable
}

func (r *leaderRoute) next(ctx context.Context) (string, error) {
	// The lookup has a timeout, so that its error reaches the caller's retry loop.
	tctx, cancel := withRequestTimeout(ctx, r.c.attemptTimeout())
	defer cancel()
	t, err := r.c.topic(tctx, r.tp.Topic)
	if err == nil {
		err = r.c.findPartition(tctx, r.tp)
	}
	if err != nil {
		return "", err
	}
	addr := ""
	known := r.c.withPartition(r.tp, func(p *partition) {
		if p.leaderUsable(time.Now()) {
			addr = p.addr
		}
	})
	if addr != "" {
		r.attempts = -1
	} else if known && r.attempts%2 == 0 {
		addr = r.c.leaderFromLocal(tctx, r.tp)
	}
	var replicas []string
	r.c.withPartition(r.tp, func(p *partition) { replicas = append(replicas, p.replicas...) })
	switch {
	case !known && !r.c.cached(t):
		return "", fmt.Errorf("%v: %w", r.tp, record.ErrNoLeader) // the next attempt looks the topic up again
	case !known:
		return "", fmt.Errorf("%v: %w", r.tp, record.ErrUnknownPartition)
	case addr != "":
	case r.asksReplica(replicas):
		addr = r.c.pickFrom(replicas, r.tried)
	default:
		addr = r.c.pick(r.tried)
	}
	r.attempts++
	r.tried = addr
	return addr, nil
}

// asksReplica reports whether the next attempt goes to a replica: each replica once, and then any node. If no replica
// answers a dial, the nodes may have new addresses, which only a configured name leads to. The shares then swap.
func (r *leaderRoute) asksReplica(replicas []string) bool {
	if len(replicas) == 0 {
		return false
	}
	isLastTurn := r.attempts%(len(replicas)+1) == len(replicas)
	if r.c.areSilent(replicas) {
		return isLastTurn
	}
	return !isLastTurn
}

func (r *leaderRoute) failed(ctx context.Context, addr string, err error) retryAction {
	var nl *record.NotLeaderError
	switch {
	case errors.As(err, &nl):
		return r.redirected(addr, nl)
	case isUnknown(err):
		return r.unknown(ctx, addr)
	case errors.Is(err, record.ErrBusy), errors.Is(err, record.ErrTimeout),
		errors.Is(err, record.ErrOffsetUnavailable), errors.Is(err, record.ErrDiskFull):
		return retryLater // the leader is the right one
	}
	r.c.suspectLeader(r.tp, addr)
	return classifyError(err)
}

// unknown handles an unknown topic or partition. It checks the metadata, because the node that answered may only lag.
func (r *leaderRoute) unknown(ctx context.Context, addr string) retryAction {
	if addr == "" { // the error is from the metadata lookup itself
		return noRetry
	}
	t, err := r.c.fetchTopic(ctx, r.tp.Topic, r.id)
	switch {
	case isUnknown(err):
		r.c.forget(r.tp.Topic)
		return noRetry
	case err == nil && r.id != "" && t.ID != r.id:
		return noRetry
	}
	if err == nil && int(r.tp.Partition) >= len(t.Partitions) && !r.c.withPartition(r.tp, func(*partition) {}) {
		return noRetry
	}
	r.c.suspectLeader(r.tp, addr)
	return retryLater
}

// redirected caches the leader that a node has named, unless the cache has a newer epoch.
func (r *leaderRoute) redirected(addr string, nl *record.NotLeaderError) retryAction {
	r.c.suspectLeader(r.tp, addr)
	if nl.Leader != record.NoNode {
		r.c.stats.redirects.Add(1)
	}
	if r.c.updateLeader(r.tp, leaderHint{nl.Leader, nl.Addr, nl.Epoch}) {
		return retryNow
	}
	return retryLater
}
