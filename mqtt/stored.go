package mqtt

import (
	"cmp"
	"encoding/json"
	"iter"
	"maps"
	"math/bits"
	"slices"

	"edged/record"
	"edged/transport/mqtt"
)

// The state log has these keys, followed by a client id, a topic or nothing. Values are JSON, and their field names
// never change.
//
// Older nodes ignore keys and fields that they do not know. So a field that only helps may be written at any time.
// What older nodes would have to obey belongs to record.SessionUpdates: keyUpdate, keyIndex and claim.Seen.
// A ticket belongs to record.LiveMessages. keyFilters and update.KeepSubs belong to record.LargeLimits.
// keyQueue belongs to feature.MQTTQueues.
const (
	keyClaim    = "claim/"    // a connection becomes the owner of a session: claim
	keySession  = "session/"  // a whole session: storedSession
	keyFilters  = "filters/"  // in a snapshot, further subscriptions of the session before it: update
	keyUpdate   = "update/"   // what has changed in a session: update
	keyIndex    = "index/"    // where the messages for idle sessions are: index
	keyOrigin   = "origin/"   // where MQTT began to use a log topic: []position
	keyShare    = "share/"    // a change of the shared subscription GROUP/FILTER: shareCommand
	keyQueue    = "queue/"    // where the copies of trimmed messages are: queue.Change
	keyRetained = "retained/" // a retained message; an empty one clears
	keyBegin    = "begin/"    // a snapshot of the state at this offset follows
	keyDone     = "done/"     // the snapshot is complete: the log before its begin may be deleted
)

// Headers of the state log.
const (
	headerSnapshot = "again" // the record is part of the snapshot whose begin has this offset
	headerSource   = "place" // where a retained message comes from: retainedSource
)

// process is a node from one start to the next.
type process struct {
	Node record.NodeID
	Boot record.BootID
}

// owner names a connection.
type owner struct {
	process
	Conn uint64
}

// will is a message that is published when a connection is lost.
type will struct {
	Topic      string
	Payload    []byte
	QoS        byte
	Retain     bool
	Properties mqtt.Properties `json:",omitempty"`
	Delay      uint32          // seconds
	// Partitions is how many its log topic had when the connection ended; 0: not known. Each attempt goes to the same
	// partition by that, because only that one recognises a repetition.
	Partitions int32 `json:",omitempty"`
}

// withPartitions returns the will with a number of partitions, unless it has one. A will never changes in place.
func (w *will) withPartitions(partitions int32) *will {
	if w == nil || w.Partitions > 0 || partitions <= 0 {
		return w
	}
	out := *w
	out.Partitions = partitions
	return &out
}

// memory estimates what a will takes, in bytes. nil takes nothing.
func (w *will) memory() int64 {
	if w == nil {
		return 0
	}
	return int64(96 + len(w.Topic) + len(w.Payload) + propertiesSize(w.Properties))
}

// subscription is what a client asked for with one filter.
type subscription struct {
	mqtt.Filter
	// ID is the subscription identifier of MQTT 5, 0 without one.
	ID uint32 `json:",omitempty"`
	// Since is where the subscription begins, in partitions where the session had a backlog at that time.
	Since []position `json:",omitempty"`
	// Replayed is set when the retained messages of the filter are sent. Until then walkPoint is behind the last one.
	Replayed bool `json:"Greeted,omitempty"`
	walkPoint
	// liveSince is Since for live messages, if the session had a gap at that time. It ends with the connection.
	liveSince offeredSeqs
}

// inflight is a message that the client has not acknowledged.
type inflight struct {
	position
	ID       uint16
	QoS      byte
	Released bool   `json:",omitempty"` // with QoS 2, PUBREC has come
	Retained string `json:",omitempty"` // its topic, if it was sent as a retained message
}

// received is a QoS 2 publish of the client that is not released.
type received struct {
	ID uint16
	// Identity is the producer id under which it is written, by any node and however often. 0: it is in the log.
	Identity int64
	// From is where its partition ended before the first attempt.
	From position `json:",omitzero"`
}

// idSet is a set of packet ids. All 65,535 take about 20 KiB.
type idSet map[uint16]uint64

