package mqttsession

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"edged/internal/mqtt/mqttmsg"
	"edged/internal/mqtt/mqttstate"
	"edged/internal/mqtt/queue"
	"edged/record"
	"edged/transport/mqtt"
)

// phase is the state of a session. It only moves forward.
type phase uint8

const (
	// Claiming: the connection waits for the session. It sends nothing and saves nothing.
	Claiming phase = iota
	// Online: the state is loaded, and CONNACK is the first packet in the output.
	Online
	// draining: the connection is gone, and what the client has published is still being written.
	draining
	// releasing: all of that is written or given up, and the last update is being written. The will follows that
	// update, so it never overtakes a message.
	releasing
	// Closed: nothing is left to do.
	Closed
)

// Session is the state machine of one connection and its session. It has no clock, no lock and no I/O. Its events are
// the methods that begin with "On". It answers with bytes in its output, and with effects for its conn to carry out.
//
// A persistent session sends no packet that a later connection could contradict before the state log has what the
// packet stands for: SUBACK, UNSUBACK, PUBREL, PUBCOMP and a PUBLISH with QoS 2. All else is saved lazily, which can
// only repeat QoS 1 messages.
type Session struct {
	Phase phase
	Terms
	superseded bool
	Reason     error // why the connection ended

	Subs     map[string]*mqttstate.Subscription
	wildcard []*mqttstate.Subscription // those of subs that no lookup by topic finds, without shared ones; sorted by filter
	Reads    map[string]int            // subscriptions by LogTopicOf, without shared ones
	Text     int                       // bytes of the filters

	In     Inbound
	Out    Outbound
	Output Output
	Saves  Saves
	fx     effects
}

// Terms are what CONNECT has settled.
type Terms struct {
	ID        string
	Owner     mqttstate.Owner
	Version   byte
	KeepAlive time.Duration // with the standard's half on top
	Expiry    uint32        // seconds; with 0 the session ends with the connection
	MaxExpiry uint32        // the most that DISCONNECT may set
	Listed    bool          // the table has the session
	HasWill   bool
	Bridge    bool // the client is a broker, which gets no message back and all retain flags as published
	Window    int  // unacknowledged messages that the client takes
	MaxPacket int  // bytes that it takes; 0: any
	Aliases   int  // topic aliases that it takes
	NoReasons bool // it wants no reason strings in acknowledgements
}

// effects is what the session's conn has to do after an event.
type effects struct {
	Write    []*Publish          // append these, in this order
	Search   *Search             // look in the log, and call OnSearched
	Finished []*Publish          // release their memory
	Read     *mqttmsg.Position   // read from here, and call OnRead
	Resend   *mqttstate.Inflight // find this message, and call OnResend
	Lookup   *Replay             // find its next retained messages, and call OnRetained
	CatchUp  bool                // call OnCatchUp
	Drain    bool                // have its live messages written, and call OnDrained
	Missed   bool                // report that it has lost live messages
	Acked    []*ShareTask        // these are done
	Returned []*ShareTask        // give these to another member
	Offer    []TaskSource        // these may offer their messages again
	Save     bool                // call snapshot, write the update, and call OnSaved
	HangUp   bool                // close the connection behind the output
	Broken   bool                // report that Reason is a broken invariant
	Starved  int                 // call OnRoom when all clients have room for a message of this size
	Stalled  int                 // warn that the client does not acknowledge so many messages
	Sent     int64               // messages, for the metrics
	Packets  int64               // the same for packets of all kinds
	Payload  int64               // the same for the bytes in payloads
}

// Saves tracks what the state log has of the session. At most one update is under way.
type Saves struct {
	seq       int64 // of the last snapshot
	confirmed int64 // of the last update that took effect
	wanted    bool  // an update is asked for
	dirty     bool  // something has changed that nothing waits for
	reset     bool  // the next update holds the whole state
	last      bool  // the last snapshot ends the connection
	// InParts is set by the conn before a snapshot, if the cluster knows Update.KeepSubs. An update then has no more
	// subscriptions than fit a record, and the next ones have the rest.
	InParts  bool
	underWay []string // the filters of the last snapshot, until its result is known

	// What has changed since the last snapshot. Cursors and messages in flight have flags of their own.
	subs      map[string]struct{}
	received  mqttstate.IDSet
	acked     []uint16
	untracked []record.TopicPartition
}

// ErrLeft ends a connection without a DISCONNECT: the client has closed it, or has not said that it speaks MQTT.
var ErrLeft = errors.New("the client left")

// ErrTakenOver ends a connection that has lost its session.
var ErrTakenOver = &mqtt.Error{Code: mqtt.TakenOver, Text: "another connection has the same client id"}

// TakeEffects returns the effects of the events since its last call.
func (s *Session) TakeEffects() (fx effects) {
	fx, s.fx = s.fx, effects{}
	return fx
}

