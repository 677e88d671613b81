package mqtt

import (
	"encoding/json"
	"slices"
	"time"

	"edged/client"
	"edged/record"
)

// entry is a session of the table.
type entry struct {
	storedSession
	// When this node learned of the connection's end, and of the last claim or update.
	endedAt, changedAt time.Time
	claimedAt          time.Time     // when it learned of the claim; zero after a snapshot
	awayFor            time.Duration // how long the session had no connection before the claim, as far as this node knows
	size, charged      int64         // as counted in table.sessionBytes and table.sessionShares
	counted            int8          // and in table.persistent
}

// clone returns a copy that later records do not change.
func (e *entry) clone() storedSession {
	s := e.storedSession
	s.sessionState = s.sessionState.clone()
	if s.Former != nil {
		s.Former = new(*s.Former)
	}
	return s
}

// entryCost is what an entry takes beside its lists and texts, and checkpointCost what a checkpoint takes, in bytes.
const entryCost, checkpointCost = 384, 96

// memory estimates what the entry takes, in bytes.
func (e *entry) memory(id string) int64 {
	n := entryCost + len(id) + e.subBytes + len(e.User) + 96*(len(e.Flight)+len(e.Received)) + 20*len(e.Unreleased)
	for _, c := range e.Next {
		n += checkpointCost + 16*len(c.Skip)
	}
	return int64(n) + e.Will.memory() + e.Ticket.memory()
}

// willOwed reports whether the owner's will is to be published now.
func (s *storedSession) willOwed() bool {
	return s.Ended && s.Will != nil && min(s.Will.Delay, s.Expiry) == 0
}

// willOf returns the will of the owner or of the former connection, nil if there is none.
func (t *table) willOf(id string, o owner) *will {
	switch e := t.session(id); {
	case e != nil && e.Owner == o:
		return e.Will
	case e != nil && e.Former != nil && e.Former.Owner == o:
		return e.Former.Will
	}
	return nil
}

// heldBy reports whether the updates of a connection still change the session's state.
func (s *storedSession) heldBy(o owner) bool {
	if f := s.Former; f != nil && f.Owner == o {
		return f.Merge && !f.Ended
	}
	return s.Owner == o && !s.Ended
}

// put replaces a session, or removes it if nothing is left of it.
func (t *table) put(id string, e *entry) {
	if old := t.session(id); old != nil {
		t.sessionBytes, t.persistent = t.sessionBytes-old.size, t.persistent-int64(old.counted)
		t.sessionShares.Add(old.holder(), -old.charged)
		if t.active[id] == nil {
			t.countAway(old, -1)
			delete(t.away, id)
		}
	}
	if e.Ended && e.Expiry == 0 {
		if e.sessionState = (sessionState{}); e.Will == nil && e.Former == nil {
			delete(t.active, id)
			return
		}
	}
	e.size, e.charged, e.counted = e.memory(id), e.charge(id), int8(min(e.Expiry, 1))
	if p, ok := t.packer.pack(e); ok {
		t.away[id], e.charged = p, p.charge(id, e.size)
		t.countAway(e, 1)
		delete(t.active, id)
	} else {
		t.active[id] = e
	}
	t.sessionShares.Add(e.holder(), e.charged)
	t.sessionBytes, t.persistent = t.sessionBytes+e.size, t.persistent+int64(e.counted)
}

// loadFilters takes the subscriptions that did not fit the record of their session in a snapshot.
func (t *table) loadFilters(id string, r *client.Message) {
	var u update
	if e := t.session(id); e != nil && json.Unmarshal(r.Value, &u) == nil && validSubs(u.Subs) && e.Owner == u.Owner {
		e.mergeSubs(nil, u.Subs)
		t.put(id, e)
	}
}

// readSession decodes a whole session.
func readSession(value []byte) (s storedSession, ok bool) {
	if json.Unmarshal(value, &s) != nil || !validSubs(s.Subs) {
		return s, false
	}
	s.sortSubs()
	s.merge(&update{}) // moves written publishes of the first format to Unreleased
	return s, true
}

