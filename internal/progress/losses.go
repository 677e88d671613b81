package progress

import "edged/internal/loss"

// SetLosses sets the node's ledger, before any task runs. Every task has the monitor, and so reaches the ledger.
func (m *Monitor) SetLosses(l *loss.Ledger) { m.losses = l }

// Losses returns the ledger to which a task reports the records that it gives up. A nil monitor has a nil ledger.
func (m *Monitor) Losses() *loss.Ledger {
	if m == nil {
		return nil
	}
	return m.losses
}