// Persistent reports whether the session outlives its connection.
func (s *Session) Persistent() bool { return s.Expiry > 0 }

// OnLoaded takes the session's state and accepts the connection. The checkpoints of state have the topic ids of ends.
// rebased means that it differs from what the table has.
func (s *Session) OnLoaded(connack *mqtt.Packet, state *mqttstate.SessionState, rebased bool, ends []mqttmsg.LogEnd) {
	if s.Phase != Claiming {
		return
	}
	s.Phase = Online
	for _, sub := range state.Subs {
		s.AddSub(new(*sub))
	}
	s.In.load(state)
	s.inherit(state.Ticket)
	s.Out.load(state, ends)
	for _, sub := range state.Subs {
		if !sub.Replayed && !mqttmsg.IsShared(sub.Filter.Filter) {
			s.startReplay(s.Subs[sub.Filter.Filter], ends)
		}
	}
	s.Saves.reset, s.Saves.dirty = rebased, rebased
	if mqttmsg.FaultPublishBeforeConnack && len(s.Out.inflights) > 0 {
		s.send(&mqtt.Packet{Kind: mqtt.PUBLISH, Topic: "early"})
	}
	s.send(connack)
	s.pump()
}

// OnSubscribe puts subscriptions in force behind ends. A subscription has Replayed set if no retained message matches.
func (s *Session) OnSubscribe(suback *mqtt.Packet, subs []*mqttstate.Subscription, ends []mqttmsg.LogEnd) {
	for _, sub := range subs {
		filter := sub.Filter.Filter
		old := s.Subs[filter]
		sub.Replayed = sub.Replayed || sub.RetainHandling == 2 || sub.RetainHandling == 1 && old != nil || mqttmsg.IsShared(filter)
		if old != nil {
			if sub.Since, sub.LiveSince = old.Since, old.LiveSince; old.QoS == 0 {
				sub.Since = s.Out.notBeforeResume(old.Since)
			}
			if sub.Replayed && !old.Replayed { // it is still owed those of the first SUBSCRIBE
				sub.Replayed, sub.WalkPoint = false, old.WalkPoint
			}
			s.removeSub(old)
		} else if !mqttmsg.IsShared(filter) {
			if sub.Since = s.Out.beginOfNewSub(mqttmsg.LogTopicOf(filter), ends); len(s.Out.gaps) > 0 {
				sub.LiveSince = s.Out.Offered
			}
		}
		s.AddSub(sub)
		s.TouchSub(filter)
		if !sub.Replayed {
			s.startReplay(sub, ends)
		}
	}
	s.track(ends)
	s.sendAfterSave(suback)
	s.pump()
}

// OnUnsubscribe ends the subscriptions of a packet.
func (s *Session) OnUnsubscribe(p *mqtt.Packet) {
	unsuback := &mqtt.Packet{Kind: mqtt.UNSUBACK, ID: p.ID}
	for _, f := range p.Filters {
		code := mqtt.NoSubscription
		if s.Subs[f.Filter] != nil {
			code = mqtt.Success
			s.OnRevoked(f.Filter)
		}
		unsuback.Codes = append(unsuback.Codes, code)
	}
	s.sendAfterSave(unsuback)
	s.pump()
}

// OnRevoked ends a subscription that the session has.
func (s *Session) OnRevoked(filter string) {
	s.removeSub(s.Subs[filter])
	s.TouchSub(filter)
	s.returnTasks(filter)
	s.pump()
}

func (s *Session) AddSub(sub *mqttstate.Subscription) {
	if s.Subs == nil {
		s.Subs, s.Reads = map[string]*mqttstate.Subscription{}, map[string]int{}
	}
	filter := sub.Filter.Filter
	s.Text += len(filter)
	if s.Subs[filter] = sub; mqttmsg.IsShared(filter) {
		return
	}
	logTopic := mqttmsg.LogTopicOf(filter)
	if s.Reads[logTopic]++; logTopic != mqttmsg.MappedTopics || mqttmsg.HasWildcard(filter) {
		mqttstate.PutSub(&s.wildcard, sub)
	}
}

func (s *Session) removeSub(sub *mqttstate.Subscription) {
	filter := sub.Filter.Filter
	s.Text -= len(filter)
	if delete(s.Subs, filter); mqttmsg.IsShared(filter) {
		return
	}
	logTopic := mqttmsg.LogTopicOf(filter)
	if s.Reads[logTopic]--; s.Reads[logTopic] == 0 {
		delete(s.Reads, logTopic)
	}
	mqttstate.DeleteSub(&s.wildcard, filter)
	if !sub.Replayed {
		s.Out.replays = slices.DeleteFunc(s.Out.replays, func(r *Replay) bool { return r.Sub == sub })
	}
}

