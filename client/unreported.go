package client

import (
	"errors"
	"fmt"
	"sync"
)

// unreported counts the failed records that have no callback to tell. The zero value is ready.
type unreported struct {
	mu sync.Mutex
	// dropped counts the records that a Close has given up, and failed all other records.
	dropped, failed int64
	firstFailure    error
}

// add notes the error of one record.
func (u *unreported) add(err error) {
	u.mu.Lock()
	defer u.mu.Unlock()
	if errors.Is(err, ErrClosed) {
		u.dropped++
		return
	}
	if u.failed == 0 {
		u.firstFailure = err
	}
	u.failed++
}

// take returns the error for all records since the last call, or nil if there are none.
func (u *unreported) take() error {
	u.mu.Lock()
	defer u.mu.Unlock()
	var errs []error
	if u.failed > 0 {
		const text = "%d of the records without a callback have failed; the first error was: %w"
		errs = append(errs, fmt.Errorf(text, u.failed, u.firstFailure))
	}
	if u.dropped > 0 {
		const text = "%w: %d of the records had no answer yet, and may not be stored; call Flush before Close"
		errs = append(errs, fmt.Errorf(text, ErrClosed, u.dropped))
	}
	u.dropped = 0
	u.failed = 0
	return errors.Join(errs...)
}
