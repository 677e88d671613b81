package node

import (
	"context"
	"sync"
	"time"

	"edged/internal/base/bind"
	"edged/transport/kafka"
)

// A machine cannot send from an address that it has lost, so a client that waits for an answer would wait for its
// timeout. So the node ends its connections at the shared address before the holder lets the address go.

const (
	// handoverTime is how long a node that has ended its connections at the shared address takes no new ones there. The
	// address moves within that time, if another node is ready.
	handoverTime = 3 * time.Second
	// answerTime is how long a node that cannot serve gives the requests in hand, and closeTime how long the closes
	// then have to leave the machine.
	answerTime = 200 * time.Millisecond
	closeTime  = 50 * time.Millisecond
	// departureTime is how long the machine may still have the address after a lease.
	departureTime = time.Second
)

// drainSharedClients is drainClients for the shared address alone, and includes MQTT. It ends a lease gracefully. The
// holder then gives the closes their time to leave the machine.
func (n *Node) drainSharedClients() {
	n.shared.LeaveFor(shutdownTimeout + handoverTime)
	defer n.shared.LeaveFor(handoverTime)
	ctx, cancel := context.WithTimeout(n.ctx, shutdownTimeout)
	defer cancel()
	for _, resume := range n.ignoreSharedConnects() {
		defer time.AfterFunc(departureTime, resume)
	}

	var drains sync.WaitGroup
	drains.Go(func() { n.ports.kafkaServer.DrainSome(ctx, n.isAtSharedAddr) })
	drains.Go(func() { n.ports.httpConns.drainRefused(ctx) })
	drains.Go(func() { n.mqtt.server().DrainSome(ctx, n.shared.Is) })
	drains.Wait()
	if ctx.Err() != nil && n.ctx.Err() == nil {
		n.log.Warn("giving up the shared address although not all clients have their answers")
	}
}

// ignoreSharedConnects keeps the kernel from accepting connections at the shared address, until each result is called.
// The address could leave between the kernel's accept and this node's close, and the client would then wait for its
// timeout. A client without an answer tries again after a second, and reaches the next holder.
func (n *Node) ignoreSharedConnects() (resumes []func()) {
	for _, w := range n.watched {
		// After an error the node still closes each new connection.
		if resume, err := bind.IgnoreConnects(w.Listener, n.shared.Last()); err == nil {
			resumes = append(resumes, resume)
		}
	}
	return resumes
}

// dropSharedClients ends the Kafka and HTTP connections at the shared address without waiting for slow answers.
//
// MQTT connections stay, because a node that is not ready may still deliver live messages. Their keepalive ends them.
func (n *Node) dropSharedClients() {
	n.shared.RefuseFor(handoverTime)
	ctx, cancel := context.WithTimeout(n.ctx, answerTime)
	defer cancel()
	n.ports.kafkaServer.SendAway(answerTime, n.isAtSharedAddr)
	n.ports.httpConns.drainRefused(ctx)
	<-ctx.Done()
	time.Sleep(closeTime)
}

func (n *Node) isAtSharedAddr(at kafka.Listener) bool { return n.shared.Is(at.Local) }

// keepsKafkaClient is kafka.Config.Keeps. While the node reports that it is ready, the shared address stays here.
func (n *Node) keepsKafkaClient(at kafka.Listener) bool {
	return n.lease.isReady.Load() && n.isAtSharedAddr(at)
}
