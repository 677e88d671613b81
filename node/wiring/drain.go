package wiring

import (
	"context"
	"sync"
	"time"

	"edged/partition"
)

// drainClients lets Kafka and HTTP clients have the answers to the requests that this node has started, and starts no
// others. A client without idempotence would repeat a write whose answer is lost, and double its records. The step
// needs the router and the links to the other nodes, and awaitDrained bounds its time.
//
// MQTT has its own such step in mqttFront.close. The native client needs none, because its batches have sequence numbers.
func (n *Node) drainClients() {
	ctx, cancel := context.WithCancel(n.ctx)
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
	drained := make(chan struct{})
	go func() {
		drains.Wait()
		close(drained)
	}()
	if !n.awaitDrained(drained) {
		n.log.Warn("stopping although not all clients have their answers")
	}
	cancel()
	<-drained
}

// drainPoll separates two looks at the batches that wait for a slow disk.
const drainPoll = 20 * time.Millisecond

// awaitDrained waits until drained is closed, and reports whether that has happened within shutdownTimeout. The time in
// which batches without a producer id wait for a slow disk does not count, up to partition.UndecidedFor. Their
// producers would send them again, and the stop has to wait for the disk in any case.
func (n *Node) awaitDrained(drained <-chan struct{}) bool {
	began := time.Now()
	deadline := began.Add(shutdownTimeout)
	for time.Now().Before(deadline) {
		if time.Since(began) < partition.UndecidedFor && n.awaitsSlowDisk() {
			time.Sleep(drainPoll)
			deadline = time.Now().Add(shutdownTimeout)
			continue
		}
		select {
		case <-drained:
			return true
		case <-time.After(drainPoll):
		}
	}
	return false
}

// diskDelay is kafka.Broker.DiskDelay.
func (n *Node) diskDelay() time.Duration {
	if n.awaitsSlowDisk() {
		return partition.UndecidedFor
	}
	return 0
}

func (n *Node) awaitsSlowDisk() (awaits bool) {
	if h := n.view.Host(); h != nil {
		h.Inspect(func(c *partition.Core) { awaits = c.AwaitsSlowDisk() })
	}
	return awaits
}
