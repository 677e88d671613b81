package client

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
)

// Shutdown lets all open producers send their buffered records until ctx ends, and then closes the client. Meanwhile
// those producers refuse new records with ErrClosed.
//
// The error counts the records, with or without a callback, that failed during the call or were dropped at its end.
// It wraps the error of the first such record, which is ErrClosed for a dropped record. If nothing is buffered, or
// the client is closed already, Shutdown returns nil at once.
func (c *Client) Shutdown(ctx context.Context) error {
	c.losses.begin()
	c.mu.Lock()
	producers := slices.Collect(maps.Keys(c.mu.producers))
	c.mu.Unlock()
	var flushes sync.WaitGroup
	for _, p := range producers {
		p.refuseRecords()
		flushes.Go(func() { _ = p.Flush(ctx) }) // The records that remain are counted when Close drops them.
	}
	flushes.Wait()
	err := c.Close()
	for _, p := range producers {
		p.running.Wait() // Close does not wait for the callers of ForwardInline.
	}
	return errors.Join(err, c.losses.take())
}

// shutdownLosses counts the records that fail once Shutdown has begun. The zero value is ready.
type shutdownLosses struct {
	mu         sync.Mutex
	begun      bool
	records    int64
	firstError error
}

func (l *shutdownLosses) begin() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.begun = true
}

// add notes the error of a batch.
func (l *shutdownLosses) add(records int32, err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if !l.begun {
		return
	}
	if l.records == 0 {
		l.firstError = err
	}
	l.records += int64(records)
}

// take returns the error for all records since the last call, or nil if there are none.
func (l *shutdownLosses) take() error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.records == 0 {
		return nil
	}
	const text = "%d of the buffered records were dropped or failed, and may not be stored; the first error was: %w"
	err := fmt.Errorf(text, l.records, l.firstError)
	l.records = 0
	return err
}
