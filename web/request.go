package web

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"time"

	"edged/record"
	"edged/rights"
	"edged/transport/wire"
)

const (
	// defaultCount and maxCount are the records of one answer.
	defaultCount = 100
	maxCount     = 10_000
	// maxWait bounds in time how long a request may wait for records.
	maxWait = 5 * time.Minute
)

// readRequest is a request for records, with its cursor.
type readRequest struct {
	*exchange
	topic      string
	partitions []int32 // those that are read
	at         cursor
	count      int
	wait       time.Duration
	group      string
	authorize  func() error
}

// newReadRequest parses a request and finds its start. The error of an invalid parameter goes to q.err.
func (x *exchange) newReadRequest(ctx context.Context, q *query, stream bool) (*readRequest, error) {
	s, r := x.s, x.r
	rd := &readRequest{exchange: x, topic: r.PathValue("topic"), count: defaultCount, group: q.Get("group")}
	rd.authorize = s.readAuthorizer(r, rd.topic, rd.group)
	if err := rd.authorize(); err != nil {
		return nil, err
	}
	t, err := s.cfg.Cluster.Admin().Topic(ctx, rd.topic)
	if err != nil {
		return nil, err
	}
	if c := q.Get("count"); c != "" {
		if rd.count, err = strconv.Atoi(c); err != nil || rd.count < 1 || rd.count > maxCount {
			q.invalid("count", fmt.Sprintf("1 to %d", maxCount))
		}
	}
	if wait := q.Get("wait"); wait != "" {
		if seconds, e := strconv.Atoi(wait); e == nil {
			rd.wait = time.Duration(seconds) * time.Second
		} else if rd.wait, err = time.ParseDuration(wait); err != nil {
			q.invalid("wait", "a time such as 30s")
		}
		if rd.wait < 0 || rd.wait > maxWait {
			q.invalid("wait", fmt.Sprintf("0 to %v", maxWait))
		}
	}
	for p := range t.Partitions {
		rd.partitions = append(rd.partitions, int32(p))
	}
	if p := q.Get("partition"); p != "" {
		n, err := strconv.Atoi(p)
		if err != nil || n < 0 || n >= len(t.Partitions) {
			q.invalid("partition", fmt.Sprintf("0 to %d", len(t.Partitions)-1))
		}
		rd.partitions = []int32{int32(n)}
	}
	if len(rd.partitions) > maxCursorPartitions {
		q.invalid("partition", fmt.Sprintf("needed for a topic of more than %d partitions", maxCursorPartitions))
	}
	if q.err != nil {
		return rd, nil
	}
	follows := stream || rd.wait > 0 && (q.Has("from") || rd.group != "")
	if s.cfg.Flush != nil && !follows {
		s.cfg.Flush(ctx, rd.topic)
	}
	rd.at = cursor{topic: t.ID, next: make([]record.Offset, len(t.Partitions))}
	return rd, rd.begin(ctx, r, q)
}

// begin commits the ack parameter, if there is one, and sets the cursor at which the request starts.
func (rd *readRequest) begin(ctx context.Context, r *http.Request, q *query) (err error) {
	if ack := q.Get("ack"); ack != "" {
		if rd.group != "" {
			describe := rd.s.cfg.Cluster.Admin().Group
			if err := wire.CheckGroupTopics(ctx, rd.s.cfg.Desk, callerOf(r), rights.Read, rd.group, []string{rd.topic}, describe); err != nil {
				return err
			}
		}
		if err := rd.acknowledge(ctx, ack, q); err != nil || q.err != nil {
			return err
		}
	}
	if id := r.Header.Get("Last-Event-ID"); id != "" { // a browser sends it to the address that it began with
		rd.at, err = parseCursor(id, rd.at.topic, len(rd.at.next))
		q.err = err
		return nil
	}
	if l := q.Get("last"); l != "" {
		most := maxCount / len(rd.partitions)
		last, err := strconv.Atoi(l)
		if err != nil || last < 1 || last > most {
			q.invalid("last", fmt.Sprintf("1 to %d for %d partitions", most, len(rd.partitions)))
			return nil
		}
		rd.count = last
		return rd.fromNewest(ctx, last)
	}
	from := q.Get("from")
	if rd.group != "" && from == "" {
		return rd.fromGroup(ctx)
	}
	c, at, err := parseFrom(from, rd.at.topic, len(rd.at.next))
	if err != nil {
		q.err = err
		return nil
	}
	if c != nil {
		rd.at = *c
		return nil
	}
	for _, p := range rd.partitions {
		o, err := rd.s.cfg.Cluster.Offsets(ctx, rd.topic, p, at)
		if err != nil {
			return err
		}
		rd.at.next[p] = max(o.Offset, o.LogStart)
	}
	return nil
}

