package mqtt

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"edged/client"
	"edged/record"
	"edged/transport/mqtt"
)

// The log of the table has these keys, with a client id, a topic or nothing behind them.
const (
	keyClaim    = "claim/"    // a connection becomes the owner of a session
	keySession  = "session/"  // the session as its owner has it; null ends it
	keyRetained = "retained/" // a retained message; an empty one clears
	keyBegin    = "begin/"    // what still counts is written again from here on
	keyDone     = "done/"     // all of it is: the log before its begin may go
)

// Headers of the log of the table.
const (
	headerAgain = "again" // offset of the begin that a record was written again for
	headerPlace = "place" // where in the log a retained message stands
)

// owner names the connection that a session belongs to. Only its owner changes a session.
type owner struct {
	Node record.NodeID
	Boot record.BootID
	Conn uint64
}

// saved is a session in the log. What a release does not know stays out of what it writes.
type saved struct {
	Owner owner
	User  string `json:",omitempty"` // who is connected
	// Clean is for claims: the session begins without what was kept.
	Clean bool `json:",omitempty"`
	// Expiry is how many seconds the session lasts without a connection.
	Expiry uint32
	Ended  bool `json:",omitempty"` // the connection is gone
	// EndedAt is when, in ms since 1970; 0 if no clock told.
	EndedAt int64           `json:",omitempty"`
	Will    *will           `json:",omitempty"`
	Subs    []*subscription `json:",omitempty"`
	// Next is where the client reads on in each partition; what is before it is done, or in Flight.
	Next   []position `json:",omitempty"`
	Flight []flying   `json:",omitempty"`
	// Received are the publishes with QoS 2 that the client has not released.
	Received []received `json:",omitempty"`
}

// will is a message for when a connection is lost.
type will struct {
	Topic      string
	Payload    []byte
	QoS        byte
	Retain     bool
	Properties mqtt.Properties `json:",omitempty"`
	Delay      uint32          // seconds
}

// flying is a message that the client has not acknowledged.
type flying struct {
	position
	ID       uint16
	QoS      byte
	Released bool  `json:",omitempty"` // with QoS 2, PUBREC has come
	task     *task // of a shared subscription
}

// received is a publish with QoS 2 on its way in. It is written under an identity of its own, so once only.
type received struct {
	ID       uint16
	Identity int64 // 0: it is written
	// From is where its partition ended before it was written.
	From position
}

// entry is a session of the table.
type entry struct {
	saved
	at   record.Offset // of its last change
	when time.Time     // when this node learned of that
	size int64         // about what it takes in memory
	// former is the connection that had the session before, until it has published its will; nil if it has none to publish.
	former *lastWord
}

// lastWord is a connection and its will.
type lastWord struct {
	Owner owner
	Will  *will
}

// readEntry reads a session, nil if it is none: anybody may write to a log topic.
func readEntry(r *client.Message, now time.Time) *entry {
	e := &entry{at: r.Offset, when: now, size: int64(len(r.Key)+len(r.Value)) + 256}
	if json.Unmarshal(r.Value, &e.saved) != nil || slices.ContainsFunc(e.Subs, func(s *subscription) bool { return s == nil || mqtt.CheckFilter(s.Filter.Filter) != nil }) {
		return nil
	}
	return e
}

// table is what the cluster keeps for MQTT clients: sessions, shared subscriptions and retained messages. It is a state
// machine over a log, so every node has the same one.
//
// The log does not grow without bound: now and then the node that leads it writes the table as it was at a begin once
// more, and then deletes what is before that. A reader that starts there takes those records first, and all others from
// the begin on after them. A node that has read the log before does not need them.
type table struct {
	sessions map[string]*entry
	shares   map[string]*shared // by GROUP/FILTER
	retained map[string]*message
	bytes    int64 // of the retained messages
	kept     int64 // bytes of the sessions
	next     record.Offset
	since    int64 // bytes of the log since the last begin

	fresh   bool             // nothing has been read yet
	loading record.Offset    // the begin that the log starts with, until all of the table is read; else -1
	later   []client.Message // what came meanwhile

	keep bool      // the next begin makes a copy
	copy *snapshot // of the table at that begin

	// claimed is called when a connection becomes the owner of a session, or the session of an owner is ended by others.
	claimed func(client string, now *entry)
}

// snapshot is a table as it was at a begin. Nothing changes it.
type snapshot struct {
	begin            record.Offset
	sessions, shares map[string][]byte
	retained         map[string]*message
}

func newTable(claimed func(string, *entry)) *table {
	t := &table{claimed: claimed}
	t.reset(0)
	return t
}

// reset empties the table: its log is read from the start.
func (t *table) reset(next record.Offset) {
	*t = table{
		sessions: map[string]*entry{}, shares: map[string]*shared{}, retained: map[string]*message{},
		next: next, fresh: true, loading: -1, claimed: t.claimed,
	}
}

// apply takes the next record of the log. What it cannot read changes nothing.
func (t *table) apply(r *client.Message, now time.Time) {
	t.next = r.Offset + 1
	t.since += int64(len(r.Key) + len(r.Value))
	again := record.Offset(-1)
	for _, h := range r.Headers {
		if h.Key == headerAgain {
			again = parseOffset(h.Value)
		}
	}
	first := t.fresh
	t.fresh = false
	switch {
	case first && string(r.Key) == keyBegin:
		t.loading, t.since = r.Offset, 0
	case t.loading >= 0 && string(r.Key) == keyDone && parseOffset(r.Value) == t.loading:
		later := t.later
		t.loading, t.later = -1, nil
		for i := range later {
			t.change(&later[i], now)
		}
	case t.loading >= 0 && again == t.loading:
		t.load(r, now)
	case again >= 0: // known, or by a node that no longer leads
	case t.loading >= 0:
		t.later = append(t.later, *r)
	default:
		t.change(r, now)
	}
}

