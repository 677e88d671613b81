package wiring

import (
	"context"
	"crypto/rand"
	"time"

	"edged/node/board"
	"edged/node/history/truetime"
)

// machineBoot is one boot of the machine. An empty id means that the boot is not known.
type machineBoot struct {
	id     string
	uptime func() time.Duration
}

// openStamps opens the journal of what the node stamps before its clock is set.
func (n *Node) openStamps() {
	boot := n.opts.boot
	if boot.id == "" { // Each start of the process then counts as a boot.
		boot = machineBoot{id: rand.Text(), uptime: func() time.Duration { return time.Since(n.started) }}
	}
	earliest := board.EarliestTime
	if n.opts.Built.After(earliest) {
		earliest = n.opts.Built
	}
	n.timesDue = make(chan struct{}, 1)
	n.stamps = truetime.Open(truetime.Machine{
		Wall: n.opts.Wall, BootID: boot.id, Uptime: boot.uptime, Trusted: n.board.Clock.Trusted, Check: n.checkClock,
		LastTrusted: n.board.Clock.LastTrusted(), Earliest: earliest, Dir: n.dataDir(),
	})
}

// publishCorrections tells the cluster what the node has stamped before its clock was set.
func (n *Node) publishCorrections(ctx context.Context) { n.stamps.Publish(ctx, n.ports.router) }

// followCorrections reads what all nodes have told. A witness has no readers of history.
func (n *Node) followCorrections(ctx context.Context) {
	if !n.cfg.IsWitness() {
		n.times.Follow(ctx, n.ports.router, n.timesDue)
	}
}

// timesOf returns the state of a topic's corrections, including those that this node is about to publish.
func (n *Node) timesOf(topicID string) truetime.State {
	correcting := n.stamps.Correcting()
	state := n.times.State(topicID)
	state.Changing = state.Changing || correcting
	return state
}
