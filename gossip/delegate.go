package gossip

import (
	"sync/atomic"
	"time"

	"github.com/hashicorp/memberlist"
)

// delegate is everything that memberlist calls. It runs under memberlist's locks and on its
// goroutines, so nothing in it blocks, and nothing it reaches leads back into memberlist.
type delegate struct {
	members *members
	leaders *leaders
	retired *atomic.Bool // this node has moved: ignore the events of the old memberlist
}

var (
	_ memberlist.Delegate         = delegate{}
	_ memberlist.EventDelegate    = delegate{}
	_ memberlist.AliveDelegate    = delegate{}
	_ memberlist.ConflictDelegate = delegate{}
	_ memberlist.PingDelegate     = delegate{}
)

// NodeMeta returns what we say of ourselves. memberlist panics if it is longer than its limit,
// which is maxMeta.
func (d delegate) NodeMeta(int) []byte { return d.members.self().encode() }

// NotifyMsg takes a packet of changed leaders, and queues the changes for retransmission.
func (d delegate) NotifyMsg(b []byte) { d.leaders.receive(b, maxDelta, retransmits(d.members.count())) }

// GetBroadcasts returns one packet of changed leaders for one receiver.
func (d delegate) GetBroadcasts(overhead, limit int) [][]byte {
	if b := d.leaders.delta(limit - overhead); b != nil {
		return [][]byte{b}
	}
	return nil
}

// LocalState returns the whole table of leaders.
func (d delegate) LocalState(bool) []byte { return d.leaders.full() }

// MergeRemoteState takes another node's whole table. It retransmits the changes, or one that came this way first would
// spread no further. At a join it does not: the other nodes have them all.
func (d delegate) MergeRemoteState(b []byte, join bool) {
	times := 0
	if !join {
		times = retransmits(d.members.count())
	}
	d.leaders.receive(b, d.leaders.limit, times)
}

func (d delegate) NotifyAlive(n *memberlist.Node) error {
	err := d.members.admit(n.Name, n.Meta)
	if err != nil {
		d.members.turnAway(n.Addr, n.Port, n.Meta)
	}
	return err
}

func (d delegate) NotifyJoin(n *memberlist.Node) {
	if !d.retired.Load() {
		d.members.alive(n.Name, n.Addr, n.Port, n.Meta)
	}
}

func (d delegate) NotifyUpdate(n *memberlist.Node) { d.NotifyJoin(n) }

func (d delegate) NotifyLeave(n *memberlist.Node) {
	if !d.retired.Load() {
		d.members.dead(n.Name)
	}
}

func (d delegate) NotifyConflict(ours, theirs *memberlist.Node) {
	if !d.retired.Load() {
		d.members.conflict(ours.Name, ours.Address(), theirs.Address())
	}
}

// AckPayload adds nothing to the answer to a probe.
func (d delegate) AckPayload() []byte { return nil }

func (d delegate) NotifyPingComplete(n *memberlist.Node, _ time.Duration, _ []byte) {
	d.members.answered(n.Addr.String())
}