// applyClaim gives a session to a connection.
func (t *table) applyClaim(id string, r *client.Message, now time.Time) {
	e := &entry{changedAt: now, claimedAt: now}
	old := t.session(id)
	if json.Unmarshal(r.Value, &e.claim) != nil || old != nil && e.Seen != nil && old.Claimed > *e.Seen {
		return
	}
	fenced := e.Seen != nil
	e.Seen, e.Claimed, e.Changed = nil, r.Offset+1, r.Offset+1
	e.Clean = e.Clean || old == nil || fenced && old.Expiry == 0
	if !e.Clean {
		e.sessionState = old.sessionState
	}
	if old != nil && old.Ended && old.Former == nil {
		e.awayFor = now.Sub(old.changedAt)
	}
	if old != nil && e.Handoff {
		e.Former = old.handOver(e.Clean, fenced)
	}
	t.put(id, e)
}

// handOver returns the connection that the next owner has to wait for, nil if there is none.
func (s *storedSession) handOver(clean, merge bool) *former {
	if f := s.Former; f != nil { // the owner was still waiting, so it got no CONNACK and its will is void
		f.Merge = f.Merge && !clean
		return f
	}
	f := &former{Owner: s.Owner, principal: s.principal, Ended: s.Ended, Merge: merge && !clean, Claimed: s.Claimed, Seq: s.Seq}
	if s.Will != nil && (clean || min(s.Will.Delay, s.Expiry) == 0) {
		f.Will = s.Will
	}
	if f.Ended && (f.Will == nil || faultStaleWill) {
		return nil
	}
	return f
}

// applyUpdate takes a change of a session.
func (t *table) applyUpdate(id string, r *client.Message, now time.Time) {
	var u update
	e := t.session(id)
	if e == nil || json.Unmarshal(r.Value, &u) != nil || !validSubs(u.Subs) {
		return
	}
	wasEnded := e.Ended
	if !e.update(&u) {
		return
	}
	if e.Changed, e.changedAt = r.Offset+1, now; !wasEnded && e.Ended {
		e.endedAt, e.EndedAround = now, r.Timestamp
	}
	t.put(id, e)
}

// update applies a change. It reports whether the change is for the owner or the former connection.
func (s *storedSession) update(u *update) bool {
	if f := s.Former; f != nil && f.Owner == u.Owner {
		if s.heldBy(u.Owner) && u.Seq > f.Seq {
			f.Seq = u.Seq
			s.merge(u)
			if u.Expiry != nil && *u.Expiry == 0 { // its DISCONNECT ended the session
				s.sessionState, s.Clean = sessionState{}, true
			}
		}
		f.Ended, f.Draining = f.Ended || u.End, f.Draining || u.Seq > 0
		if f.Will = f.Will.withPartitions(u.WillPartitions); u.NoWill {
			f.Will = nil
		}
		if f.Ended && f.Will == nil {
			s.Former = nil
		}
		return true
	}
	if s.Owner != u.Owner {
		return false
	}
	if !s.Ended && u.Seq > s.Seq {
		s.Seq = u.Seq
		s.merge(u)
	}
	if !s.Ended && u.End {
		s.Ended, s.EndedAt = true, u.EndedAt
	}
	if u.Expiry != nil {
		s.Expiry = *u.Expiry
	}
	if s.Will = s.Will.withPartitions(u.WillPartitions); u.NoWill {
		s.Will = nil
	}
	if u.WillDue && s.Will != nil {
		due := *s.Will
		due.Delay = 0
		s.Will = &due
	}
	return true
}

