package kafka

import (
	"bufio"
	"errors"
	"os"
	"strings"
	"time"
)

// A transactional producer of librdkafka caches its group's coordinator. When that node leaves the list of brokers, the
// client ends the node's thread but keeps it in the cache. The next send_offsets_to_transaction sends AddOffsetsToTxn,
// and then waits for that node, whatever its timeout. It looks for the coordinator again only when one of its
// connections opens or closes: https://github.com/confluentinc/librdkafka/issues/5511
//
// So a connection of librdkafka is closed if no EndTxn follows an AddOffsetsToTxn in time. The transaction stays open.
// A client that was only slow connects again and goes on.

// endTxnTimeout is longer than a change of coordinator, and much shorter than the usual timeouts of transactions.
const endTxnTimeout = 5 * time.Second

// isLibrdkafka reports whether the client gave the name of librdkafka or of one of its bindings.
func (c *conn) isLibrdkafka() bool {
	name := c.client.Load()
	return name != nil && (strings.Contains(*name, "rdkafka") || strings.HasPrefix(*name, "confluent-kafka-"))
}

// expectEndTxn starts or ends the wait for an EndTxn. The reader calls it for each request.
func (c *conn) expectEndTxn(key int16) {
	switch {
	case key == keyAddOffsetsToTxn && c.isLibrdkafka():
		c.endTxnDue = time.Now().Add(endTxnTimeout)
	case key == keyEndTxn:
		c.endTxnDue = time.Time{}
	}
}

// awaitEndTxn waits for the next request while an EndTxn is expected. It returns an error when that is overdue, but not
// while the client waits for an answer.
func (c *conn) awaitEndTxn(r *bufio.Reader) error {
	for !c.endTxnDue.IsZero() {
		if err := c.nc.SetReadDeadline(c.endTxnDue); err != nil {
			return err
		}
		_, err := r.Peek(1)
		if !errors.Is(err, os.ErrDeadlineExceeded) {
			return err
		}
		if !c.busy() {
			c.s.cfg.Logger.Debug("kafka: a connection of librdkafka is closed, because it may hang in send_offsets_to_transaction",
				"from", c.nc.RemoteAddr())
			return err
		}
		c.endTxnDue = time.Now().Add(endTxnTimeout)
	}
	return nil
}
