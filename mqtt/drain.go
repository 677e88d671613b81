package mqtt

import (
	"context"
	"fmt"

	"edged/internal/progress"
)

var errAddressLeaves = fmt.Errorf("%w serving the shared address", errStopping)

// DrainSome ends the connections whose local ip:port chosen selects, as Close does, and serves all others on. It returns
// when their clients have the acknowledgements that they are owed, or when ctx ends. chosen must not block.
func (s *Server) DrainSome(ctx context.Context, chosen func(local string) bool) {
	var leaving []*conn
	s.clients.Each(func(c *conn) {
		if chosen(c.nc.LocalAddr().String()) {
			leaving = append(leaving, c)
		}
	})
	isRegistered := map[*conn]bool{}
	for _, c := range s.hub.connected() {
		isRegistered[c] = true
	}
	owed := map[*conn]bool{}
	for _, c := range leaving {
		if !isRegistered[c] {
			c.Abort() // The connection has taken no publish.
			continue
		}
		if c.stop(errAddressLeaves) {
			owed[c] = true
		}
	}
	for c := range owed {
		select {
		case <-c.flushed:
		case <-ctx.Done():
			c.close(errAddressLeaves)
		}
	}
	s.awaitHangUps(ctx, func(c *conn) bool { return owed[c] })
}

// awaitHangUps waits until the chosen clients have closed their connections. A client that still sends would otherwise
// get a reset, and drop the acknowledgements that it has not read.
func (s *Server) awaitHangUps(ctx context.Context, chosen func(*conn) bool) {
	ctx, cancel := context.WithTimeout(ctx, hangUpTimeout)
	defer cancel()
	for {
		isOpen := false
		s.clients.Each(func(c *conn) { isOpen = isOpen || chosen(c) })
		if !isOpen || !progress.Sleep(ctx, hangUpPoll) {
			return
		}
	}
}
