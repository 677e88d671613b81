package node

import (
	"context"
	"net"
	"sync"
)

// serveWatchedLease serves a lease, and meanwhile watches who holds its address. So a node without a lease pays nothing.
func (n *Node) serveWatchedLease(nc net.Conn) {
	ctx, cancel := context.WithCancel(n.ctx)
	var watcher sync.WaitGroup
	defer watcher.Wait()
	defer cancel()
	isReady := func() bool { return !n.cfg.IsWitness() && n.unready() == nil }
	watcher.Go(func() { n.routes.WatchHolders(ctx, isReady) })
	n.serveLease(nc)
}
