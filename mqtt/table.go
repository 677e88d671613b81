package mqtt

import (
	"bytes"
	"encoding/json"
	"strconv"
	"strings"
	"time"

	"edged/client"
	"edged/internal/fair"
	"edged/internal/queue"
	"edged/record"
)

// table is the cluster's state for MQTT: sessions, shared subscriptions and retained messages. It is a pure state
// machine over the state log, so every node has the same one. Times that it is given decide nothing here.
//
// The log is kept short by snapshots. Its leader writes a begin record, then the table as it was at that record, then a
// done record, and deletes the log before the begin. Other records come in between. A reader that starts at a begin
// applies the snapshot first and those records after it. A reader that has read the log before ignores snapshots, except
// that it notes where they have the retained values; see retainedStore.
type table struct {
	// Each session is in active or in away. table.session finds both.
	active        map[string]*entry
	away          map[string]packed
	packer        packer
	awayShares    map[string]int // how many of away have a shared subscription, by its filter
	awaySubs      int            // the subscriptions of away
	persistent    int64          // sessions with an expiry
	sessionBytes  int64          // what all would take as entries
	sessionShares fair.Ledger    // what they take

	shares   map[string]*share // by GROUP/FILTER
	retained retainedStore
	origins  map[string][]position // by log topic
	queues   queue.Index

	next     record.Offset
	logBytes int64 // since the last begin

	empty      bool             // no record has been applied yet
	loading    record.Offset    // the begin that the log starts with, until its snapshot is read; else -1
	deferred   []client.Message // the other records of that time
	tornBefore record.Offset    // a snapshot that began before it has lost records; see lose

	wantSnapshot bool      // the next begin makes one
	snapshot     *snapshot // of the table at that begin

	// changed is called with the kind and the name of a key, after a record has changed what the key stands for.
	changed func(kind, name string)
}

// snapshot is a table as it was at a begin. Nothing changes it.
type snapshot struct {
	begin    record.Offset
	sessions sessionsCopy
	others   map[string][]byte // values by key
	retained retainedSnapshot
}

func newTable(changed func(kind, name string)) *table {
	t := &table{changed: changed, retained: newRetainedStore()}
	t.reset(0)
	return t
}

// reset empties the table. Its log is read from next on.
func (t *table) reset(next record.Offset) {
	retained := newRetainedStore()
	retained.cacheLimit = t.retained.cacheLimit
	*t = table{
		active: map[string]*entry{}, away: map[string]packed{}, awayShares: map[string]int{},
		shares: map[string]*share{}, retained: retained,
		origins: map[string][]position{}, next: next, empty: true, loading: -1, changed: t.changed,
	}
}

// apply takes the next record of the log. A record that it cannot read changes nothing.
func (t *table) apply(r *client.Message, now time.Time) {
	t.next = r.Offset + 1
	t.logBytes += int64(len(r.Key) + len(r.Value))
	partOf := record.Offset(-1)
	for _, h := range r.Headers {
		if t.logBytes += int64(len(h.Key) + len(h.Value)); h.Key == headerSnapshot {
			partOf = parseOffset(h.Value)
		}
	}
	if partOf >= 0 && (bytes.HasPrefix(r.Key, []byte(keySession)) || bytes.HasPrefix(r.Key, []byte(keyFilters)) ||
		bytes.HasPrefix(r.Key, []byte(keyQueue))) {
		t.logBytes -= int64(len(r.Value)) // JSON may be several times sessionBytes, and must not call for the next snapshot
	}
	first := t.empty
	t.empty = false
	switch {
	case string(r.Key) == keyLost:
		t.lose(first, now)
	case first && string(r.Key) == keyBegin:
		t.loading, t.logBytes = r.Offset, 0
	case t.loading >= 0 && string(r.Key) == keyDone && parseOffset(r.Value) == t.loading:
		t.endLoading(now)
	case t.loading >= 0 && partOf == t.loading, partOf >= 0 && partOf < t.tornBefore:
		t.load(r, now)
	case (partOf >= 0 || t.loading >= 0) && bytes.HasPrefix(r.Key, []byte(keyRetained)):
		t.noteRetained(r, partOf >= 0)
	case partOf >= 0: // known already, or written by a node that no longer leads
	case t.loading >= 0:
		// A copy, or each would hold the memory of its batch. These kinds have no headers.
		own := record.Record{Offset: r.Offset, Timestamp: r.Timestamp, Key: bytes.Clone(r.Key), Value: bytes.Clone(r.Value)}
		t.deferred = append(t.deferred, client.Message{Record: own})
	default:
		t.change(r, now)
	}
}

