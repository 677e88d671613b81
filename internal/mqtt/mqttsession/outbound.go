package mqttsession

import (
	"fmt"
	"slices"

	"edged/internal/mqtt/mqttmsg"
	"edged/internal/mqtt/mqttstate"
	"edged/record"
	"edged/transport/mqtt"
)

// Outbound is what the client gets. The log is its queue, and the order is that of one queue:
//
//  1. messages that an earlier connection sent and the client has not acknowledged,
//  2. the backlog, up to where a new subscription begins,
//  3. the retained messages of that subscription, then the backlog again,
//  4. live messages that found no room and are not in the log yet; see gap,
//  5. messages as the hub offers them.
//
// Progress: each event that can make room or work ends with pump. pump returns without an effect only if a read is under
// way, nothing waits, the client owes an acknowledgement or has output to take, or its quota or the output
// of all clients is used up, or a transaction is open. Each of those ends with an event.
type Outbound struct {
	cursors   []*sessionCursor
	inflights []*delivery // oldest first
	unsent    int         // of those, how many this connection has not sent yet
	lastID    uint16
	replays   []*Replay    // in the order of their subscriptions
	refused   []TaskSource // whose last message found no room
	silentFor int          // checkpoints since the last acknowledgement, with messages in flight
	mixed     bool         // the cursors are not all of one generation
	Reading   bool         // an effect is under way that ends with OnRead, OnResend, OnRetained or OnCatchUp
	ResumedAt int64        // when the connection took over subscriptions, in ms since 1970; else 0. The conn sets it.
	gaps      []*gap
	Offered   mqttmsg.OfferedSeqs // the conn sets it for an event that begins subscriptions
	// MayRead is asked for each message. The conn sets it when a filter is wider than the client's rights; else it is nil.
	MayRead func(topic string) bool
	system  map[string]string // the last value that was sent, by topic below $SYS
}

type sessionCursor struct {
	mqttmsg.Cursor
	unstable
	resumed    record.Offset // QoS 0 messages before it are skipped: the client was away
	changed    bool          // since the last snapshot
	generation mqttmsg.Generation
}

// delivery is a message in flight.
type delivery struct {
	mqttstate.Inflight
	unsent  bool // it is of an earlier connection, and has to be sent again
	stored  bool // the state log may have its packet id
	changed bool // since the last snapshot
	// A message of a shared subscription is not stored: if the connection ends, another member gets it.
	shared bool
	task   *ShareTask
}

// Replay stands for the retained messages that a subscription is owed: those that were in the log at its begin.
type Replay struct {
	Sub     *mqttstate.Subscription
	Filter  string
	At      []mqttmsg.Position
	Offered mqttmsg.OfferedSeqs
}

func (o *Outbound) load(state *mqttstate.SessionState, ends []mqttmsg.LogEnd) {
	for _, f := range state.Flight {
		o.inflights = append(o.inflights, &delivery{Inflight: f, unsent: true, stored: true})
	}
	o.unsent, o.lastID = len(o.inflights), state.LastID
	for _, at := range state.Next {
		cur := &sessionCursor{Cursor: at.Cursor(), generation: at.Generation}
		if o.mixed = o.mixed || at.Generation != mqttmsg.Unchanged; at.Generation == mqttmsg.Unmapped {
			cur.resumed = cur.Next
		}
		for _, end := range ends {
			if end.Log == cur.Log {
				cur.Backlog = cur.Backlog.Add(cur.Next, end.Offset)
				cur.Next, cur.resumed = max(cur.Next, end.Offset), end.Offset
			}
		}
		o.cursors = append(o.cursors, cur)
	}
}

func (o *Outbound) snapshot(u *mqttstate.Update, allCursors bool) {
	u.LastID = o.lastID
	for _, cur := range o.cursors {
		if cur.changed || allCursors {
			u.Next, cur.changed = append(u.Next, cur.owed().Checkpoint()), false
		}
	}
	for _, d := range o.inflights {
		if !d.shared && (d.changed || u.Reset) {
			u.Flight, d.stored, d.changed = append(u.Flight, d.Inflight), true, false
		}
	}
}

