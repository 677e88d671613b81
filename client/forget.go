package client

import (
	"maps"
	"slices"
)

// ForgetTopics releases what the client and its producers hold for the topics that gone names: leaders, goroutines and
// producer identities. Records that are under way still get their answers. Naming a topic that exists is harmless: its
// next use looks it up again.
//
// The client also forgets a topic when a request finds it deleted. A program that uses many short-lived topics calls this.
func (c *Client) ForgetTopics(gone func(name, id string) bool) {
	c.mu.Lock()
	known := make(map[string]string, len(c.mu.topics))
	for name, t := range c.mu.topics {
		if t.id != "" {
			known[name] = t.id
		}
	}
	c.mu.Unlock()
	for name, id := range known {
		if gone(name, id) {
			c.forget(name)
		}
	}
}

// forget drops a topic from the cache and from the producers. It leaves the entry itself intact, because a request may
// still hold it.
func (c *Client) forget(name string) {
	c.mu.Lock()
	delete(c.mu.topics, name)
	producers := slices.Collect(maps.Keys(c.mu.producers))
	c.mu.Unlock()
	for _, p := range producers {
		p.forget(name)
	}
}

// forget makes the senders of a topic end as soon as they are idle.
func (p *Producer) forget(topic string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	delete(p.mu.sticky, topic)
	for key, s := range p.mu.senders {
		if key.tp.Topic == topic && !p.mu.closed {
			s.orphaned.Store(true)
			s.startLocked() // only a driver retires it
			s.notify()
		}
	}
}
