package wire

import (
	"fmt"

	"edged/record"
)

// Isolation says what a fetch gets of transactions. The stable offset is where the first open transaction begins, or the
// high watermark.
type Isolation int16

const (
	// ReadCommitted shows a log without transactions. It ends at the stable offset, which the response gives as
	// HighWatermark. Committed batches are plain, and fillers stand for aborted batches and markers.
	ReadCommitted Isolation = iota
	// ReadUncommitted returns the batches as they are stored, up to the high watermark.
	ReadUncommitted
	// ReadStable returns the batches as they are stored, up to the stable offset, and lists the aborted transactions.
	ReadStable
)

// Check returns record.ErrInvalidRequest for an unknown value.
func (i Isolation) Check() error {
	if i < ReadCommitted || i > ReadStable {
		return fmt.Errorf("%w: isolation %d is not 0, 1 or 2", record.ErrInvalidRequest, i)
	}
	return nil
}

type abortedFields record.Aborted

func (m *abortedFields) walk(w *walker) {
	num(w, &m.Producer)
	num(w, &m.First)
	num(w, &m.Last)
	w.boolean(&m.Lost)
}
