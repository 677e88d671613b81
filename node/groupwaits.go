package node

import (
	"time"

	"edged/node/board"
)

// groupWaits returns a function that records that consumers wait for a group with another protocol. Clients cause these
// events, so at most one a second is kept. Only the goroutine of the coordinators calls the function.
func (n *Node) groupWaits() func(text string) {
	var last time.Time
	return func(text string) {
		if time.Since(last) > time.Second {
			last = time.Now()
			n.warnEvent(board.EventLimit, text)
		}
	}
}
