package kafka

import (
	"context"
	"errors"
	"io"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"edged/internal/progress"
	"edged/transport"
)

const (
	// lingerTime is how long a client of a draining server has to read its last answer.
	lingerTime = 500 * time.Millisecond
	// withdrawAfter is how long a draining connection goes on forwarding the batches that wait for their turn. Behind
	// slow disks their queue may be longer than the drain, and a batch that is under way at its end is stored twice.
	withdrawAfter = 500 * time.Millisecond
	// drainPoll separates two looks at a connection that still owes answers.
	drainPoll = 5 * time.Millisecond
)

// errDraining ends the reading of requests. The request that meets the error has had no effect.
var errDraining = errors.New("the server takes no more requests")

// Drain prepares Close. The server starts no more requests, and answers those that it has started. So a client may
// repeat each unanswered request, and doubles nothing. Drain returns when the clients have their answers, or when ctx
// ends. It does not wait for a fetch or a rebalance.
func (s *Server) Drain(ctx context.Context) {
	s.draining.Store(true)
	var all []*conn
	s.clients.Each(func(c *conn) { all = append(all, c) })

	var drains sync.WaitGroup
	for _, c := range all {
		if c.needsDrain() {
			drains.Go(func() { c.drain(ctx) })
		}
	}
	drains.Wait()
}

// isOwed reports whether a draining server waits for the answer to a request. The excepted requests wait for other
// clients, and are safe to repeat.
func (q *call) isOwed() bool {
	switch kmsg.Key(q.key) {
	case kmsg.Fetch, kmsg.JoinGroup, kmsg.SyncGroup:
		return false
	}
	return true
}

// noteAnswerLocked records that a call has got its answer.
func (c *conn) noteAnswerLocked(q *call) {
	if !q.isOwed() || q.answer == nil {
		return
	}
	c.mu.lastAnswer = time.Now()
	if q.isProduce() {
		c.mu.acknowledged = true
	}
}

// needsDrain reports whether an owed answer is missing, or is so new that the client may not have read it.
func (c *conn) needsDrain() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.ContainsFunc(c.mu.queue, (*call).isOwed) || time.Since(c.mu.lastAnswer) < lingerTime
}

// drain waits until the owed answers are written, and then tells the client that no more will come.
//
// A producer sends on while its answers are under way. A closed socket would meet those requests with a reset, and the
// producer would drop the answers that it has not read. So a producer gets lingerTime to close first.
func (c *conn) drain(ctx context.Context) {
	stop := context.AfterFunc(ctx, c.Abort) // This ends each of the waits below.
	defer stop()
	time.AfterFunc(withdrawAfter, func() { c.withdraws.Store(true) })
	for c.owesAnswers() {
		if !progress.Sleep(c.ctx, drainPoll) {
			return
		}
	}
	if half, ok := transport.Unwrap(c.nc).(interface{ CloseWrite() error }); ok {
		_ = half.CloseWrite() // After a failure the client sees the close instead.
	}

	c.mu.Lock()
	isProducer := c.mu.acknowledged
	c.mu.Unlock()
	if isProducer {
		progress.Sleep(c.ctx, lingerTime)
	}
}

// owesAnswers reports whether an owed answer is not written yet. It waits for a write that is under way.
func (c *conn) owesAnswers() bool {
	c.out.lock <- struct{}{}
	defer c.unlockOutput(nil)
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.ContainsFunc(c.mu.queue, (*call).isOwed)
}

// discardRequests keeps the connection open for drain, until the client or the server closes it. It reads on, because
// the kernel resets a socket that is closed with unread bytes.
func (c *conn) discardRequests() {
	if err := c.nc.SetReadDeadline(time.Time{}); err != nil {
		return
	}
	_, _ = io.Copy(io.Discard, c.nc) // Any error is the end of the connection.
}
