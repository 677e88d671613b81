package node

import (
	"fmt"

	"edged/gossip"
	"edged/metadata"
	"edged/units"
)

// serviceStatus is the last status line for the service manager, and what it was made from.
type serviceStatus struct {
	line    string
	events  int64
	picture *metadata.Picture
	lag     bool
}

// reportStatus reports what this node leads and what is wrong with it, if that has changed. It does nothing unless there
// is an event, a change of the metadata, or a lagging replica.
func (n *Node) reportStatus() {
	now := serviceStatus{n.janitor.status.line, n.board.Events.Last(), n.view.Picture(), n.placement.Lagging()}
	if now == n.janitor.status && !now.lag || n.stateName() != gossip.StateMember.String() {
		return
	}
	d := n.describeSelf()
	now.line = fmt.Sprintf("leads %d of %s", d.Leaders, units.Count(d.Replicas, "partition"))
	if under := n.view.UnderReplicatedHere(); under > 0 {
		now.line += fmt.Sprintf(", %d under-replicated", under)
	}
	if d.Device.DiskLow {
		now.line += ", disk low"
	}
	if !d.Device.ClockTrusted {
		now.line += ", clock not trusted"
	}
	if now.line != n.janitor.status.line {
		n.opts.Status(now.line)
	}
	n.janitor.status = now
}