// TouchSub notes that a subscription has changed or ended.
func (s *Session) TouchSub(filter string) {
	if !s.Persistent() {
		return
	}
	if s.Saves.subs == nil {
		s.Saves.subs = map[string]struct{}{}
	}
	s.Saves.subs[filter], s.Saves.dirty = struct{}{}, true
}

// OnPing answers PINGREQ.
func (s *Session) OnPing() { s.send(&mqtt.Packet{Kind: mqtt.PINGRESP}) }

// OnDisconnect takes DISCONNECT.
func (s *Session) OnDisconnect(p *mqtt.Packet) {
	if v, ok := p.Properties.Find(mqtt.SessionExpiry); ok {
		if !s.Persistent() && v.Number > 0 {
			s.OnClose(&mqtt.Error{Code: mqtt.ProtocolError, Text: "DISCONNECT sets a session expiry, but CONNECT had none"})
			return
		}
		s.Expiry = min(v.Number, s.MaxExpiry)
	}
	if p.Code == mqtt.Success {
		s.HasWill = false
	}
	s.OnClose(ErrLeft)
}

// OnWillRevoked takes the will away: the client may no longer publish it.
func (s *Session) OnWillRevoked() { s.HasWill = false }

// OnClose ends the connection. The client gets the reason, unless that is ErrLeft.
func (s *Session) OnClose(reason error) {
	if s.Phase > Online {
		return
	}
	s.Reason, s.fx.HangUp = reason, true
	s.Output.dropHeld()
	if !errors.Is(reason, ErrLeft) {
		s.sendReason(reason)
	}
	if s.Phase == Claiming && !(mqttmsg.FaultWipedSession && s.Listed) {
		s.Phase = Closed // the janitor ends a claim that took effect
		return
	}
	s.Saves.reset = s.Saves.reset || s.Phase == Claiming
	s.Phase = draining
	s.returnTasks("")
	s.advance()
}

// OnSuperseded says that the next connection waits for this one. If that will take time, an update tells it so.
func (s *Session) OnSuperseded() {
	if !s.superseded && (s.Phase == Online || s.Phase == draining) && (!s.Settled() || s.In.Gathered) {
		s.superseded = true
		s.requestSave()
	}
}

// OnFenced says that another connection has the session and no longer waits for this one. Nothing more is written.
func (s *Session) OnFenced(reason error) {
	s.abortWrites()
	s.OnClose(reason)
	s.advance()
}

// release ends the draining phase, once the client's live messages are written too.
func (s *Session) release() {
	switch {
	case !s.Listed:
		s.Phase = Closed
	case s.In.drainAsked && !s.In.drained:
	case s.In.Gathered && !s.In.drained && !mqttmsg.FaultWillOvertakes:
		s.In.drainAsked, s.fx.Drain = true, true
	default:
		s.Phase = releasing
		s.requestSave()
	}
}

// OnDrained answers effects.Drain: the live messages are written, or have to wait for the end of an outage.
func (s *Session) OnDrained() {
	s.In.drained = true
	s.advance()
}

// stallCheckpoints is after how many checkpoints without an acknowledgement a client counts as stalled.
const stallCheckpoints = 7

// OnCheckpoint is the timer for lazy saves, and for clients that stall.
func (s *Session) OnCheckpoint() {
	if s.Phase != Online {
		return
	}
	if s.ageInherited(); s.Persistent() && s.Saves.dirty {
		s.requestSave()
	}
	if len(s.Out.gaps) > 0 {
		s.Out.retryGaps()
		s.pump()
	}
	if len(s.Out.inflights) > s.Out.unsent {
		if s.Out.silentFor++; s.Out.silentFor == stallCheckpoints {
			s.fx.Stalled = len(s.Out.inflights)
		}
	}
}

// requestSave asks for an update, and returns its sequence number.
func (s *Session) requestSave() int64 {
	s.Saves.wanted, s.fx.Save = true, true
	return s.Saves.seq + 1
}

// Snapshot returns what has changed since the last one, nil if no update is wanted. OnSaved has to follow an update.
func (s *Session) Snapshot(ends []mqttmsg.LogEnd) *mqttstate.Update {
	if !s.Saves.wanted || s.Phase == Claiming || s.Phase == Closed {
		return nil
	}
	u := &mqttstate.Update{Owner: s.Owner, Seq: s.Saves.seq + 1, Reset: s.Saves.reset}
	var taken []string
	var left map[string]struct{}
	if s.Persistent() {
		s.track(ends)
		taken, left = s.snapshotSubs(u)
		s.In.snapshot(u, s.Saves.received)
		// An index may have moved the stored checkpoints by the old subscriptions, so new ones replace all.
		s.Out.snapshot(u, u.Reset || len(u.Subs) > 0)
		u.Acked, u.Untracked = s.Saves.acked, s.Saves.untracked
	}
	if s.Phase == releasing && len(left) == 0 {
		u.End, u.Expiry, u.NoWill = true, new(s.Expiry), !s.HasWill
	}
	if s.Persistent() {
		u.Ticket = s.In.Tickets.issue(u)
	}
	s.Saves = Saves{seq: u.Seq, confirmed: s.Saves.confirmed, last: u.End, subs: left, underWay: taken}
	if len(left) > 0 { // the packets that are held wait for the last part
		s.Saves.dirty = true
		s.requestSave()
	} else {
		s.Output.saving()
	}
	return u
}