// cursorAt returns the cursor of a partition. If there is none for this topic id, one begins at the position: the hub
// has offered every record of a new topic or partition that matches.
func (o *Outbound) cursorAt(at mqttmsg.Position) *sessionCursor {
	for _, cur := range o.cursors {
		if cur.TopicPartition != at.TopicPartition {
			continue
		}
		if cur.TopicID != at.TopicID {
			*cur = sessionCursor{Cursor: mqttmsg.Cursor{Log: at.Log, Next: at.Offset}, changed: true}
		}
		return cur
	}
	cur := &sessionCursor{Cursor: mqttmsg.Cursor{Log: at.Log, Next: at.Offset}, changed: true}
	o.cursors = append(o.cursors, cur)
	return cur
}

// beginOfNewSub returns the positions before which a new subscription must not match the backlog.
func (o *Outbound) beginOfNewSub(logTopic string, ends []mqttmsg.LogEnd) (since []mqttmsg.Position) {
	for _, cur := range o.cursors {
		for _, end := range ends {
			if cur.isBehind() && end.Log == cur.Log && end.ReadBy(logTopic) {
				since = append(since, end.Position)
			}
		}
	}
	return since
}

// notBeforeResume moves the begin of a subscription behind what was in the log when the session resumed. With QoS 0 it
// gets none of that, and may have got some already. So a higher QoS must not bring it back.
func (o *Outbound) notBeforeResume(since []mqttmsg.Position) (out []mqttmsg.Position) {
	for _, cur := range o.cursors {
		if at, _ := mqttmsg.OffsetIn(since, cur.Log); cur.isBehind() {
			out = append(out, mqttmsg.Position{Log: cur.Log, Offset: max(at, cur.resumed)})
		}
	}
	return out
}

// track gives the session a cursor for each partition that its subscriptions read, and no other. The hub has offered
// every match before ends, so the cursors move there.
func (s *Session) track(ends []mqttmsg.LogEnd) {
	read := func(end *mqttmsg.LogEnd) bool {
		return s.Reads[end.Topic] > 0 || end.Mapped && s.Reads[mqttmsg.MappedTopics] > 0
	}
	s.Out.cursors = slices.DeleteFunc(s.Out.cursors, func(cur *sessionCursor) bool {
		i := slices.IndexFunc(ends, func(end mqttmsg.LogEnd) bool { return end.TopicPartition == cur.TopicPartition })
		if i >= 0 && read(&ends[i]) || cur.generation == mqttmsg.Unmapped && len(cur.Backlog) > 0 {
			return false
		}
		if s.Persistent() {
			s.Saves.untracked = append(s.Saves.untracked, cur.TopicPartition)
		}
		return true
	})
	for i := range ends {
		if !read(&ends[i]) {
			continue
		}
		if cur := s.Out.cursorAt(ends[i].Position); cur.Next < ends[i].Offset {
			cur.Next, cur.changed = ends[i].Offset, true
		}
	}
}

// HasRoom reports whether the client can take another message. acknowledged means QoS 1 or 2.
func (s *Session) hasRoom(acknowledged bool) bool {
	return s.Phase == Online && s.Output.hasRoom() && (!acknowledged || len(s.Out.inflights)-s.Out.unsent < s.Window)
}

// OnMessage takes a new message from the hub. now is in ms since 1970.
func (s *Session) OnMessage(m *mqttmsg.Message, h *mqttstate.Hit, now int64) {
	cur := s.Out.cursorAt(m.Position)
	if m.Offset < cur.Next { // the connection before was on a node that had read further
		return
	}
	if cur.Next, cur.changed = m.Offset+1, true; m.IsLive() {
		if !s.Out.owes(m) {
			return
		}
		s.Out.retryGaps()
		defer s.pump()
		if h = new(s.match(m, false)); h.Name == "" {
			return
		}
	}
	if len(cur.Backlog) == 0 && s.Out.unsent == 0 && len(s.Out.replays) == 0 && !s.Out.waits(cur) && s.take(cur, m, h, now) {
		return
	}
	cur.postpone(m.Offset)
	s.pump()
}

// OnShared offers a message of a shared subscription. It reports whether the client takes it.
func (s *Session) OnShared(t *ShareTask, now int64) bool {
	sub, before := s.Subs[t.Source.FullFilter()], len(s.Out.inflights)
	if sub == nil {
		return false
	}
	var h mqttstate.Hit
	if h.Add(t.NameFor(t.Matched), sub); s.Out.unsent > 0 || !s.deliver(t.Message, &h, false, now) {
		if !slices.Contains(s.Out.refused, t.Source) {
			s.Out.refused = append(s.Out.refused, t.Source)
		}
		return false
	}
	if len(s.Out.inflights) == before {
		s.fx.Acked = append(s.fx.Acked, t)
	} else {
		s.Out.inflights[before].shared, s.Out.inflights[before].task = true, t
	}
	return true
}

