package client

import (
	"fmt"
	"slices"

	"edged/record"
)

// errOutdated is the result of a batch that must not be sent any more; see Forward.Outdated.
var errOutdated = &record.Error{Code: record.ErrNotReady.Code, Retriable: true,
	Message: "the batch has waited so long that newer records may have overtaken it; send it again"}

// isOutdated reports whether a batch, or a part of a merged batch, must not be sent any more.
func (b *batch) isOutdated() bool {
	if b.parts != nil {
		return slices.ContainsFunc(b.parts, (*batch).isOutdated)
	}
	f := b.forward
	if !b.outdated && f != nil && f.Outdated != nil && f.Batch.ProducerID() == noProducer {
		b.outdated = f.Outdated()
	}
	return b.outdated
}

// dropOutdated fails all outdated batches at once, so that they cost one new identity together. The other parts of a
// merged batch stay, unless the batch may be stored already. No send may be pending.
func (w *window) dropOutdated() {
	var rest []*batch
	for _, b := range w.batches {
		switch {
		case b.acked || !b.isOutdated():
			rest = append(rest, b)
		case b.maybeAppended():
			w.finish(b, fmt.Errorf("%w: %w", record.ErrInterrupted, errOutdated))
		case b.parts == nil || b.reported:
			w.finish(b, errOutdated)
		default:
			rest = append(rest, mergeAgain(w.withoutOutdated(b.parts))...)
		}
	}
	w.batches = rest
}

// withoutOutdated fails the outdated parts of a merged batch, and returns the other parts.
func (w *window) withoutOutdated(parts []*batch) (kept []*batch) {
	for _, part := range parts {
		if part.isOutdated() {
			w.finish(part, errOutdated)
		} else {
			kept = append(kept, part)
		}
	}
	return kept
}