// split returns the kind of a key, and the name behind it.
func split(key []byte) (kind, name string) {
	i := strings.IndexByte(string(key), '/') + 1
	return string(key[:i]), string(key[i:])
}

// load takes a record that was written again.
func (t *table) load(r *client.Message, now time.Time) {
	switch kind, name := split(r.Key); kind {
	case keySession:
		if e := readEntry(r, now); e != nil {
			t.put(name, e)
			t.claimed(name, e)
		}
	case keyShare:
		s := &shared{when: now}
		if json.Unmarshal(r.Value, s) == nil {
			t.shares[name] = s
		}
	case keyRetained:
		if m := retainedOf(r, name); m != nil {
			t.retain(m)
		}
	}
}

// change takes a record that changes the table.
func (t *table) change(r *client.Message, now time.Time) {
	switch kind, name := split(r.Key); kind {
	case keyClaim, keySession:
		t.changeSession(kind, name, r, now)
	case keyShare:
		t.changeShare(name, r, now)
	case keyRetained:
		if m := retainedOf(r, name); m != nil {
			t.retain(m)
		}
	case keyBegin:
		t.since = 0
		if t.keep {
			t.keep, t.copy = false, t.snapshot(r.Offset)
		}
	case keyDone:
		t.forget(r.Timestamp)
	}
}

func (t *table) changeSession(kind, name string, r *client.Message, now time.Time) {
	old := t.sessions[name]
	e := readEntry(r, now)
	if e == nil {
		return
	}
	switch {
	case kind == keyClaim:
		if old != nil && !e.Clean {
			e.Subs, e.Next, e.Flight, e.Received, e.size = old.Subs, old.Next, old.Flight, old.Received, e.size+old.size
		}
		if old != nil && !old.Ended && old.Will != nil && (e.Clean || min(old.Will.Delay, old.Expiry) == 0) {
			e.former = &lastWord{old.Owner, old.Will}
		}
		e.Clean = old == nil || e.Clean
	case old == nil:
		return
	case old.Owner != e.Owner: // another connection has the session
		if e.Ended && old.former != nil && old.former.Owner == e.Owner {
			old.former = nil
		}
		return
	}
	t.put(name, e)
	if e.Ended && e.Expiry == 0 && e.Will == nil {
		t.put(name, nil)
	}
	if kind == keyClaim || e.Ended {
		t.claimed(name, e)
	}
}

// put replaces a session; nil removes it.
func (t *table) put(name string, e *entry) {
	if old := t.sessions[name]; old != nil {
		t.kept -= old.size
	}
	if delete(t.sessions, name); e != nil {
		t.sessions[name] = e
		t.kept += e.size
	}
}

// full returns an error if there is no room for more sessions. The last quarter is for those that end with their
// connection: clients that were here and left cannot lock out others.
func (t *table) full(most int64, outlives bool) error {
	if t.kept < most && (!outlives || t.kept < most/4*3) {
		return nil
	}
	return &mqtt.Error{Code: mqtt.Quota, Text: fmt.Sprintf("the sessions of the cluster have reached %d KiB", most>>10)}
}

// snapshot copies the table.
func (t *table) snapshot(begin record.Offset) *snapshot {
	out := &snapshot{begin: begin, sessions: map[string][]byte{}, shares: map[string][]byte{}, retained: maps.Clone(t.retained)}
	for name, e := range t.sessions {
		out.sessions[name] = encode(e.saved)
	}
	for name, s := range t.shares {
		out.shares[name] = encodeJSON(s)
	}
	return out
}

// mostRetained bounds the retained messages in memory, in bytes. It is twice what any node lets its clients write; others
// write to the log as well.
const mostRetained = 8 << 20

// retain puts a message in place of an older one of its topic. Messages without a payload stay for a while, so that an
// older one that comes late does not.
func (t *table) retain(m *message) {
	old := t.retained[m.topic]
	if old != nil {
		if !m.newer(old) {
			return
		}
		t.bytes -= old.size()
		delete(t.retained, m.topic)
	}
	if t.bytes+m.size() > mostRetained {
		return
	}
	t.retained[m.topic] = m.alone()
	t.bytes += m.size()
}

// room reports whether a retained message that takes so many bytes may be written, while others with coming bytes are.
func (t *table) room(topic string, bytes, coming, most int64) bool {
	if old := t.retained[topic]; old != nil {
		bytes -= old.size()
	}
	return bytes <= 0 || t.bytes+coming+bytes <= most
}

// clearedFor is how long a cleared retained message is remembered, in ms: longer than a write takes.
const clearedFor = 10 * 60 * 1000

// forget drops cleared messages that were remembered for long enough.
func (t *table) forget(now int64) {
	for topic, m := range t.retained {
		if len(m.payload) == 0 && now-m.time > clearedFor {
			delete(t.retained, topic)
			t.bytes -= m.size()
		}
	}
}

// retainedOf reads a retained message out of the log of the table.
func retainedOf(r *client.Message, topic string) *message {
	copied := *r
	copied.Key, copied.Headers = []byte(topic), nil
	place := ""
	for _, h := range r.Headers {
		switch h.Key {
		case headerPlace:
			place = string(h.Value)
		case headerAgain:
		default:
			copied.Headers = append(copied.Headers, h)
		}
	}
	m := messageOf(&copied)
	var at position
	if json.Unmarshal([]byte(place), &at) != nil || m.topic == "" {
		return nil
	}
	m.tp, m.offset, m.retain = at.TopicPartition, at.Offset, true
	return m
}
