package upstream

import (
	"context"
	"errors"
	"fmt"
	"time"

	"edged/record"
)

const (
	// The size of a batch, in bytes before compression, starts at initialBatchBytes and adapts to the link.
	initialBatchBytes = 16 << 10
	maxBatchBytes     = 1 << 20
	// A send faster than fastSend doubles the batch size, and one slower than slowSend halves it.
	fastSend, slowSend = time.Second, 5 * time.Second
	// produceTimeout bounds one send. It doubles with each of worker.failedSends, because the link may have become slow.
	produceTimeout, maxProduceTimeout = 15 * time.Second, 8 * time.Minute
	// dedupWindow is how long we rely on the receiver to remember a producer's sequence. Kafka's default is a day.
	dedupWindow = time.Hour
)

// sendNext packs the next batch, saves a checkpoint that names it as in flight, and sends it.
func (w *worker) sendNext(ctx context.Context, remote remoteTopic) error {
	pos := w.pos
	if to := remote.partition(w.tp.Partition); pos.Producer == record.NoProducerID || pos.retired || pos.Partition != to {
		var err error
		if pos, err = w.dir.newProducer(ctx, remote, pos); err != nil {
			return err
		}
	}
	p, err := w.pack(ctx, pos, -1)
	if err != nil {
		return err
	}
	if len(p.gaps) > 0 {
		return w.skipGap(ctx, pos, p.gaps[0])
	}
	if p.stored != nil && pos.Lost > 0 { // a stored batch goes unchanged, so the record that names skipped offsets goes alone
		return w.sendMissing(ctx, remote, pos)
	}
	pos.To, pos.Count = p.next, p.count()
	switch {
	case pos.To == pos.from:
		return errors.New("there is nothing to read yet")
	case pos.Count == 0: // only transaction markers, which are not forwarded
		pos.from = pos.To
		w.pos = pos
		return nil
	}
	if err := w.saveCheckpoint(ctx, w.startBackfill(pos, p.end)); err != nil {
		return err
	}
	w.dedupFrom = time.Now()
	return w.send(ctx, remote, p)
}

// resend settles a batch that is in flight from an earlier step or worker. Within dedupWindow it sends the batch again
// and the receiver drops a duplicate. After that time, or after a load, it searches the receiver's log first.
func (w *worker) resend(ctx context.Context, remote remoteTopic) error {
	if time.Since(w.dedupFrom) > dedupWindow {
		asked := time.Now()
		if found, err := w.findInFlight(ctx, remote); found || err != nil {
			return err
		}
		w.dedupFrom = asked
	}
	p, err := w.pack(ctx, w.pos, w.pos.To)
	if err != nil {
		return err
	}
	switch n := p.count(); {
	case n == 0: // compaction, damage or a power cut has removed all its records
		w.pos = w.pos.acked(-1).withoutProducer()
		w.reportGaps(p.gaps...)
		return nil
	case n > w.pos.Count:
		return fmt.Errorf("%s has %d records from %d to %d, and %d were sent: %w",
			w.tp, n, w.pos.from, w.pos.To, w.pos.Count, record.ErrCorrupt)
	case n < w.pos.Count: // the next sequence depends on which copy arrives, so change the producer afterwards
		w.pos.retired = true
	}
	return w.send(ctx, remote, p)
}

// findInFlight searches the receiver's log for the batch in flight, and advances w.pos if it is there. If the log
// cannot be searched, it counts the records as unsure and reports them as not found.
func (w *worker) findInFlight(ctx context.Context, remote remoteTopic) (found bool, err error) {
	offset, err := w.dir.findBatch(ctx, remote, w.pos)
	if errors.Is(err, errCannotSearch) {
		w.f.unsure.Add(int64(w.pos.Count))
		w.f.cfg.Tell(fmt.Sprintf(w.dir.messages().unsure, w.pos.Count, w.tp, w.pos.from, w.target.Topic), false)
		return false, nil
	}
	if offset >= 0 {
		w.pos = w.pos.acked(offset)
	}
	return offset >= 0, err
}