func (s idSet) has(id uint16) bool { return s[id/64]&(1<<(id%64)) != 0 }

func (s *idSet) add(id uint16) {
	if *s == nil {
		*s = idSet{}
	}
	(*s)[id/64] |= 1 << (id % 64)
}

func (s idSet) remove(id uint16) {
	if word := s[id/64] &^ (1 << (id % 64)); word != 0 {
		s[id/64] = word
	} else {
		delete(s, id/64)
	}
}

// all yields the ids in ascending order.
func (s idSet) all() iter.Seq[uint16] {
	return func(yield func(uint16) bool) {
		for _, at := range slices.Sorted(maps.Keys(s)) {
			for word := s[at]; word != 0; word &= word - 1 {
				if !yield(at*64 + uint16(bits.TrailingZeros64(word))) {
					return
				}
			}
		}
	}
}

// sessionState is what a session hands from one connection to the next.
type sessionState struct {
	Subs []*subscription `json:",omitempty"` // sorted by filter; none is changed in place
	// Next has a checkpoint for each partition that the subscriptions read.
	Next   []checkpoint `json:",omitempty"`
	Flight []inflight   `json:",omitempty"` // oldest first
	// LastID is the last packet id that was given out. Ids go on from it, because some clients keep a copy of a repeated
	// QoS 2 message, and would deliver it in place of the next one with its id.
	LastID uint16 `json:",omitempty"`
	// Received are the QoS 2 publishes that may be in the log, and Unreleased those that are.
	Received   []received `json:",omitempty"`
	Unreleased idSet      `json:",omitempty"`
	Ticket     *ticket    `json:",omitempty"` // never changed in place

	subBytes int // the memory of Subs
}

// clone returns a copy that shares only the subscriptions and the ticket.
func (s *sessionState) clone() sessionState {
	return sessionState{
		slices.Clone(s.Subs), slices.Clone(s.Next), slices.Clone(s.Flight), s.LastID, slices.Clone(s.Received),
		maps.Clone(s.Unreleased), s.Ticket, s.subBytes,
	}
}

// merge applies the changes of an update. Removals come first, because a packet id may have been used again.
func (s *sessionState) merge(u *update) {
	if u.Reset && u.KeepSubs {
		*s = sessionState{Subs: s.Subs, subBytes: s.subBytes}
	} else if u.Reset {
		*s = sessionState{}
	}
	s.mergeSubs(u.Unsubs, u.Subs)
	s.Next = upsert(s.Next, u.Untracked, u.Next, func(c checkpoint) record.TopicPartition { return c.TopicPartition })
	s.Flight = upsert(s.Flight, u.Acked, u.Flight, func(f inflight) uint16 { return f.ID })
	if s.LastID = cmp.Or(u.LastID, s.LastID); u.Seq > 0 {
		s.Ticket = u.Ticket
	}
	s.Received = upsert(s.Received, u.Released, u.Received, func(r received) uint16 { return r.ID })
	for _, id := range u.Released {
		s.Unreleased.remove(id)
	}
	s.Received = slices.DeleteFunc(s.Received, func(r received) bool {
		if r.Identity == 0 {
			s.Unreleased.add(r.ID)
		} else {
			s.Unreleased.remove(r.ID)
		}
		return r.Identity == 0
	})
}

// upsert removes elements by key, then replaces or appends others. It keeps the order.
func upsert[T any, K comparable](all []T, remove []K, put []T, key func(T) K) []T {
	if len(remove) > 0 {
		all = slices.DeleteFunc(all, func(v T) bool { return slices.Contains(remove, key(v)) })
	}
	for _, v := range put {
		k := key(v)
		if i := slices.IndexFunc(all, func(old T) bool { return key(old) == k }); i >= 0 {
			all[i] = v
		} else {
			all = append(all, v)
		}
	}
	return all
}