// fromNewest sets the cursor before the newest records of all partitions together.
func (rd *readRequest) fromNewest(ctx context.Context, last int) error {
	type candidate struct {
		time      int64
		partition int32
		offset    record.Offset
	}
	var newest []candidate
	for _, p := range rd.partitions {
		o, err := rd.s.cfg.Cluster.Offsets(ctx, rd.topic, p, wire.AtEnd)
		if err != nil {
			return err
		}
		from, err := rd.beforeNewest(ctx, p, o, last)
		if err != nil {
			return err
		}
		if rd.at.next[p] = from; len(rd.partitions) == 1 && o.Offset-from <= record.Offset(last) {
			return nil
		}
		var own []candidate
		for from < o.Offset {
			got, err := rd.piece(ctx, p, from, streamBytes, last)
			if err != nil {
				return err
			}
			if got.Next == from {
				break
			}
			for _, m := range got.Messages {
				own = append(own, candidate{m.Timestamp, p, m.Offset})
			}
			from, own = got.Next, own[max(len(own)-last, 0):]
		}
		rd.at.next[p], newest = from, append(newest, own...)
	}
	slices.SortStableFunc(newest, func(a, b candidate) int { return cmp.Compare(b.time, a.time) })
	for _, n := range newest[:min(last, len(newest))] {
		rd.at.next[n.partition] = min(rd.at.next[n.partition], n.offset)
	}
	return nil
}

// beforeNewest returns an offset from which a partition has about last records. They may lie on both sides of the gap of a
// restore or a recovery, which it finds by bisection.
func (rd *readRequest) beforeNewest(ctx context.Context, p int32, o wire.OffsetsResponse, last int) (record.Offset, error) {
	low, high := o.LogStart, max(o.Offset-record.Offset(last), o.LogStart)
	if high-low <= record.LeastGap {
		return high, nil
	}
	for try := high; low < high; try = high - (high-low)/2 {
		r, err := rd.s.cfg.Cluster.Admin().OffsetsFrom(ctx, rd.topic, p, try)
		if err != nil {
			return 0, err
		}
		if r.Records-int64(r.HighWatermark-o.Offset) >= int64(last) {
			low = try
		} else {
			high = try - 1
		}
	}
	return low, nil
}

// parseFrom reads the parameter from. It returns a cursor, or else nil and a time, wire.AtStart or wire.AtEnd.
func parseFrom(text, topic string, partitions int) (_ *cursor, at int64, _ error) {
	switch text {
	case "", "earliest":
		return nil, wire.AtStart, nil
	case "latest":
		return nil, wire.AtEnd, nil
	}
	// The cursor comes first, because its text may be all digits. A time in ms has 13, and no cursor has that length.
	c, err := parseCursor(text, topic, partitions)
	if err == nil {
		return &c, 0, nil
	}
	if ms, ok := parseTime(text); ok {
		return nil, max(ms, 0), nil // negative times have special meanings
	}
	return nil, 0, fmt.Errorf("from is neither earliest, latest, a time such as 2026-12-24T18:00:00Z or -1h, "+
		"nor a cursor: %w", err)
}

// parseTime reads a time: RFC 3339, ms since 1970, or a duration before now such as -1h.
func parseTime(text string) (ms int64, ok bool) {
	if t, err := time.Parse(time.RFC3339, text); err == nil {
		return t.UnixMilli(), true
	}
	if d, err := time.ParseDuration(text); err == nil && d < 0 {
		return time.Now().Add(d).UnixMilli(), true
	}
	ms, err := strconv.ParseInt(text, 10, 64)
	return ms, err == nil && ms >= 0
}

// fromGroup sets the cursor to the group's committed offsets, and to the start of a partition that has none.
func (rd *readRequest) fromGroup(ctx context.Context) error {
	for _, p := range rd.partitions {
		o, err := rd.s.cfg.Cluster.Offsets(ctx, rd.topic, p, wire.AtStart)
		if err != nil {
			return err
		}
		rd.at.next[p] = o.LogStart
	}
	g, err := rd.s.cfg.Cluster.Admin().Group(ctx, rd.group)
	if errors.Is(err, record.ErrUnknownGroup) {
		return nil
	}
	for _, t := range g.Offsets {
		for _, p := range t.Partitions {
			if t.Topic == rd.topic && int(p.Partition) < len(rd.at.next) && p.Offset >= 0 {
				rd.at.next[p.Partition] = max(rd.at.next[p.Partition], p.Offset)
			}
		}
	}
	return err
}

// acknowledge commits a cursor for the group.
func (rd *readRequest) acknowledge(ctx context.Context, ack string, q *query) error {
	c, err := parseCursor(ack, rd.at.topic, len(rd.at.next))
	if err != nil || rd.group == "" {
		q.invalid("ack", "the cursor of an answer, together with group")
		return nil
	}
	offsets := map[record.TopicPartition]record.Offset{}
	for _, p := range rd.partitions {
		offsets[record.TopicPartition{Topic: rd.topic, Partition: p}] = c.next[p]
	}
	return rd.s.cfg.Cluster.Admin().CommitGroupFor(ctx, rd.who.Name, rd.who.Host, rd.group, offsets)
}