// send sends the batch in flight. The receiver's answer decides what follows:
//
//   - An acknowledgement advances w.pos and adapts the batch size.
//   - An unknown producer: w.pos advances if an earlier attempt has arrived. Otherwise the next step packs a new batch
//     for a new producer.
//   - Too large: handleTooLarge splits the batch, skips it, or leaves it in flight and returns a refusal.
//   - An invalid stored batch is withdrawn, and the next step re-encodes its records.
//   - After any other error the batch stays in flight.
func (w *worker) send(ctx context.Context, remote remoteTopic, p draft) error {
	pos := w.pos
	began := time.Now()
	batch := p.build()
	offset, err := w.produce(ctx, remote, batch)
	if errors.Is(err, errTooLarge) && pos.Count == 1 {
		if small := p.shrink(batch); len(small) < len(batch) {
			batch = small
			offset, err = w.produce(ctx, remote, batch)
		}
	}
	took := time.Since(began)
	switch {
	case err == nil:
		w.pos, w.failedSends = pos.acked(offset), 0
		w.f.records.Add(int64(p.count()))
		w.reportGaps(p.gaps...)
	case errors.Is(err, errUnknownProducer):
		// This attempt was refused, but an earlier one may have arrived.
		if found, err := w.findInFlight(ctx, remote); found || err != nil {
			return err
		}
		w.pos = pos.withoutProducer()
		return nil
	case errors.Is(err, errTooLarge):
		return w.handleTooLarge(ctx, remote, p, len(batch))
	case p.stored != nil && errors.As(err, new(invalidError)):
		w.pos, w.repackTo = pos.withdrawn(), pos.To
		return nil
	default:
		w.failedSends++
		return err
	}
	if took < fastSend {
		w.batchSize = min(max(w.batchSize, p.Len())*2, w.batchLimit)
	} else if took > slowSend {
		w.batchSize = max(w.batchSize/2, min(initialBatchBytes, w.batchLimit))
	}
	return nil
}

// produce sends one encoding of the batch in flight, with the producer id and sequence of w.pos. It returns the offset
// at the receiver, or -1 for a duplicate whose offset is unknown.
func (w *worker) produce(ctx context.Context, remote remoteTopic, batch record.Batch) (int64, error) {
	pos := w.pos
	batch.SetProducer(pos.Producer, pos.Epoch, pos.Sequence)
	if takes := w.f.link.limiter.takes(len(batch)); takes > 2*slowSend && !w.target.Down && !w.warnedSlow {
		w.warnedSlow = true
		w.f.cfg.Tell(fmt.Sprintf("a batch of %s has %d bytes and takes %v at the upstream-rate; "+
			"the records behind such a batch wait for it",
			w.tp, len(batch), takes.Round(time.Second)), true)
	}
	return w.dir.produce(ctx, remote, pos.Partition, batch, min(produceTimeout<<min(w.failedSends, 10), maxProduceTimeout))
}

// handleTooLarge handles a batch that the receiver has refused for its size. Several records are split into smaller
// batches. A single record or stored batch stays in flight and stalls the partition if a higher max.message.bytes
// would admit it, and is skipped otherwise.
func (w *worker) handleTooLarge(ctx context.Context, remote remoteTopic, p draft, size int) error {
	pos, receiver := w.pos, remote.topic
	if w.target.Down {
		receiver = w.tp.Topic
	}
	switch {
	case p.stored == nil && pos.ownRecords() > 1:
		w.batchLimit = max(p.Len()/2, 1)
		w.batchSize, w.pos = w.batchLimit, pos.withdrawn()
		return nil
	case pos.Lost > 0: // the batch may fit without the record that names skipped offsets
		return w.sendMissing(ctx, remote, pos.withdrawn())
	case size <= kafkaMaxMessage, p.large && !w.target.Down && size <= record.MaxBatchBytes:
		what := "record"
		if pos.Count > 1 {
			what = "batch"
		}
		return &refusal{fmt.Sprintf("the %s at offset %d of %s is larger than topic %s takes; "+
			"raise its max.message.bytes to %d or more", what, pos.from, w.tp, receiver, size)}
	case p.resend: // a fresh pack may choose the stored batch, which can be smaller
		w.pos = pos.withdrawn()
		return nil
	}
	why := fmt.Sprintf("are larger than topic %s takes (%d bytes when compressed)", receiver, size)
	return w.skipGap(ctx, pos, offsetGap{pos.from, pos.To, why})
}
