// Package keys reads a log by key and time, and finds the last value of each key. It reads the batches
// as any consumer does, and looks at the keys in place. The leader may leave out other keys; see package keyindex.
package keys

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"runtime"
	"slices"
	"sync"
	"time"

	"edged/client"
	"edged/node/router/logs"
	"edged/record"
	"edged/transport/mqtt"
	"edged/transport/wire"
)

const (
	// stepBytes is what one step reads, beyond its first batch.
	stepBytes = 256 << 10
	// maxSteps bounds the steps that run at a time, and so their memory and processor time. A step that waits for a
	// leader gives up its turn after turnTimeout.
	maxSteps    = 2
	turnTimeout = time.Second
	// readTimeout bounds one request to a leader.
	readTimeout = 10 * time.Second
	// leastSample is how many records of one step show that a filter matches most keys.
	leastSample = 500
)

// stepBuffers halve the garbage of a walk on the leader's node, whose collection delays writers.
var stepBuffers = sync.Pool{New: func() any { return new([stepBytes]byte) }}

// Walker reads partitions in short steps. It is safe for concurrent use, and has no goroutine.
type Walker struct {
	// OnStep, if set, gets the number of records that each step has covered.
	OnStep func(records int64)

	client *client.Client
	turns  chan struct{}

	mu       sync.Mutex // mu guards timeMaps.
	timeMaps map[timeMapID]*TimeMap
}

// NewWalker returns a Walker that reads through a client.
func NewWalker(c *client.Client) *Walker {
	return &Walker{client: c, turns: make(chan struct{}, maxSteps)}
}

// Query selects records of one partition.
type Query struct {
	Partition record.TopicPartition
	TopicID   string // empty: any topic of that name
	// From and To select the timestamps [From, To), in ms since 1970. 0: no bound.
	From, To int64
	// Match selects keys. It must not keep the key. nil: all records, also those without a key.
	Match func(key []byte) bool
	// Filter, if set, matches at least the keys that Match selects. The leader need not send other keys.
	Filter string
	// Contains, if set, selects the records that have a text in their key or in their value.
	Contains *Text
	// Cut, if above 0, is how many bytes are read of a value that is too large to decompress. Without Cut, the record
	// is skipped.
	Cut int
	// Headers asks for the headers of the records, which costs allocations.
	Headers bool
	// StoredTime leaves the timestamps as they are stored. Otherwise those of a clock that was not set are corrected.
	StoredTime bool
}

// UncertainTimes is what an answer says if IsUncertain is true.
const UncertainTimes = "some records arrived while a node's clock was not set, so their time is uncertain"

// IsUncertain reports whether records with uncertain times may lie between the start that a leader was asked for and
// the time to. If to is 0, the range has no end.
func IsUncertain(start wire.OffsetsResponse, to int64) bool {
	return start.Uncertain && (to == 0 || start.UncertainAfter < to)
}

func (q *Query) selects(r *record.Record) bool {
	// The key comes before the text, so the time of a search says nothing about the values that a user may not read.
	return q.covers(r) && (q.Contains == nil || q.Contains.matchIn(r).end > 0)
}

// covers reports whether the query selects the time and the key of a record.
func (q *Query) covers(r *record.Record) bool {
	inRange := (q.From == 0 || r.Timestamp >= q.From) && (q.To == 0 || r.Timestamp < q.To)
	return inRange && (q.Match == nil || q.Match(r.Key))
}

// Walk is a position in the offsets [Next, End) of a partition. The caller may change both between steps.
type Walk struct {
	Query
	Next, End record.Offset
	// Skipped counts the offsets that could not be decoded, or were too large to decompress.
	Skipped int64
	// OnSkip, if set, is called for each range of them. It must not block.
	OnSkip func(from, next record.Offset, err error)
	// OnDeleted, if set, is called for each range that retention has deleted ahead of the walk.
	OnDeleted func(from, next record.Offset)
	// Epoch is the leader epoch of the record that is being visited.
	Epoch record.Epoch
	// cutBytes is how much Query.Cut has taken off the value of the record that is being visited.
	cutBytes int64
	// Times, if set, learns the times of the batches, and lets the walk pass over those before Query.From. It
	// cannot be combined with Query.Filter.
	Times *TimeMap

	walker  *Walker
	bytes   int64 // read so far
	records int64 // covered so far
	// until, if set, is an offset before End at which the leader may end the next step.
	until record.Offset
	// headers are those of the record that is being visited, unless the record has them decoded.
	headers rawHeaders
}