// returnTasks gives back the unacknowledged messages of a shared subscription, or with "" of all.
func (s *Session) returnTasks(filter string) {
	for _, d := range s.Out.inflights {
		if d.task != nil && (filter == "" || d.task.Source.FullFilter() == filter) {
			s.fx.Returned, d.task = append(s.fx.Returned, d.task), nil
		}
	}
}

// deliver sends a message, or drops one that has expired, is too large for the client or is not for it to read. It
// returns false if there is no room.
func (s *Session) deliver(m *mqttmsg.Message, h *mqttstate.Hit, replayed bool, now int64) bool {
	if s.Out.MayRead != nil && !s.Out.MayRead(h.Name) {
		if h = s.directHit(m); replayed || h.Name == "" || !s.Out.MayRead(h.Name) {
			return true
		}
	}
	qos := min(m.QoS, h.QoS)
	if !s.hasRoom(qos > 0) || s.starves(m) {
		return false
	}
	p, expired := s.publishPacket(m, h, now)
	p.QoS, p.Retain = qos, replayed || m.Retain && h.Retain
	if qos > 0 { // as with mosquitto, a dropped message takes an id too
		p.ID = s.Out.nextID()
	}
	if expired || !s.fits(&p) {
		return true
	}
	if qos > 0 {
		d := &delivery{Inflight: mqttstate.Inflight{Position: m.Position, ID: p.ID, QoS: qos}, changed: true}
		if replayed {
			d.Retained = m.TopicName
		}
		s.Out.inflights, s.Saves.dirty = append(s.Out.inflights, d), true
	}
	if qos == 2 { // or another connection would send it under another id, and the client would take it twice
		s.sendAfterSave(&p)
	} else {
		s.sendInOrder(&p)
	}
	return true
}

func (s *Session) publishPacket(m *mqttmsg.Message, h *mqttstate.Hit, now int64) (p mqtt.Packet, expired bool) {
	left, expired := m.Lifetime(now)
	p = mqtt.Packet{Kind: mqtt.PUBLISH, Topic: h.Name, Payload: m.Payload}
	if s.Version != mqtt.V5 {
		return p, expired
	}
	p.Properties = m.Properties
	if _, limited := m.Properties.Find(mqtt.MessageExpiry); limited {
		if p.Properties = m.Properties.Without(mqtt.MessageExpiry); left > 0 {
			p.Properties = append(p.Properties, mqtt.Value{ID: mqtt.MessageExpiry, Number: left})
		}
	}
	for _, id := range h.IDs {
		p.Properties = append(slices.Clip(p.Properties), mqtt.Value{ID: mqtt.SubscriptionID, Number: id})
	}
	return p, expired
}

func (o *Outbound) nextID() uint16 {
	for {
		if o.lastID++; o.lastID != 0 && o.find(o.lastID) < 0 {
			return o.lastID
		}
	}
}

// find returns where a packet id is in flight, -1 if it is not.
func (o *Outbound) find(id uint16) int {
	return slices.IndexFunc(o.inflights, func(d *delivery) bool { return d.ID == id })
}

func (o *Outbound) markSent(d *delivery) {
	if d.unsent {
		d.unsent, o.unsent = false, o.unsent-1
	}
}

// OnAck takes PUBACK, PUBREC and PUBCOMP.
func (s *Session) OnAck(p *mqtt.Packet) {
	i := s.Out.find(p.ID)
	fits := i >= 0 && (s.Out.inflights[i].QoS == 1) == (p.Kind == mqtt.PUBACK) && (p.Kind != mqtt.PUBCOMP || s.Out.inflights[i].Released)
	received := p.Kind == mqtt.PUBREC && p.Code < mqtt.Unspecified
	switch {
	case fits:
		if s.Out.silentFor = 0; received {
			s.releaseDelivery(s.Out.inflights[i])
		} else {
			s.endDelivery(i)
		}
		s.pump()
	case i >= 0 && !s.Persistent(): // in a persistent session it may be meant for an earlier connection's use of the id
		s.OnClose(Unexpected(p.Kind))
	case received:
		s.sendInOrder(&mqtt.Packet{Kind: mqtt.PUBREL, ID: p.ID})
	}
}

