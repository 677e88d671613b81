package partition

import (
	"time"

	"edged/record"
)

// This file counts isolations: times in which this node heard no peer, and after which it heard the same process again.
// It decides nothing and needs no timer, because an isolation is measured at its end. A stall of this process is no
// isolation, because advance adds the stall to each session's lastHeard.

// leastIsolation is the shortest silence that counts.
const leastIsolation = 3 * time.Second

// noteIsolation is called when a known process of a peer is heard, before the session's lastHeard moves.
func (c *Core) noteIsolation(heard *session) {
	least := max(leastIsolation, 2*c.cfg.Timing.BeatIdle)
	if c.now-heard.lastHeard < least {
		return
	}
	onlyPeer := heard.node
	for _, other := range c.peers {
		if other == heard || other.boot == 0 {
			continue
		}
		linkHasHeld := c.now-other.lastHeard < least
		heardLeftEarlier := other.lastHeard-heard.lastHeard >= least
		if linkHasHeld || heardLeftEarlier {
			return
		}
		fellSilentTogether := heard.lastHeard-other.lastHeard < least
		if fellSilentTogether {
			onlyPeer = record.NoNode
		}
	}
	c.stats.Isolations++
	c.stats.IsolatedFrom = onlyPeer
}