// Seek returns a walk from the first record at or after q.From to the present end of the partition.
func (w *Walker) Seek(ctx context.Context, q Query) (*Walk, error) {
	ctx, cancel := context.WithTimeout(ctx, readTimeout)
	defer cancel()
	at := int64(wire.AtStart)
	if q.From > 0 {
		at = q.From
	}
	o, err := w.client.Offsets(ctx, q.Partition.Topic, q.Partition.Partition, at)
	if err != nil {
		return nil, err
	}
	return w.Between(q, o.Offset, o.HighWatermark), nil
}

// Between returns a walk over the offsets [from, end). end is at most the high watermark.
func (w *Walker) Between(q Query, from, end record.Offset) *Walk {
	return &Walk{Query: q, Next: from, End: end, walker: w}
}

// Done reports whether the walk has ended.
func (k *Walk) Done() bool { return k.Next >= k.End }

// HasHeader reports whether the record that is being visited has a header. It needs no Query.Headers, and allocates
// nothing.
func (k *Walk) HasHeader(r *record.Record, key string) bool {
	_, found := k.headers.find(key)
	return found || slices.ContainsFunc(r.Headers, func(h record.Header) bool { return h.Key == key })
}

// Header returns the value of a header of the record that is being visited, or nil. It is like HasHeader.
func (k *Walk) Header(r *record.Record, key string) []byte {
	for _, h := range r.Headers {
		if h.Key == key {
			return h.Value
		}
	}
	value, _ := k.headers.find(key)
	return value
}

// IsOld reports whether the record that is being visited was put back or imported. The offset of such a record says
// nothing about its age.
func (k *Walk) IsOld(r *record.Record) bool { return k.HasHeader(r, mqtt.OldHeader) }

// Step reads once, and calls visit for each selected record in the order of the log. visit must not block, and must copy
// what it keeps. If it returns false, the step ends after that record. Step passes over what retention has deleted.
func (k *Walk) Step(ctx context.Context, visit func(*record.Record) bool) error {
	if k.From > 0 && !k.Done() {
		k.Next = min(k.Times.Skip(k.Next, k.From, math.MaxInt64), k.End)
	}
	if k.Done() {
		return nil
	}
	select {
	case k.walker.turns <- struct{}{}:
	case <-ctx.Done():
		return ctx.Err()
	}
	release := sync.OnceFunc(func() { <-k.walker.turns })
	defer Yield()
	defer release()
	defer time.AfterFunc(turnTimeout, release).Stop()

	buf := stepBuffers.Get().(*[stepBytes]byte)
	defer stepBuffers.Put(buf)
	resp, err := k.fetch(ctx, buf[:0])
	if errors.Is(err, record.ErrOffsetOutOfRange) && resp.LogStart > k.Next {
		if k.OnDeleted != nil {
			k.OnDeleted(k.Next, resp.LogStart)
		}
		k.Next = resp.LogStart
		return nil
	} else if err != nil {
		return err
	}
	if len(resp.Batches) == 0 { // the log ends before k.End
		return logs.NotOnDisk(k.Next)
	}
	k.bytes += int64(len(resp.Batches))
	before := k.records
	err = k.response(resp, visit)
	if k.walker.OnStep != nil {
		k.walker.OnStep(k.records - before)
	}
	return err
}

// response visits the records of one fetch. If the leader has left out records, its count replaces that of the walk.
func (k *Walk) response(resp wire.FetchResponse, visit func(*record.Record) bool) error {
	if !resp.Filtered {
		return k.batches(resp.Batches, visit)
	}
	before := k.records
	err := k.batches(resp.Batches, visit)
	sent := k.records - before
	matchesMost := resp.Searched >= leastSample && sent > resp.Searched/2
	if matchesMost && !IsOneKey(k.Filter) {
		k.Filter = "" // The filter saves too little to compare each key twice.
	}
	k.records = before + resp.Searched
	return err
}

// Yield lets writers run between two steps.
func Yield() {
	if runtime.GOMAXPROCS(0) == 1 { // with more cores, Gosched would move the walk to the one that writers use
		runtime.Gosched()
	}
	yieldThread()
}