// noteRetained takes a retained message that does not change the table now: one of a snapshot that the table does not
// load, or one that has to wait for the end of the loading.
func (t *table) noteRetained(r *client.Message, moves bool) {
	switch v := readRetained(&r.Record, string(r.Key[len(keyRetained):])); {
	case v == nil:
	case t.loading >= 0:
		t.retained.postpone(v, moves)
	default:
		t.retained.move(v)
	}
}

func (t *table) endLoading(now time.Time) {
	t.retained.endLoading(func(topic string) { t.changed(keyRetained, topic) })
	for i := range t.deferred {
		t.change(&t.deferred[i], now)
	}
	t.loading, t.deferred = -1, nil
}

// splitKey returns the kind of a key, and the name behind it.
func splitKey(key []byte) (kind, name string) {
	i := strings.IndexByte(string(key), '/') + 1
	return string(key[:i]), string(key[i:])
}

// load takes a record of a snapshot.
func (t *table) load(r *client.Message, now time.Time) {
	switch kind, name := splitKey(r.Key); kind {
	case keySession:
		if s, ok := readSession(r.Value); ok {
			t.put(name, &entry{storedSession: s, endedAt: now, changedAt: now})
		}
	case keyFilters:
		t.loadFilters(name, r)
	case keyShare:
		s := &share{changedAt: now}
		if json.Unmarshal(r.Value, s) == nil {
			t.shares[name] = s
		}
	case keyQueue:
		if c := (queue.Change{}); json.Unmarshal(r.Value, &c) == nil {
			t.queues.Load(c)
		}
	case keyRetained, keyOrigin:
		t.change(r, now)
	}
}

// change takes a record that changes the table.
func (t *table) change(r *client.Message, now time.Time) {
	kind, name := splitKey(r.Key)
	switch kind {
	case keyClaim:
		t.applyClaim(name, r, now)
	case keySession:
		t.applySession(name, r, now)
	case keyUpdate:
		t.applyUpdate(name, r, now)
	case keyQueue:
		if c := (queue.Change{}); json.Unmarshal(r.Value, &c) == nil {
			t.queues.Apply(c, r.Offset)
		}
	case keyIndex:
		t.applyIndex(r)
	case keyShare:
		t.applyShare(name, r, now)
	case keyRetained:
		if v := readRetained(&r.Record, name); v != nil {
			t.retained.put(v)
		}
	case keyOrigin:
		var at []position
		if t.origins[name] == nil && json.Unmarshal(r.Value, &at) == nil {
			t.origins[name] = at
		}
	case keyBegin:
		t.logBytes = 0
		if t.wantSnapshot {
			t.wantSnapshot, t.snapshot = false, t.copy(r.Offset)
		}
	}
	t.changed(kind, name)
}

// copy returns a snapshot of the table.
func (t *table) copy(begin record.Offset) *snapshot {
	out := &snapshot{begin, t.copySessions(), map[string][]byte{}, t.retained.copy()}
	for name, s := range t.shares {
		out.others[keyShare+name] = encodeJSON(s)
	}
	for i, part := range t.queues.Snapshot() {
		out.others[keyQueue+strconv.Itoa(i)] = encodeJSON(part)
	}
	for topic, at := range t.origins {
		out.others[keyOrigin+topic] = encodeJSON(at)
	}
	return out
}

func formatOffset(o record.Offset) []byte { return strconv.AppendInt(nil, int64(o), 10) }

func parseOffset(b []byte) record.Offset {
	n, err := strconv.ParseInt(string(b), 10, 64)
	if err != nil {
		return -1
	}
	return record.Offset(n)
}