// snapshotSubs adds changed subscriptions to an update. It returns their filters, and those that did not fit.
func (s *Session) snapshotSubs(u *mqttstate.Update) (taken []string, left map[string]struct{}) {
	filters := maps.Keys(s.Saves.subs)
	if u.KeepSubs = u.Reset && s.Saves.InParts; u.Reset && !u.KeepSubs {
		filters = maps.Keys(s.Subs)
	}
	bytes := 0
	taken = slices.Sorted(filters)
	for i, filter := range taken {
		if s.Saves.InParts && bytes > mqttstate.MaxSubsBytes {
			for _, done := range taken[:i] {
				delete(s.Saves.subs, done)
			}
			return taken[:i], s.Saves.subs
		}
		if sub := s.Subs[filter]; sub != nil {
			u.Subs, bytes = append(u.Subs, new(*sub)), bytes+sub.EncodedBytes()
		} else {
			u.Unsubs, bytes = append(u.Unsubs, filter), bytes+3+6*len(filter)
		}
	}
	if u.Reset && !u.KeepSubs { // after a failure, the next update may have to name those that have ended
		taken = slices.AppendSeq(taken, maps.Keys(s.Saves.subs))
	}
	return taken, nil
}

// awaitsSave reports whether a packet or a write waits for an update.
func (s *Session) awaitsSave() bool { return s.Output.holds() || s.In.awaitsSave(s.Saves.confirmed) }

// OnSaved takes the result of the last snapshot's update. held says whether the connection still had the session after
// it. An update with an error may have taken effect or not.
func (s *Session) OnSaved(held bool, err error) {
	if !held {
		s.In.Tickets.own = nil
	}
	underWay := s.Saves.underWay
	s.Saves.underWay = nil
	switch {
	case err != nil:
		for _, filter := range underWay {
			s.TouchSub(filter)
		}
		s.Saves.reset, s.Saves.dirty = true, true
		if s.Phase == releasing {
			s.requestSave()
		} else if s.awaitsSave() {
			s.OnFenced(fmt.Errorf("the session was not stored: %w", err))
		}
	case s.Saves.last:
		s.Phase = Closed
	case !held && s.awaitsSave():
		s.OnFenced(ErrTakenOver)
	default:
		s.Saves.confirmed = s.Saves.seq
		s.Output.saved()
		s.advance()
	}
}

// Reader returns what a connection waits for. The hub has offered it all records before a position.
func (s *Session) Reader(offered mqttmsg.Position) queue.Reader {
	cur := mqttmsg.Cursor{Log: offered.Log, Next: offered.Offset}
	for _, own := range s.Out.cursors {
		if own.Log == cur.Log {
			cur.Backlog, cur.Next = own.owed().Backlog, max(cur.Next, own.Next)
		}
	}
	var flight []mqttstate.Inflight
	for _, d := range s.Out.inflights {
		if !d.shared && s.Persistent() { // only a later connection reads it again
			flight = append(flight, d.Inflight)
		}
	}
	subs := make([]*mqttstate.Subscription, 0, len(s.Subs))
	for _, sub := range s.Subs {
		subs = append(subs, sub)
	}
	return mqttstate.SessionReader(s.ID, cur, subs, flight)
}

// OnSystem sends the values that the client does not have. A subscription in begun gets all of its values as retained
// messages. A value that finds no room is sent with the next ones.
func (s *Session) OnSystem(all []*mqttmsg.Message, begun []*mqttstate.Subscription, now int64) {
	for _, m := range all {
		h := s.match(m, true)
		if h.Name == "" {
			continue
		}
		if s.Out.system == nil {
			s.Out.system = map[string]string{}
		}
		for _, sub := range begun {
			if !mqtt.Match(sub.Filter.Filter, m.TopicName) {
				continue
			}
			if delete(s.Out.system, m.TopicName); sub.RetainHandling == 2 {
				s.Out.system[m.TopicName] = string(m.Payload)
			}
		}
		if had, sent := s.Out.system[m.TopicName]; had != string(m.Payload) && s.deliver(m, &h, !sent, now) {
			s.Out.system[m.TopicName] = string(m.Payload)
		}
	}
}