func (k *Walk) fetch(ctx context.Context, into []byte) (wire.FetchResponse, error) {
	if err := ctx.Err(); err != nil {
		return wire.FetchResponse{}, err
	}
	ctx, cancel := k.walker.client.WithReadTimeout(ctx, readTimeout)
	defer cancel()
	req := logs.Request{
		TopicPartition: k.Partition, TopicID: k.TopicID, Offset: k.Next, MaxBytes: stepBytes, Into: into, Wait: time.Second,
		TrueTime: !k.StoredTime,
	}
	if k.Filter != allTopics && len(k.Filter) <= MaxKeyBytes {
		req.KeyFilter = k.Filter
		req.Until = cmp.Or(k.until, k.End)
	}
	return readFiltered(ctx, logs.Via(k.walker.client), req)
}

// readFiltered is logs.Read for a request that may have a filter. If a leader answers a filter with nothing, a plain
// read gets past that place.
func readFiltered(ctx context.Context, src logs.Source, req logs.Request) (wire.FetchResponse, error) {
	resp, err := logs.Read(ctx, src, req)
	if req.KeyFilter == "" || !logs.IsNotOnDisk(err) {
		return resp, err
	}
	req.KeyFilter = ""
	req.Until = 0
	return logs.Read(ctx, src, req)
}

func (k *Walk) batches(batches []byte, visit func(*record.Record) bool) error {
	r := new(record.Record) // one for all
	for batch, err := range record.SplitBatches(batches) {
		if err == nil {
			err = batch.Verify()
		}
		if err != nil {
			return err
		}
		k.Times.Note(batch, math.MinInt64) // The header does not tell the oldest record.
		if k.Epoch = batch.Epoch(); !batch.IsControl() && !k.batch(batch, r, visit) {
			break
		}
		if k.Next = max(k.Next, min(batch.NextOffset(), k.End)); k.Done() {
			break
		}
	}
	return nil
}

// batch visits the records of a batch, and reports whether the step goes on.
func (k *Walk) batch(b record.Batch, r *record.Record, visit func(*record.Record) bool) bool {
	if b.Codec() == record.None && !b.IsLost() {
		for rest := []byte(b[record.BatchHeaderSize:]); len(rest) > 0; {
			var ok bool
			k.headers, rest, ok = parse(b, rest, r)
			// A record without headers has one byte for their number.
			needsHeaders := len(k.headers) > 1 && k.Contains.searchesHeaders()
			if !ok || needsHeaders || (k.Headers && r.Offset >= k.Next && k.selects(r)) {
				return k.scan(b, r, visit)
			}
			if !k.take(r, visit) {
				return false
			}
		}
		return true
	}
	return k.scan(b, r, visit)
}

// scan is batch for any batch, from k.Next on. It is slower.
func (k *Walk) scan(b record.Batch, r *record.Record, visit func(*record.Record) bool) bool {
	k.headers = nil
	defer func() { k.cutBytes = 0 }()
	for s, err := range b.Scan(record.ScanOptions{From: k.Next, MaxRecord: max(maxUnpacked, len(b)), Cut: k.Cut}) {
		*r, k.cutBytes = s.Record, s.CutBytes
		mayHideText := s.CutBytes > 0 && k.covers(r) && !k.selects(r)
		switch {
		case err != nil:
			k.skip(max(k.Next, b.BaseOffset()), min(b.NextOffset(), k.End), err)
			return true
		case (s.Omitted || mayHideText) && s.Offset < k.End:
			k.skip(s.Offset, s.Offset+1, fmt.Errorf("%w: the record unpacks to %d bytes, and a search unpacks at most %d; "+
				"read it by its offset", record.ErrLimit, s.Size+s.CutBytes, maxUnpacked))
		case !k.take(r, visit):
			return false
		}
	}
	return true
}

func (k *Walk) skip(from, next record.Offset, err error) {
	if from >= next {
		return
	}
	k.Next, k.Skipped = next, k.Skipped+int64(next-from)
	if k.OnSkip != nil {
		k.OnSkip(from, next, fmt.Errorf("offsets %d to %d of %v are skipped: %w", from, next-1, k.Partition, err))
	}
}

// take moves the walk past a record, and reports whether the step goes on.
func (k *Walk) take(r *record.Record, visit func(*record.Record) bool) bool {
	if r.Offset < k.Next {
		return true
	}
	if r.Offset >= k.End {
		k.Next = k.End
		return false
	}
	k.Next = r.Offset + 1
	k.records++
	return !k.selects(r) || visit(r)
}
