package mqtt

import (
	"bytes"
	"fmt"
	"slices"
	"time"

	"edged/client"
	"edged/record"
)

// Restoration turns the state log of a backup into that of a new cluster: one snapshot, with the same subscriptions and
// retained messages.
//
// The old cluster may have delivered any message of the backup afterwards. So sessions and shared subscriptions continue at
// the ends of the logs. Messages in flight and wills are dropped.
type Restoration struct {
	// Read calls use for each batch of the old state log from Start on. It is called twice.
	Read  func(use func(record.Batch) error) error
	Start record.Offset
	// Ends returns the id of a log topic and the next offset of each partition, nil if the topic does not exist.
	Ends func(topic string) (id string, next []record.Offset)
	// Write gets the batches of the new state log, which begins at Begin. They have no offsets yet.
	Write   func(record.Batch) error
	Begin   record.Offset
	Now     time.Time
	Enabled func(record.Feature) bool
}

// Run writes the new state log. It returns how many sessions and retained messages that has.
func (r Restoration) Run() (sessions, retained int64, err error) {
	t := newTable(func(_, _ string) {})
	t.retained.cacheLimit = 0
	if err := r.each(func(m *client.Message) { t.apply(m, r.Now) }); err != nil {
		return 0, 0, err
	}
	if t.loading >= 0 {
		t.endLoading(r.Now)
	}
	w := restoredLog{Restoration: r, batch: record.NewBuilder(record.None, record.MaxDecompressed)}
	w.add(stateRecord{key: keyBegin})
	for id, s := range t.copySessions().all {
		if s.Expiry == 0 {
			continue
		}
		sessions++
		sessionRecords(id, r.session(s), r.Enabled(record.LargeLimits) || len(s.Subs) > legacyMaxFilters, w.addPart)
	}
	for name, s := range t.shares {
		w.addPart(stateRecord{key: keyShare + name, value: encodeJSON(share{Next: r.atEnds(s.Next)})})
	}
	for _, part := range t.queues.Snapshot() { // bridges continue at their checkpoints
		w.addPart(stateRecord{key: keyQueue, value: encodeJSON(part)})
	}
	for topic := range t.origins { // where a session without a position begins
		if ends := r.endsOf(topic); ends != nil {
			w.addPart(stateRecord{key: keyOrigin + topic, value: encodeJSON(ends)})
		}
	}
	if err := r.each(func(m *client.Message) { w.addRetained(&t.retained, m) }); err != nil {
		return 0, 0, err
	}
	for _, v := range t.retained.copy().tombstones {
		w.addPart(v.record(t.retained.large))
	}
	w.add(stateRecord{key: keyDone, value: formatOffset(r.Begin)})
	w.flush()
	return sessions, t.retained.count(), w.err
}

// each calls use for the records of the old state log.
func (r Restoration) each(use func(*client.Message)) error {
	at := position{partition{TopicPartition: statePartition}, r.Start}
	return r.Read(func(b record.Batch) error {
		b = slices.Clone(b) // the table may keep parts of it
		for at.Offset < b.NextOffset() {
			messages, next, err := decodeState(b, at)
			if err != nil {
				return err
			} else if next <= at.Offset {
				return fmt.Errorf("offset %d of %s cannot be read: %w", at.Offset, StateTopic, record.ErrDamaged)
			}
			for i := range messages {
				use(&messages[i])
			}
			at.Offset = next
		}
		return nil
	})
}

// session returns a session without a connection and without messages. Its expiry begins again.
func (r Restoration) session(old storedSession) storedSession {
	s := storedSession{claim: old.claim, Ended: true, EndedAround: r.Now.UnixMilli(), Claimed: old.Claimed, Changed: old.Changed}
	s.Will, s.Clean, s.LastID = nil, false, old.LastID
	for _, sub := range old.Subs {
		s.Subs = append(s.Subs, &subscription{Filter: sub.Filter, ID: sub.ID, Replayed: true})
	}
	var read []position
	for _, c := range old.Next {
		read = append(read, c.position)
	}
	for _, at := range r.atEnds(read) {
		s.Next = append(s.Next, checkpoint{position: at})
	}
	return s
}

// atEnds returns the ends of all partitions of the topics that the positions name.
func (r Restoration) atEnds(old []position) (out []position) {
	for _, at := range old {
		if slices.ContainsFunc(out, func(p position) bool { return p.Topic == at.Topic }) {
			continue
		}
		ends := r.endsOf(at.Topic)
		if ends == nil { // a later topic of this name is read from its start
			ends = []position{{partition{record.TopicPartition{Topic: at.Topic}, noTopic}, 0}}
		}
		out = append(out, ends...)
	}
	return out
}

func (r Restoration) endsOf(topic string) (ends []position) {
	id, next := r.Ends(topic)
	for i, offset := range next {
		ends = append(ends, position{partition{record.TopicPartition{Topic: topic, Partition: int32(i)}, id}, offset})
	}
	return ends
}

// restoredLog collects the records of the new state log in batches. It keeps the first error.
type restoredLog struct {
	Restoration
	batch *record.Builder
	err   error
}

// addRetained adds a record of the old log if it holds the value of its topic.
func (w *restoredLog) addRetained(s *retainedStore, m *client.Message) {
	topic, ok := bytes.CutPrefix(m.Key, []byte(keyRetained))
	if !ok {
		return
	}
	if current := s.value(string(topic)); current != nil && current.at == m.Offset {
		w.addPart(readRetained(&m.Record, string(topic)).record(s.large))
	}
}

// addPart adds a record of the snapshot.
func (w *restoredLog) addPart(r stateRecord) {
	r.headers = append(r.headers, record.Header{Key: headerSnapshot, Value: formatOffset(w.Begin)})
	w.add(r)
}

func (w *restoredLog) add(r stateRecord) {
	if w.batch.Len()+len(r.key)+len(r.value) > stateBatchBytes/2 {
		w.flush()
	}
	if r.time == 0 {
		r.time = w.Now.UnixMilli()
	}
	if !w.batch.Append(r.time, []byte(r.key), r.value, r.headers) && w.err == nil {
		w.err = fmt.Errorf("the record %.80q of %s: %w", r.key, StateTopic, record.ErrTooLarge)
	}
}

func (w *restoredLog) flush() {
	if w.err == nil && w.batch.Count() > 0 {
		w.err = w.Write(w.batch.Build())
	}
	w.batch.Reset()
}