// releaseDelivery sends PUBREL. After it the client forgets the packet id, so no connection may repeat the PUBLISH.
func (s *Session) releaseDelivery(d *delivery) {
	s.Out.markSent(d)
	d.Released, d.changed = true, true
	s.sendAfterSave(&mqtt.Packet{Kind: mqtt.PUBREL, ID: d.ID})
}

func (s *Session) endDelivery(i int) {
	d := s.Out.inflights[i]
	s.Out.markSent(d)
	if d.task != nil {
		s.fx.Acked = append(s.fx.Acked, d.task)
	}
	if d.stored && s.Persistent() {
		s.Saves.acked = append(s.Saves.acked, d.ID)
	}
	if s.Out.inflights, s.Saves.dirty = slices.Delete(s.Out.inflights, i, i+1), true; len(s.Out.inflights) == 0 {
		s.Out.inflights = nil
	}
}

// starves reports whether a message has to wait for room in the output of all clients. OnRoom then follows.
func (s *Session) starves(m *mqttmsg.Message) bool {
	if s.Output.Tight && len(m.Payload) > largeMessage || s.Output.LargeWaits && len(m.Payload) > UsualPacket {
		s.Output.starved, s.fx.Starved = true, len(m.Payload)
	}
	return s.Output.starved
}

// OnRoom ends that wait.
func (s *Session) OnRoom() {
	s.Output.starved = false
	s.pump()
}

// OnFlushed says that the output is taken.
func (s *Session) OnFlushed() { s.pump() }

// pump asks for what the client is to get next; see outbound.
func (s *Session) pump() {
	o := &s.Out
	for _, cur := range o.cursors {
		if cur.isDue() {
			cur.rewind()
		}
	}
	if s.Phase != Online || o.Reading || mqttmsg.FaultDeafSession && len(o.inflights) >= s.Window {
		return
	}
	for i := 0; o.unsent > 0; i++ {
		if i == len(o.inflights) { // the next connection counts them again
			s.fx.Broken = true
			s.OnClose(fmt.Errorf("client %.80q is owed %d messages that are not in flight", s.ID, o.unsent))
			return
		}
		switch d := o.inflights[i]; {
		case !d.unsent:
		case d.Released:
			o.markSent(d)
			s.sendInOrder(&mqtt.Packet{Kind: mqtt.PUBREL, ID: d.ID})
		default:
			if s.hasRoom(true) {
				o.Reading, s.fx.Resend = true, new(d.Inflight)
			}
			return
		}
	}
	if s.hasRoom(false) && slices.ContainsFunc(o.gaps, o.canCatchUp) {
		o.Reading, s.fx.CatchUp = true, true
		return
	}
	if !s.hasRoom(true) {
		return
	}
	s.fx.Offer, o.refused = append(s.fx.Offer, o.refused...), nil
	for _, cur := range o.cursors {
		if len(cur.Backlog) > 0 && cur.Backlog[0][0] < o.limit(cur) && !o.waits(cur) && !cur.blocked {
			o.Reading, s.fx.Read = true, &mqttmsg.Position{Log: cur.Log, Offset: cur.Backlog[0][0]}
			return
		}
	}
	if len(o.replays) > 0 {
		o.Reading, s.fx.Lookup = true, o.replays[0]
	}
}

// limit returns the offset from which the backlog of a partition waits for a replay.
func (o *Outbound) limit(cur *sessionCursor) record.Offset {
	if len(o.replays) == 0 || cur.generation == mqttmsg.Unmapped {
		return mqttmsg.EndOfLog
	}
	at, _ := mqttmsg.OffsetIn(o.replays[0].At, cur.Log)
	return at
}

// waits reports whether a partition of an older generation still has messages from before the connection.
func (o *Outbound) waits(cur *sessionCursor) bool {
	return o.mixed && slices.ContainsFunc(o.cursors, func(older *sessionCursor) bool {
		return older.generation < cur.generation && len(older.Backlog) > 0 && older.Backlog[0][0] < older.resumed
	})
}

