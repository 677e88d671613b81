package client

import "context"

// This file decides which goroutine runs a sender's loop. That goroutine is its driver.
//
// A sender has at most one driver, and has one whenever it holds a batch. Each driver counts in Producer.running.

// ForwardInline is Forward for a caller that waits for the result anyway. If no goroutine is sending to the partition,
// the caller's goroutine does so until the batch is done or ctx ends, which saves a hand-off in each direction.
// Otherwise ForwardInline returns at once. In both cases f.Done gets the result, also after ctx has ended.
func (p *Producer) ForwardInline(ctx context.Context, f Forward) {
	driving, stop := context.WithCancel(p.ctx)
	defer stop()
	defer context.AfterFunc(ctx, stop)()
	done := f.Done
	f.Done = func(r Forwarded) {
		done(r)
		stop()
	}
	s := p.forward(f, false)
	if s == nil {
		return
	}
	if s.drive(driving) || s.release() {
		p.running.Done()
	} else if !p.c.goFunc(s.run) {
		s.close() // the client is closed
		p.running.Done()
	}
}

// claimLocked makes the caller the driver, unless there is one. The producer's lock is held, and it is not closed.
func (s *sender) claimLocked() bool {
	if s.driven {
		return false
	}
	s.driven = true
	s.p.running.Add(1)
	return true
}

// startLocked starts a goroutine as the driver, unless there is one. It reports false if the client is closed.
func (s *sender) startLocked() bool {
	if s.claimLocked() && !s.p.c.goFunc(s.run) {
		s.driven = false
		s.p.running.Done()
	}
	return s.driven
}

// run drives the sender until it is released or the producer closes.
func (s *sender) run() {
	defer s.p.running.Done()
	if !s.drive(s.p.ctx) {
		s.close()
	}
}

// release frees the driver of an idle sender that is not resident, and reports whether it did. The driver must not touch
// the sender after that.
//
// It also retires an idle sender that is foreign or whose topic is gone. Otherwise there would be one for every producer and
// partition that ever had a record.
func (s *sender) release() bool {
	retires := func() bool { return s.window.foreign || s.orphaned.Load() }
	stays := s.resident.Load() && !retires()
	if stays || len(s.window.batches) > 0 || len(s.window.done) > 0 {
		return false
	}
	s.p.mu.Lock()
	defer s.p.mu.Unlock()
	s.mu.Lock()
	defer s.mu.Unlock()
	switch {
	case len(s.mu.queue) > 0 || s.mu.open != nil || len(s.mu.events) > 0:
		return false
	case retires():
		s.mu.retired = true
		delete(s.p.mu.senders, s.key)
	case s.resident.Load():
		return false
	}
	s.driven = false
	return true
}
