package web

import (
	"context"
	"encoding/json"
	"maps"
	"math"
	"net/http"
	"slices"
	"strconv"
	"time"

	"edged/internal/access/permit"
	"edged/internal/history/keys"
	"edged/record"
	"edged/rights"
)

const (
	defaultPoints = 300
	// seriesParts is the number of parts in which a series is read, the newest first.
	seriesParts = 8
	// seriesInterval is the time between two lines of a series.
	seriesInterval = 300 * time.Millisecond
)

// seriesRequest is a request for the chart of one key.
type seriesRequest struct {
	*exchange
	topic, key string
	buckets    *buckets
	held       int64     // memory of the buckets, as the lease knows it
	skipped    int64     // records that cannot be read
	sentAt     time.Time // of the last line; zero before the first
}

// series answers GET /topics/T/series with lines of JSON, while it reads the log.
func (s *Server) series(w http.ResponseWriter, r *http.Request) {
	lookup, cancel := context.WithTimeout(r.Context(), clusterTimeout)
	defer cancel()
	t, err := s.cfg.Cluster.Admin().Topic(lookup, r.PathValue("topic"))
	if err != nil {
		s.fail(w, r.PathValue("topic"), err)
		return
	}
	q := &query{Values: r.URL.Query()}
	sr := &seriesRequest{topic: r.PathValue("topic"), key: q.key(), buckets: q.buckets(q.window(w))}
	if sr.key == "" {
		q.invalid("key", "needed: the key whose values are drawn")
	}
	if q.err != nil {
		refuse(w, http.StatusBadRequest, "%v", q.err)
		return
	}
	if s.cfg.Flush != nil {
		s.cfg.Flush(lookup, sr.topic)
	}
	sr.exchange = s.newExchange(w, r, rights.Read, s.answers)
	defer sr.memory.release()
	_ = sr.control.SetReadDeadline(time.Time{}) // the request is read; the answer may take longer
	sr.throttle(0)
	err = sr.run(r.Context(), t.ID, len(t.Partitions))
	sr.limited(err)
	sr.writeWithin(responseTimeout)
	switch {
	case err == nil:
		sr.send(true)
	case sr.sentAt.IsZero():
		s.fail(w, sr.topic, err)
	default:
		sr.printf("{\"error\":%s}\n", marshal(err.Error()))
	}
	sr.throttle(sr.sent(nil))
}

// buckets returns the empty buckets of a series. Without from, it covers one day.
func (q *query) buckets(w window) *buckets {
	points, err := defaultPoints, error(nil)
	if text := q.Get("points"); text != "" {
		if points, err = strconv.Atoi(text); err != nil || points < 1 {
			q.invalid("points", "a number above 0")
			return nil
		}
	}
	if w.to == 0 {
		w.to = time.Now().UnixMilli() + 1
	}
	if w.from == 0 {
		w.from = w.to - (24 * time.Hour).Milliseconds()
	}
	if w.from = max(w.from, 0); w.from >= w.to {
		q.invalid("from", "a time before to, which is now if not set")
		return nil
	}
	return newBuckets(w.from, w.to, min(points, maxPoints))
}

// run reads the log into the buckets. Each part ends at the offset where the newer one began, so a record counts once,
// whatever its clock said.
func (sr *seriesRequest) run(ctx context.Context, topicID string, partitions int) error {
	b := sr.buckets
	ends := slices.Repeat([]record.Offset{math.MaxInt64}, partitions)
	for part := int64(seriesParts - 1); part >= 0; part-- {
		for p := range ends {
			if err := sr.authorize(); err != nil {
				return err
			}
			k, err := sr.s.walker.Seek(ctx, keys.Query{
				Partition: record.TopicPartition{Topic: sr.topic, Partition: int32(p)}, TopicID: topicID,
				From: b.from + (b.to-b.from)/seriesParts*part, To: b.to, Match: keys.Exactly(sr.key),
			})
			if err != nil {
				return err
			}
			k.From, k.End = b.from, min(k.End, ends[p])
			ends[p] = min(k.Next, k.End)
			if err := sr.walk(ctx, k); err != nil {
				return err
			}
		}
	}
	return nil
}

// authorize is repeated during the answer, because the rules may change.
func (sr *seriesRequest) authorize() error {
	if sr.s.ctx.Err() != nil {
		return record.ErrShuttingDown
	}
	if err := sr.s.onTopic(sr.r, rights.Read, sr.topic); err != nil {
		return err
	}
	return permit.Key(sr.s.cfg.Desk, sr.who, rights.Read, sr.topic, []byte(sr.key))
}

func (sr *seriesRequest) walk(ctx context.Context, k *keys.Walk) error {
	for !k.Done() && sr.err == nil {
		err := k.Step(ctx, func(r *record.Record) bool {
			sr.buckets.add(r.Timestamp, r.Value)
			return true
		})
		if err == nil {
			err = sr.reserve(ctx)
		}
		if err == nil && time.Since(sr.sentAt) >= seriesInterval {
			if err = sr.authorize(); err == nil {
				sr.send(false)
			}
		}
		if err != nil {
			return err
		}
	}
	sr.skipped += k.Skipped
	return sr.err
}

// reserve counts the buckets of new fields against the client's share of the memory.
func (sr *seriesRequest) reserve(ctx context.Context) error {
	more := sr.buckets.size() - sr.held
	if more == 0 {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, clusterTimeout)
	defer cancel()
	sr.held += more
	return sr.memory.grow(ctx, more)
}

// send writes a line with the buckets that have changed. An error is in sr.err.
func (sr *seriesRequest) send(done bool) {
	if sr.sentAt.IsZero() {
		h := sr.Header()
		h.Set("Content-Type", "application/x-ndjson")
		h.Set("X-Content-Type-Options", "nosniff")
		h.Set("Cache-Control", "no-store")
		h.Set("X-Accel-Buffering", "no")
	}
	b, comma := sr.buckets, ""
	sr.writeWithin(responseTimeout)
	sr.printf(`{"from":%d,"to":%d,"step_ms":%d,"done":%t,"truncated":%t,"skipped":%d,"fields":{`,
		b.from, b.to, b.step, done, b.truncated, sr.skipped)
	for _, name := range slices.Sorted(maps.Keys(b.fields)) {
		if points := b.takeChanged(name); points != nil {
			sr.writeWithin(responseTimeout)
			sr.printf("%s%s:%s", comma, marshal(name), marshal(points))
			comma = ","
		}
	}
	sr.printf("}}\n")
	sr.flush()
	sr.sentAt = time.Now()
}

func marshal[T string | [][5]float64](v T) []byte {
	text, _ := json.Marshal(v) // strings and finite numbers never fail
	return text
}
