package login

import (
	"sync"
	"time"

	"edged/internal/access/refusals"
)

// refusalTable is the one table of refusals that a node has.
type refusalTable struct {
	mu    sync.Mutex
	table refusals.Table
}

// TurnedAway counts a refusal in the table that Refusals returns. It makes no event, and never blocks.
func (d *Desk) TurnedAway(r refusals.Refusal) {
	d.refusals.mu.Lock()
	defer d.refusals.mu.Unlock()
	d.refusals.table.Add(r, time.Now())
}

// Refusals returns who was turned away, the newest line first.
func (d *Desk) Refusals() []refusals.Line {
	d.refusals.mu.Lock()
	defer d.refusals.mu.Unlock()
	return d.refusals.table.Lines(time.Now())
}
