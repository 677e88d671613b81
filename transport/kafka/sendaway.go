package kafka

import (
	"context"
	"time"

	"edged/internal/progress"
)

// librdkafka and the Java client ask a broker that they are connected to for metadata, again and again, whatever its
// answer. Only the end of that connection makes them try another broker. Kafka's error code for the same purpose
// (KIP-1102) needs a client of 2025 or later, and librdkafka does not act on it (its issue 5605).
//
// So a node that cannot serve answers such a client, with metadata that names all nodes, and then closes the
// connection. A client that gets no error there is served, and stays.

// sendAwayTimeout bounds the wait for the answers that a connection is owed before it is closed.
const sendAwayTimeout = 3 * time.Second

// noteRetriableError sends the client away if this node cannot serve. A retry would meet the same error.
func (c *conn) noteRetriableError() {
	if c.relayed || c.leaving.Load() {
		return
	}
	if router, ok := c.s.cfg.Elsewhere.(Router); ok && router.Unfit() {
		c.sendAway()
	}
}

// sendAway starts no more requests of the connection, answers those that it has started, and closes it. It does not
// block, and may be called again.
func (c *conn) sendAway() {
	if !c.leaving.CompareAndSwap(false, true) {
		return
	}
	go func() { // The goroutine ends with the connection.
		ctx, cancel := context.WithTimeout(c.ctx, sendAwayTimeout)
		defer cancel()
		c.drain(ctx)
		progress.Sleep(ctx, lingerTime) // A reset could destroy the answer.
		c.Abort()
	}()
}

// SendAway closes the connections that chosen selects, each after its answers, and after a time at the latest. It does
// not wait. chosen must not block.
func (s *Server) SendAway(within time.Duration, chosen func(Listener) bool) {
	s.clients.Each(func(c *conn) {
		if !c.relayed && chosen(c.at) {
			c.sendAway()
			time.AfterFunc(within, c.Abort)
		}
	})
}