// OnResend takes the message for an effects.Resend, nil if it is gone or the client may no longer have it.
func (s *Session) OnResend(id uint16, m *mqttmsg.Message, now int64) {
	s.Out.Reading = false
	defer s.pump()
	i := s.Out.find(id)
	if s.Phase != Online || i < 0 || !s.Out.inflights[i].unsent {
		return
	}
	d := s.Out.inflights[i]
	if m != nil {
		if s.starves(m) {
			return
		}
		h := s.match(m, d.Retained != "")
		if h.Name == "" { // the client has unsubscribed, which does not end a delivery
			h.Name = m.Name()
		}
		p, _ := s.publishPacket(m, &h, now) // nor does the message's expiry
		p.ID, p.QoS, p.Dup, p.Retain = d.ID, d.QoS, true, d.Retained != "" || m.Retain && h.Retain
		if s.fits(&p) {
			s.Out.markSent(d)
			s.sendInOrder(&p)
			return
		}
	}
	if d.QoS == 2 { // the client may hold the packet id, and would take the next message with it for a repetition
		s.releaseDelivery(d)
	} else {
		s.endDelivery(i)
	}
}

// OnRead takes the result of an effects.Read: the messages of a partition up to next.
func (s *Session) OnRead(from mqttmsg.Position, all []*mqttmsg.Message, next record.Offset, now int64) {
	s.Out.Reading = false
	defer s.pump()
	i := slices.IndexFunc(s.Out.cursors, func(cur *sessionCursor) bool { return cur.Log == from.Log })
	if s.Phase != Online || i < 0 {
		return
	}
	cur := s.Out.cursors[i]
	if len(cur.Backlog) > 0 && cur.Backlog[0][0] < from.Offset { // it was rewound during the read
		return
	}
	s.Out.cursors = append(slices.Delete(s.Out.cursors, i, i+1), cur) // partitions take turns
	next = min(next, s.Out.limit(cur))
	for _, m := range all {
		if m.Offset >= next {
			break
		}
		if cur.advance(m.Offset); len(cur.Backlog) == 0 || m.Offset < cur.Backlog[0][0] || m.IsLive() && !s.Out.owes(m) {
			continue
		}
		h := s.match(m, false)
		if h.Name != "" && (m.Offset >= cur.resumed || min(m.QoS, h.QoS) > 0) && !s.take(cur, m, &h, now) {
			next = m.Offset
		}
	}
	cur.advance(next)
	cur.changed = true
}

// match returns what the subscriptions say to a message of the log, or to a retained one. Its name is "" if none matches.
func (s *Session) match(m *mqttmsg.Message, replayed bool) (h mqttstate.Hit) {
	try := func(sub *mqttstate.Subscription) {
		if !replayed && (sub.BeginsAfter(m) || sub.NoLocal && m.From == s.ID) {
			return
		}
		if name := m.NameFor(sub.Filter.Filter); name != "" {
			h.Add(name, sub)
		}
	}
	if sub := s.Subs[m.TopicName]; sub != nil && mqttmsg.LogTopicOf(m.TopicName) == mqttmsg.MappedTopics {
		try(sub)
	}
	s.eachCandidate(m, try)
	return h
}

func (s *Session) startReplay(sub *mqttstate.Subscription, ends []mqttmsg.LogEnd) {
	r := &Replay{Sub: sub, Filter: sub.Filter.Filter, Offered: s.Out.Offered}
	for _, end := range ends {
		r.At = append(r.At, end.Position)
	}
	if n := len(s.Out.replays); n > 0 && slices.Equal(r.At, s.Out.replays[n-1].At) { // the filters of a packet share it
		r.At = s.Out.replays[n-1].At
	}
	s.Out.replays = append(s.Out.replays, r)
}

// OnRetained takes the result of an effects.Lookup. It leaves in the step what has no room.
func (s *Session) OnRetained(r *Replay, step *mqttstate.WalkStep, now int64) {
	s.Out.Reading = false
	defer s.pump()
	if s.Phase != Online || len(s.Out.replays) == 0 || s.Out.replays[0] != r {
		return
	}
	s.TouchSub(r.Filter)
	for len(step.Values) > 0 {
		var h mqttstate.Hit
		v := step.Values[0]
		if h.Add(v.TopicName, r.Sub); v.IsLoaded() && !s.deliver(v.Message, &h, true, now) {
			return
		}
		r.Sub.Pass(step, v)
		step.Values[0], step.Values = nil, step.Values[1:]
	}
	if r.Sub.Finish(step) {
		r.Sub.Replayed = true
		s.Out.replays[0], s.Out.replays = nil, s.Out.replays[1:]
	}
}
