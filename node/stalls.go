package node

import (
	"edged/internal/events"
	"edged/node/board"
)

const askDoctor = events.AskDoctor

// stallEvent records that a task has stalled, or continues.
func (n *Node) stallEvent(text string, stalled bool) {
	if stalled {
		n.warnEvent(board.EventStall, text)
	} else {
		n.infoEvent(board.EventStall, text)
	}
}
