package wiring

import (
	"edged/internal/finding/subject"
	"edged/node/board"
)

// stallEvent records that a task has stalled, or continues.
func (b *base) stallEvent(text string, about *subject.Set, stalled bool) {
	if stalled {
		b.eventLog().About(about).Warn(board.EventStall, text)
	} else {
		b.eventLog().About(about).Info(board.EventStall, text)
	}
}