// claim asks for a session.
type claim struct {
	Owner owner
	principal
	// Clean discards the session's state. In a storedSession it says that the owner found none.
	Clean bool `json:",omitempty"`
	// Expiry is how many seconds the session lasts without a connection.
	Expiry uint32
	Will   *will `json:",omitempty"`
	// Handoff says that the owner waits until storedSession.Former is closed. Older nodes do not.
	Handoff bool `json:",omitempty"`
	// Seen is how far the node had read the state log when it decided. The claim fails if a later one took effect.
	Seen *record.Offset `json:",omitempty"`
}

// storedSession is a session as every node knows it.
type storedSession struct {
	claim
	sessionState
	Ended   bool  `json:",omitempty"` // the connection is gone
	EndedAt int64 `json:",omitempty"` // ms since 1970; 0 if no clock was trusted
	// EndedAround is the same by a clock that may be wrong. It is for people, and decides nothing.
	EndedAround int64 `json:",omitempty"`
	// Former is the connection before the owner, until it has ended and its will is published. The owner gets no
	// CONNACK before that, so all that the former connection causes is in the log before all that the owner causes.
	Former *former `json:",omitempty"`

	// Claimed and Changed are the offsets behind the owner's claim and behind the last change.
	Claimed record.Offset `json:",omitempty"`
	Changed record.Offset `json:",omitempty"`
	Seq     int64         `json:",omitempty"` // of the owner's last update
}

// former is a connection that has lost its session to another one.
type former struct {
	Owner owner
	principal
	Will     *will         `json:",omitempty"` // nil if none is due
	Ended    bool          `json:",omitempty"` // all its messages are written or given up
	Draining bool          `json:",omitempty"` // it has written an update since it lost the session
	Merge    bool          `json:",omitempty"` // its updates still change the session
	Claimed  record.Offset `json:",omitempty"`
	Seq      int64         `json:",omitempty"`
}

// update changes the session of one connection. It has no effect once that connection is neither owner nor former.
// Applying it twice does no harm.
type update struct {
	Owner owner
	// Seq counts the updates of the connection itself. Only those change the state, and only in this order. Updates
	// of the janitor have none.
	Seq       int64                   `json:",omitempty"`
	Reset     bool                    `json:",omitempty"` // the update holds the whole state
	KeepSubs  bool                    `json:",omitempty"` // except the subscriptions, of which it has only changes
	Subs      []*subscription         `json:",omitempty"`
	Unsubs    []string                `json:",omitempty"`
	Next      []checkpoint            `json:",omitempty"`
	Untracked []record.TopicPartition `json:",omitempty"`
	Flight    []inflight              `json:",omitempty"`
	Acked     []uint16                `json:",omitempty"`
	LastID    uint16                  `json:",omitempty"`
	Received  []received              `json:",omitempty"`
	Released  []uint16                `json:",omitempty"`
	Ticket    *ticket                 `json:",omitempty"` // replaces the stored one, also if it is nil

	End     bool    `json:",omitempty"` // the connection is gone
	EndedAt int64   `json:",omitempty"`
	Expiry  *uint32 `json:",omitempty"`
	NoWill  bool    `json:",omitempty"` // the will is published or withdrawn
	WillDue bool    `json:",omitempty"` // its delay is over
	// WillPartitions sets will.Partitions, unless that is known.
	WillPartitions int32 `json:",omitempty"`
}

// maxLegacyReceived bounds the unreleased publishes in the first stored format, which takes 26 bytes for each.
const maxLegacyReceived = 10_000

// legacy returns the session as nodes without record.SessionUpdates read it.
func (s storedSession) legacy() storedSession {
	s.Received = slices.Clone(s.Received)
	for id := range s.Unreleased.all() {
		if len(s.Received) < maxLegacyReceived {
			s.Received = append(s.Received, received{ID: id})
		}
	}
	s.Unreleased = nil
	return s
}

// validSubs reports whether subscriptions from the state log can be used. Older nodes let clients write to that log.
func validSubs(subs []*subscription) bool {
	return !slices.ContainsFunc(subs, func(s *subscription) bool {
		return s == nil || mqtt.CheckFilter(s.Filter.Filter) != nil
	})
}

func encodeJSON(v any) []byte {
	b, err := json.Marshal(v)
	if err != nil {
		panic(err) // no stored type has a field that can fail
	}
	return b
}
