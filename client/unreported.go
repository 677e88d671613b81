package client

import (
	"cmp"
	"errors"
	"fmt"
	"sync"
)

// lostRecords counts records that may not be stored.
type lostRecords struct {
	// dropped counts the records that a Close has given up, and failed all other records.
	dropped, failed         int64
	firstDrop, firstFailure error
}

// merge adds the records of a later count.
func (l *lostRecords) merge(later lostRecords) {
	l.dropped += later.dropped
	l.failed += later.failed
	l.firstDrop = cmp.Or(l.firstDrop, later.firstDrop)
	l.firstFailure = cmp.Or(l.firstFailure, later.firstFailure)
}

// closeError returns the error of Producer.Close, or nil if no record is lost.
func (l *lostRecords) closeError() error {
	var errs []error
	if l.failed > 0 {
		const text = "%d of the records without a callback have failed; the first error was: %w"
		errs = append(errs, fmt.Errorf(text, l.failed, l.firstFailure))
	}
	if l.dropped > 0 {
		const text = "%w: %d of the records had no answer yet, and may not be stored; call Flush before Close"
		errs = append(errs, fmt.Errorf(text, ErrClosed, l.dropped))
	}
	return errors.Join(errs...)
}

// shutdownError returns the error of Client.Shutdown, or nil if no record is lost.
func (l *lostRecords) shutdownError() error {
	const text = "%d of the buffered records were dropped or failed, and may not be stored; the first error was: %w"
	switch {
	case l.failed > 0 && l.dropped > 0:
		return fmt.Errorf(text+"; later: %w", l.failed+l.dropped, l.firstFailure, l.firstDrop)
	case l.failed > 0:
		return fmt.Errorf(text, l.failed, l.firstFailure)
	case l.dropped > 0:
		return fmt.Errorf(text, l.dropped, l.firstDrop)
	}
	return nil
}

// unreported holds lost records until a Close or a Shutdown reports them. The zero value is ready.
type unreported struct {
	mu   sync.Mutex
	lost lostRecords
}

// add notes the error of some records.
func (u *unreported) add(records int32, err error) {
	u.mu.Lock()
	defer u.mu.Unlock()
	if errors.Is(err, ErrClosed) {
		u.lost.merge(lostRecords{dropped: int64(records), firstDrop: err})
	} else {
		u.lost.merge(lostRecords{failed: int64(records), firstFailure: err})
	}
}

// take returns all records since the last call. So only one caller reports each record.
func (u *unreported) take() lostRecords {
	u.mu.Lock()
	defer u.mu.Unlock()
	lost := u.lost
	u.lost = lostRecords{}
	return lost
}
