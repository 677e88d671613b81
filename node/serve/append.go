package serve

import (
	"errors"
	"fmt"
	"math"
	"sync/atomic"
	"time"

	"edged/metadata"
	"edged/partition"
	"edged/record"
	"edged/transport/wire"
)

// appending is a request of any protocol to append one batch.
type appending struct {
	topic     string
	id        string // of the topic, empty: any
	partition int32
	acks      int16
	epoch     record.Epoch
	timeoutMs int32 // 0: none
	batch     record.Batch
	mayJoin   func() bool // see partition.ProduceRequest, as alone and given; may be nil
	alone     bool
	given     bool
}

// appended is the result.
type appended struct {
	partition.ProduceResult
	topic *metadata.Topic // nil if there is none
	time  int64           // of the append, NoTimestamp if the records have their own
}

// append appends one batch to a partition. done is called exactly once, from any goroutine.
func (srv *Server) append(req appending, done func(appended)) {
	refuse := func(err error) {
		done(appended{ProduceResult: partition.ProduceResult{BaseOffset: -1, LogStart: -1, Epoch: record.NoEpoch, Err: err}, time: record.NoTimestamp})
	}
	if f := srv.Node.Failure(); f != nil {
		refuse(fmt.Errorf("%w: %v", record.ErrStorage, f))
		return
	}
	at, part, err := srv.locate(req.topic, req.id, req.partition)
	if err != nil {
		refuse(err)
		return
	}
	g := at.Partition.Group
	if part == nil {
		refuse(srv.View.Redirect(&record.NotLeaderError{Leader: record.NoNode, Epoch: record.NoEpoch}, g))
		return
	}
	stamped, err := srv.stamp(at.Topic, req.batch)
	if err == nil {
		err = checkKeys(at.Topic, req.batch)
	}
	if err != nil {
		refuse(err)
		return
	}
	var answered atomic.Bool
	var timeout *time.Timer
	finish := func(r partition.ProduceResult, stamped int64) {
		if answered.CompareAndSwap(false, true) {
			done(appended{ProduceResult: r, topic: at.Topic, time: stamped})
		}
	}
	if req.acks != wire.AcksNone && req.timeoutMs > 0 {
		timeout = time.AfterFunc(time.Duration(req.timeoutMs)*time.Millisecond, func() {
			finish(partition.ProduceResult{BaseOffset: -1, LogStart: -1, Epoch: record.NoEpoch, Err: record.ErrTimeout}, record.NoTimestamp)
		})
	}
	srv.View.Host().Produce(&partition.ProduceRequest{
		Group: g, Batch: req.batch, Acks: partition.Acks(req.acks), Epoch: req.epoch, MayJoin: req.mayJoin, Alone: req.alone, Given: req.given,
		Done: func(r partition.ProduceResult) {
			if timeout != nil {
				timeout.Stop()
			}
			switch {
			case errors.Is(r.Err, record.ErrOutOfOrder), errors.Is(r.Err, record.ErrUnknownProducer):
				// Some producers give up for good after these errors, so only a confirmed leader returns them.
				srv.confirm(part, r.Epoch, func(err error) {
					if err != nil {
						r.Err = err
					}
					r.BaseOffset = -1
					finish(r, record.NoTimestamp)
				})
			case r.Err != nil:
				r.BaseOffset, r.Err = -1, srv.View.Redirect(r.Err, g)
				finish(r, record.NoTimestamp)
			case r.Duplicate && stamped != record.NoTimestamp:
				go func() { finish(r, srv.stampOf(g, r.BaseOffset)) }() // it reads from disk, which the Core must not wait for
			default:
				finish(r, stamped)
			}
		},
	})
}

// stamp applies the timestamp settings of a topic to a verified batch. appendTime is NoTimestamp if the records keep
// their own.
func (srv *Server) stamp(t *metadata.Topic, b record.Batch) (appendTime int64, err error) {
	c := &t.Configs
	now := srv.Wall()
	if c.LogAppendTime {
		b.SetLogAppendTime(now.UnixMilli())
		srv.Clock.Stamped(now)
		return now.UnixMilli(), nil
	}
	if c.TimestampBefore == metadata.NoTimestampLimit && c.TimestampAfter == metadata.NoTimestampLimit || !srv.Clock.Trusted() {
		return record.NoTimestamp, nil // a clock that is not trusted judges no timestamp
	}
	for r, err := range b.Records() {
		if err != nil {
			return record.NoTimestamp, err
		}
		if r.Timestamp == record.NoTimestamp {
			continue
		}
		// A client may send any timestamp. The differences are taken so that they cannot overflow.
		ms := now.UnixMilli()
		if r.Timestamp > ms && r.Timestamp-ms > c.TimestampAfter || r.Timestamp < ms && ms-max(r.Timestamp, 0) > c.TimestampBefore {
			return record.NoTimestamp, fmt.Errorf("a record of %d ms, the clock says %d, topic %q takes %d before and %d after that: %w",
				r.Timestamp, ms, t.Name, c.TimestampBefore, c.TimestampAfter, record.ErrInvalidTimestamp)
		}
	}
	return record.NoTimestamp, nil
}

// stampOf returns the append time of a batch in the log, NoTimestamp if its records have their own.
func (srv *Server) stampOf(g record.GroupID, base record.Offset) int64 {
	out, _, err := srv.Store.ReadFrom(g, base, math.MaxInt64, 1, nil)
	if err != nil || len(out) == 0 {
		return record.NoTimestamp
	}
	b, _, err := record.ParseBatch(out)
	if err != nil || !b.LogAppendTime() {
		return record.NoTimestamp
	}
	return b.MaxTimestamp()
}

// checkKeys refuses records without a key in a compacted topic, which keeps the last record of each key.
func checkKeys(t *metadata.Topic, b record.Batch) error {
	if t.Configs.Cleanup == metadata.CleanupDelete {
		return nil
	}
	i := 0
	for r, err := range b.Records() {
		if err != nil {
			return err
		}
		if i++; r.Key == nil {
			return fmt.Errorf("%w: record %d of the batch has no key, and topic %q is compacted", record.ErrInvalidRequest, i, t.Name)
		}
	}
	return nil
}
