package kafka

import "time"

// A connection changes between direct and proxied service while it stays open. After a close, the Java client would
// only redial the leader that it cannot reach, and ask no other node for metadata.

// ReviewProxying asks again for each connection whether it is proxied. A change takes effect with the connection's next
// request. proxies must not block.
func (s *Server) ReviewProxying(proxies func(Listener) bool) {
	s.clients.Each(func(c *conn) {
		if !c.relayed {
			c.wantsProxy.Store(proxies(c.at))
		}
	})
}

// followWantsProxy applies a change of wantsProxy. The reader calls it before it starts a request.
func (c *conn) followWantsProxy() error {
	wanted := c.wantsProxy.Load()
	if wanted == c.proxying {
		return nil
	}
	for c.busy() {
		select {
		case <-c.wakeReader:
		case <-c.ctx.Done():
			return c.ctx.Err()
		}
	}
	c.serving.active.Wait()
	c.out.lock <- struct{}{} // The writer may still prepare an answer.
	defer c.unlockOutput(nil)
	c.setProxying(wanted)
	c.fresh.since = time.Now() // Earlier pauses are no concern of a client that was not proxied.
	return nil
}

// setProxying chooses how the connection is served. No request may be running.
func (c *conn) setProxying(on bool) {
	c.proxying = on
	c.broker = guard{c.s.cfg.Broker, c}
	if on {
		c.broker = guard{proxy{c.s.cfg.Broker, c}, c}
	}
	c.names.Store(nil)
	c.who.Store(nil)
}
