package client

import (
	"context"
	"errors"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
)

// Shutdown lets all open producers send their buffered records until ctx ends, and then closes the client. Meanwhile
// those producers refuse new records with ErrClosed.
//
// The error counts the records, with or without a callback, that failed during the call or were dropped at its end.
// It also counts the records without a callback that were lost earlier, unless Producer.Close has reported them. No
// later Shutdown or Producer.Close reports a record again. The error wraps the error of a failed record, and ErrClosed
// if records were dropped. If nothing is buffered, or the client is closed already, Shutdown returns at once.
func (c *Client) Shutdown(ctx context.Context) error {
	c.losses.begin()
	var flushes sync.WaitGroup
	for _, p := range c.openProducers() {
		p.refuseRecords()
		flushes.Go(func() { _ = p.Flush(ctx) }) // The records that remain are counted when Close drops them.
	}
	flushes.Wait()
	err := c.Close()

	var lost lostRecords
	for _, p := range c.openProducers() { // A producer may have been made during the flushes.
		p.running.Wait() // Close does not wait for the callers of ForwardInline.
		lost.merge(p.unreported.take())
	}
	lost.merge(c.losses.take())
	return errors.Join(err, lost.shutdownError())
}

// openProducers returns the producers whose Close has not been called.
func (c *Client) openProducers() []*Producer {
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.Collect(maps.Keys(c.mu.producers))
}

// shutdownLosses counts the records with a callback that fail once Shutdown has begun. Their producer counts the
// records without a callback, so no record is in both counts. The zero value is ready.
type shutdownLosses struct {
	unreported
	hasBegun atomic.Bool
}

func (l *shutdownLosses) begin() { l.hasBegun.Store(true) }

// addIfBegun notes the error of some records, if Shutdown has begun.
func (l *shutdownLosses) addIfBegun(records int32, err error) {
	if l.hasBegun.Load() {
		l.add(records, err)
	}
}