// applySession takes a whole session, which stands for an update until record.SessionUpdates is enabled. The state
// changes exactly as it does on older nodes.
func (t *table) applySession(id string, r *client.Message, now time.Time) {
	old := t.session(id)
	s, ok := readSession(r.Value)
	if old == nil || !ok {
		return
	}
	if s.Owner != old.Owner {
		u := &update{Owner: s.Owner, End: true, NoWill: s.Will == nil}
		if s.Will != nil {
			u.WillPartitions = s.Will.Partitions
		}
		if s.Ended && old.update(u) {
			t.put(id, old)
		}
		return
	}
	e := &entry{storedSession: s, endedAt: now, changedAt: now}
	e.Former, e.Claimed, e.Changed = old.Former, old.Claimed, r.Offset+1
	if old.Ended {
		e.endedAt, e.EndedAround = old.endedAt, old.EndedAround
	} else if e.Ended {
		e.EndedAround = r.Timestamp
	}
	t.put(id, e)
}

// legacyRecord returns the value of a keySession record that has the effect of an update, nil if none is to be
// written.
func (t *table) legacyRecord(id string, u *update) []byte {
	e := t.session(id)
	if e != nil && e.Owner == u.Owner {
		s := e.clone()
		s.update(u)
		s.Former = nil
		return encodeJSON(s.legacy())
	}
	ended := storedSession{claim: claim{Owner: u.Owner}, Ended: true}
	switch {
	case !u.End:
		return nil
	case u.NoWill:
	case e != nil && e.Former != nil && e.Former.Owner == u.Owner:
		ended.Will = e.Former.Will.withPartitions(u.WillPartitions)
	default:
		return nil // an older node has the session, and publishes the will unless this record comes
	}
	return encodeJSON(ended)
}

// index tells idle sessions where their messages are in a part of a partition, so that they need not read the rest.
type index struct {
	partition
	From, Until record.Offset
	// AsOf is how far the table had come when the subscriptions were read. A session that changed later is left alone.
	AsOf record.Offset
	Hits map[string]backlog `json:",omitempty"` // by client id
	All  backlog            `json:",omitempty"` // for every session, if Hits would be too large; what remains in Hits covers it
}

// checkpointIn returns the checkpoint that an index of a partition would move, nil if there is none.
func (s *storedSession) checkpointIn(p partition) *checkpoint {
	i := slices.IndexFunc(s.Next, func(c checkpoint) bool { return c.partition == p })
	if i < 0 || s.Expiry == 0 {
		return nil
	}
	return &s.Next[i]
}

// applyIndex moves checkpoints on. A moved checkpoint yields the same messages as before.
func (t *table) applyIndex(r *client.Message) {
	var x index
	if json.Unmarshal(r.Value, &x) != nil {
		return
	}
	for id, e := range t.active {
		if e.Expiry > 0 && x.move(id, e.Next, e.Changed) {
			e.Changed = r.Offset + 1
			t.put(id, e)
		}
	}
	var next []checkpoint
	for id, p := range t.away {
		if next = t.packer.unpackNext(next[:0], p.next); x.move(id, next, p.changed) {
			p.next, _ = t.packer.packNext(next) // it knows these partitions
			p.changed = r.Offset + 1
			t.away[id] = p
		}
	}
}

// move applies the index to the checkpoints of a session. It reports whether one has moved.
func (x *index) move(id string, next []checkpoint, changed record.Offset) bool {
	i := slices.IndexFunc(next, func(c checkpoint) bool { return c.partition == x.partition })
	if i < 0 || changed > x.AsOf || next[i].next() < x.From || next[i].next() >= x.Until {
		return false
	}
	cur := next[i].cursor()
	for _, hit := range slices.Concat(x.Hits[id], x.All) {
		cur.backlog = cur.backlog.add(max(hit[0], cur.next), min(hit[1], x.Until))
	}
	cur.next = x.Until
	next[i] = cur.checkpoint()
	return true
}

// subscribed reports whether a persistent session has a shared subscription.
func (t *table) subscribed(filter string) bool {
	if t.awayShares[filter] > 0 {
		return true
	}
	for _, e := range t.active {
		if _, found := findSub(e.Subs, filter); found && e.Expiry > 0 {
			return true
		}
	}
	return false
}
