package wiring

import (
	"fmt"
	"sync/atomic"

	"edged/internal/finding"
	"edged/node/board"
	"edged/record"
)

// outdated records that this software cannot read an entry of one of the node's logs. Such a node serves no metadata,
// because its copy ends before that entry. It leads nothing that another node can lead. After an update it continues
// with that entry.
type outdated struct {
	why atomic.Pointer[finding.Finding]
}

// text says what is wrong and what to do, "" if nothing is.
func (o *outdated) text() string {
	if why := o.why.Load(); why != nil {
		return why.Line()
	}
	return ""
}

// onOutdated handles the report of the Core that this software is too old for a group.
func (n *Node) onOutdated(g record.GroupID, err error) {
	what := fmt.Sprintf("this node runs edged %s, which is too old for its cluster", n.opts.Version)
	do := fmt.Sprintf("update it. Until then it answers no metadata and leads nothing that another node can lead; "+
		"%s has an entry that it cannot read: %s", n.view.GroupText(g), inLine(err))
	found := finding.Failed(finding.Outdated, what, do)
	if n.health.outdated.why.CompareAndSwap(nil, &found) {
		n.warnEvent(board.EventMembership, found.Line())
		n.wake()
	}
}
