package restore

import (
	"math"
	"slices"

	"edged/internal/loss"
	"edged/internal/mqtt/mqttmsg"
	"edged/internal/mqtt/mqttstate"
	"edged/internal/mqtt/queue"
	"edged/record"
)

// counter counts what the readers of one partition do not get after the restore (law 16). Each count is an upper bound,
// because the old cluster may have delivered those records after it had stored the reader's position.
type counter struct {
	waiting
	source queue.Source
	queues *queues
	nowMs  int64
	lost   map[queue.ID]int64

	filters mqttstate.Trie[sessionFilter]
	// oldest is the first offset that a session waits for.
	oldest record.Offset
	// matched has the sessions for which the current record is counted.
	matched map[queue.ID]bool
}

type sessionFilter struct {
	session *queue.Reader
	filter  *queue.Filter
}

func newCounter(w waiting, src queue.Source, q *queues, nowMs int64) *counter {
	c := &counter{waiting: w, source: src, queues: q, nowMs: nowMs, oldest: math.MaxInt64}
	c.lost = map[queue.ID]int64{}
	c.matched = map[queue.ID]bool{}
	unused := &mqttstate.Subscription{} // a sessionFilter has the options itself
	for _, s := range w.sessions {
		c.oldest = min(c.oldest, s.Next(0))
		for i, f := range s.Filters {
			c.filters.Add(f.Filter, sessionFilter{s, &s.Filters[i]}, unused)
		}
	}
	return c
}

// beforeLog counts the offsets before the start of the restored log.
func (c *counter) beforeLog(start record.Offset) error {
	q := c.queues.of[c.source]
	for _, r := range slices.Concat(c.readers, c.sessions) {
		until := start
		if r.ID.Kind == loss.Bridge { // the bridge itself reports what is neither in the log nor in its queue
			until = min(start, q.Saved)
		}
		c.lost[r.ID] += c.unqueued(r, 0, until)
	}
	for _, chunk := range chunksIn(q, min(c.oldest, start), start) {
		records, err := c.queues.copies(chunk, c.oldest, start)
		if err != nil {
			return err
		}
		for i := range records {
			c.withheld(&records[i])
		}
	}
	return nil
}

// overflowed counts what did not fit into the queues of bridges. The old cluster's report of that is not in the backup.
func (c *counter) overflowed() {
	for _, r := range c.readers {
		gap := c.queues.of[c.source].Gaps[r.ID.Name]
		if r.ID.Kind == loss.Bridge {
			c.lost[r.ID] += min(gap.Count, r.Overlap(0, gap.Until))
		}
	}
}

// missing counts the offsets [from, until), which the restored log lacks.
func (c *counter) missing(from, until record.Offset) {
	for _, all := range [][]*queue.Reader{c.readers, c.sessions} {
		for _, r := range all {
			c.lost[r.ID] += c.unqueued(r, from, until)
		}
	}
}

// unqueued returns for how many of the offsets [from, until) a reader may wait although the backup has no queued copy.
func (c *counter) unqueued(r *queue.Reader, from, until record.Offset) int64 {
	hasQueue := r.ID.Kind == loss.Bridge || r.ID.Kind == loss.Session
	if !hasQueue {
		return r.Overlap(from, until)
	}
	q := c.queues.of[c.source]
	n := r.Overlap(max(from, q.Saved), until)
	for _, chunk := range chunksIn(q, from, until) {
		if c.queues.lacks(chunk) {
			n += min(chunk.Records, r.Overlap(max(from, chunk.From), min(until, chunk.Until)))
		}
	}
	return n
}

// restored counts the records of a batch from the offset start on, which sessions do not get.
func (c *counter) restored(b record.Batch, start record.Offset) {
	from := max(start, c.oldest, b.BaseOffset())
	if b.IsControl() || b.IsLost() || from >= b.NextOffset() {
		return
	}
	for r, err := range b.Scan(record.ScanOptions{From: from, MaxRecord: record.MaxDecompressed}) {
		if err != nil { // a subscriber could not have read the rest either
			return
		}
		c.withheld(&r.Record)
	}
}

// withheld counts a record for each session that would have got it.
func (c *counter) withheld(r *record.Record) {
	m := mqttmsg.FromRecord(r, mqttmsg.Log(c.source), c.mapped)
	if _, expired := m.Lifetime(c.nowMs); expired || m.QoS == 0 {
		return
	}
	clear(c.matched)
	count := func(f sessionFilter, _ *mqttstate.Subscription, _ string) {
		id := f.session.ID
		isOwn := f.filter.NoLocal && m.From == id.Name
		waits := m.Offset >= f.filter.Since && f.session.Next(m.Offset) == m.Offset
		if waits && !isOwn && !c.matched[id] {
			c.matched[id] = true
			c.lost[id]++
		}
	}
	c.filters.MatchRecord(c.source.Topic, m.RecordKey(), m.TopicName, count)
}
