package mqtt

import (
	"context"
	"errors"
	"slices"
	"time"

	"edged/internal/logs"
	"edged/record"
)

const (
	// searchBytes is how much of the log is read at a time.
	searchBytes = 256 << 10
	// A message is written soon after its position was stored, or never. So the search for it ends early when it has read
	// both searchLimit bytes and the records of searchPeriod.
	searchLimit  = 16 << 20
	searchPeriod = 10 * appendTimeout
)

// searchGrace is how long a search goes on after its connection has ended. The client's last messages wait behind it,
// and so does its next connection.
const searchGrace = 500 * time.Millisecond

// search carries out effects.search.
func (c *conn) search(q *search) {
	ctx, cancel := context.WithTimeout(c.srv.ctx, appendTimeout)
	defer cancel()
	defer context.AfterFunc(c.ctx, func() { time.AfterFunc(searchGrace, cancel) })()
	err := c.srv.search(ctx, q)
	c.lock()
	defer c.unlock()
	c.s.onSearched(q, err)
}

func (q *search) foundFirst() (found bool) {
	if len(q.wanted) > 0 {
		_, found = q.found[q.wanted[0]]
	}
	return found
}

// search reads the log until it has found the first of the wanted batches, or the log ends. The others were written after
// the first or not at all.
func (s *Server) search(ctx context.Context, q *search) error {
	q.found = map[int64]record.Offset{}
	for read, first, last := 0, int64(0), int64(0); ; {
		resp, err := logs.Read(ctx, s.log, logs.Request{
			TopicPartition: q.TopicPartition, TopicID: q.TopicID, Offset: q.Offset, MaxBytes: searchBytes, Uncommitted: true,
		})
		outside := errors.Is(err, record.ErrOffsetOutOfRange)
		switch {
		case outside && q.Offset < resp.LogStart:
			q.Offset = resp.LogStart
			continue
		case logs.IsNotOnDisk(err) && ctx.Err() == nil:
			continue
		case outside, logs.IsGone(err):
			return nil
		case err != nil:
			return err
		}
		for batch, err := range record.SplitBatches(resp.Batches) {
			if err != nil {
				return err
			}
			if slices.Contains(q.wanted, batch.ProducerID()) || q.ticket.packetID(batch.ProducerID()) != 0 {
				q.found[batch.ProducerID()] = batch.BaseOffset()
			}
			if q.Offset, last = batch.NextOffset(), batch.MaxTimestamp(); read == 0 {
				first = last
			}
			read += len(batch)
		}
		if q.foundFirst() || q.Offset >= resp.HighWatermark {
			return nil
		}
		if read >= searchLimit && last-first >= searchPeriod.Milliseconds() {
			q.Offset, q.skipped = resp.HighWatermark, true
			return nil
		}
	}
}
