package wiring

import (
	"edged/internal/audit"
	"edged/internal/finding/subject"
	"edged/node/board"
)

// auditEvent stores and logs an event of the audit trail.
func (b *base) auditEvent(kind audit.Kind, text string, about *subject.Set) {
	if kind == audit.Limit {
		b.eventLog().About(about).Warn(board.EventLimit, text)
		return
	}
	b.eventLog().About(about).Info(string(kind), text)
}
