package node

import (
	"context"
	"errors"
	"sync"
)

// drainClients lets Kafka and HTTP clients have the answers to the requests that this node has started, and starts no
// others. A client without idempotence would repeat a write whose answer is lost, and double its records. The step
// needs the router and the links to the other nodes, and ends after shutdownTimeout.
//
// MQTT has its own such step in closeMQTT. The native client needs none, because its batches have sequence numbers.
func (n *Node) drainClients() {
	ctx, cancel := context.WithTimeout(n.ctx, shutdownTimeout)
	defer cancel()
	for _, l := range n.ports.kafka {
		_ = l.ln.Close() // A client that connects again has to try another node.
	}

	var drains sync.WaitGroup
	drains.Go(func() { n.ports.kafkaServer.Drain(ctx) })
	drains.Go(func() {
		n.ports.web.Close()                  // Streams and long polls would never end by themselves.
		_ = n.ports.httpServer.Shutdown(ctx) // The timeout is reported below.
	})
	drains.Wait()
	if errors.Is(ctx.Err(), context.DeadlineExceeded) {
		n.log.Warn("stopping although not all clients have their answers")
	}
}
