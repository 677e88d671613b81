package client

import (
	"context"
	"errors"
	"slices"
	"time"

	"edged/record"
)

// This file keeps the clients of a shared queue from harming each other; see Forward.Shared. They have no idempotence,
// so each batch that fails with an unknown outcome may be stored twice. Hence these rules:
//
//   - The time in a queue that moves does not count: each stored batch starts the timeouts of the others afresh.
//   - A batch whose time has ended in a queue that stands is not sent.
//   - The timeout of a batch does not interrupt the batches behind it.
//   - A batch that the topic refuses fails alone.

const (
	// leastTurn is the time for an answer that a batch gets after it has waited in a queue that stands.
	leastTurn = 2 * time.Second
	// waryFor is how long after a refusal the local node checks each batch first. A refusal by the leader empties the
	// window, so a client that keeps sending bad batches would slow all others.
	waryFor = time.Minute
)

// pace is what a sender knows of the leader's last answers.
type pace struct {
	// storedAt is when the last batch was acknowledged, and took is how long that answer has taken.
	storedAt time.Time
	took     time.Duration
	// admittedAt is when the last shared batch entered the window.
	admittedAt time.Time
	// refusedAt is when a batch was last refused for its content.
	refusedAt time.Time
}

func (b *batch) isShared() bool {
	return b.forward != nil && b.forward.Shared && b.forward.Batch.ProducerID() == noProducer
}

// extendTo moves the deadline to a later time, and never to an earlier time.
func (b *batch) extendTo(deadline time.Time) {
	if deadline.After(b.deadline) {
		b.deadline = deadline
	}
}

// isAboutContent reports whether a leader has refused a batch for its size or for one of its records.
func isAboutContent(err error) bool {
	causes := []error{record.ErrTooLarge, record.ErrInvalidRequest, record.ErrInvalidTimestamp, record.ErrCorrupt}
	return slices.ContainsFunc(causes, func(cause error) bool { return errors.Is(err, cause) })
}

// notePace learns from the result of a send.
func (s *sender) notePace(ev event) {
	if ev.err == nil {
		s.pace.storedAt = time.Now()
		s.pace.took = ev.took
	} else if isAboutContent(ev.err) {
		s.pace.refusedAt = time.Now()
	}
	if ev.batch.parts != nil && errors.Is(ev.err, record.ErrTooLarge) { // The topic's limit has been lowered.
		ctx, cancel := context.WithTimeout(s.ctx, s.p.c.attemptTimeout())
		defer cancel()
		_, _ = s.p.c.fetchTopic(ctx, s.tp.Topic, "") // After an error, the next refusal asks again.
	}
}

// obstacle returns why a batch whose turn has come is not sent, or nil.
func (s *sender) obstacle(b *batch) error {
	node := s.p.c.cfg.Local
	switch {
	case b.isWithdrawn():
		return record.ErrShuttingDown
	case b.isOutdated():
		return errOutdated
	case !b.isShared():
		return nil
	case !time.Now().Before(b.deadline):
		return overdue(false, s.lastError())
	case node == nil || node.Check == nil || time.Since(s.pace.refusedAt) > waryFor:
		return nil
	}
	err := node.Check(s.tp.Topic, b.forward.Batch)
	if err != nil {
		s.pace.refusedAt = time.Now()
	}
	return err
}

// keepForOthers reports the timeout of each shared batch whose sequence a later batch still needs, and keeps that batch
// in the window. Giving it up would end the identity, and so leave the outcome of the later batch unknown.
func (w *window) keepForOthers(now time.Time, last error) {
	neededUntil := now
	for _, b := range slices.Backward(w.batches) {
		switch {
		case !b.isShared() || !b.maybeAppended():
		case b.deadline.After(neededUntil):
			neededUntil = b.deadline
		case !b.deadline.After(now) && neededUntil.After(now) && b.until().Err() == nil:
			w.report(b, overdue(true, last))
			b.deadline = neededUntil
		}
	}
}
