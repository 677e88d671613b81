package kafka

import (
	"context"
	"sync/atomic"
	"time"
)

// A fetch that waits has no goroutine. The reader of its connection begins it, and whoever wakes it goes on with it: often the
// reader of the producer's connection, so that a record reaches its consumer without a change of threads. These two must not
// block, so their work is quick: it takes only what is in memory, and writes only what the socket takes at once. Everything else
// goes to another goroutine.

// quickParts bounds the partitions of a fetch that a producer's goroutine goes on with.
const quickParts = 64

// storePatience is how long a fetch without a wait of its own waits for committed records to reach the store.
const storePatience = 400 * time.Millisecond

// States of a fetch. Whoever takes it out of parked owns it.
const (
	running int32 = iota
	woken         // something has changed since its round began, or it has ended
	parked
)

// waiting is how a fetch waits.
type waiting struct {
	state  atomic.Int32
	ctx    context.Context // ends with its time, or with the connection
	cancel context.CancelFunc
	disarm func() bool // then the end of ctx wakes it no more
}

// begin opens the partitions, and waits for them at most for a time.
func (f *fetching) begin(wait time.Duration) {
	c := f.conn
	c.serving.under.Add(1)
	if wait == 0 && !c.proxying {
		wait = storePatience
	}
	f.ctx, f.cancel = context.WithTimeout(c.ctx, wait)
	first := func(quick bool) {
		f.open()
		f.disarm = context.AfterFunc(f.ctx, func() { f.Wake(false) })
		f.proceed(quick)
	}
	if c.proxying { // it may ask other nodes
		c.aside(f.call, func() { first(false) })
	} else {
		first(true)
	}
}

// Wake goes on with a fetch that waits; see Watcher.
func (f *fetching) Wake(here bool) {
	switch {
	case f.state.Swap(woken) != parked:
	case here && len(f.parts) <= quickParts:
		f.proceed(true)
	default:
		f.moveAside()
	}
}

func (f *fetching) moveAside() { f.conn.aside(f.call, func() { f.proceed(false) }) }

// proceed reads until the fetch is answered or parked.
func (f *fetching) proceed(quick bool) {
	for {
		f.state.Store(running)
		over := f.ctx.Err() != nil
		if !f.round(quick) {
			f.moveAside()
			return
		}
		if f.settled || f.enough() || over || len(f.parts) == 0 {
			f.end(quick)
			return
		}
		if f.state.CompareAndSwap(running, parked) {
			return
		}
	}
}

// enough reports whether the client wants to wait no longer.
func (f *fetching) enough() bool {
	return (f.total >= f.req.MinBytes || f.req.MaxWaitMillis <= 0) && (f.total > 0 || !f.behind)
}

// end answers the fetch.
func (f *fetching) end(quick bool) {
	c := f.conn
	defer c.serving.under.Done()
	if c.ctx.Err() == nil {
		f.fill()
		f.answer = f.resp
	}
	f.close()
	c.answered(f.call)
	if quick {
		c.offer(f.call)
	} else {
		c.writeHere()
	}
	f.disarm()
	f.cancel()
}
