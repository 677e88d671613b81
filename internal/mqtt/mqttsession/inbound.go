package mqttsession

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"edged/internal/mqtt/mqttmsg"
	"edged/internal/mqtt/mqttstate"
	"edged/record"
	"edged/transport/mqtt"
)

// Publish is a message of the client on its way into the log.
type Publish struct {
	mqttmsg.Message        // Offset is known once it is written
	PacketID        uint16 // 0 with QoS 0
	Partitions      int32  // of its log topic, when its partition was chosen
	// Refusable means that the client can get a reason code, and stays connected.
	Refusable bool

	// Identity is the producer id of a message that is written only once; else 0. The conn draws it for each QoS 2
	// message.
	Identity     int64
	maybeWritten bool // an earlier connection may have written it, so the log is searched first
	Found        bool // it has, at the message's position
	Dup          bool // the client says that it has sent it before
	Ticketed     bool // it may use a ticket: all nodes know those, and the connection had the session when it came

	Writer     *Publisher
	After      *Publisher     // its gathered messages are written first; only with an identity
	GatheredAt time.Time      // of a live message
	Charged    int64          // bytes of the server's write buffer
	Room       mqttstate.Room // reserved for its retained value
	Unretained bool           // there is no room, so it clears the value of its topic

	afterSave int64       // the update that has its identity
	done      bool        // written, refused or a duplicate
	Refusal   *mqtt.Error // nil if it is taken
	released  bool        // PUBREL came before PUBREC left
}

// Publisher is the source of publishes, as the appender knows it.
type Publisher struct {
	IsWill bool // it writes one will
	Rank   int64
	By     mqttstate.Principal
	// Aborted is set when one of its messages has failed, before done returns. The later ones are then not written: the
	// client sends all again, in order.
	Aborted  atomic.Bool
	Done     func(*Publish, error) // not called for live messages
	Gathered atomic.Int32          // live messages that are neither written nor given up
	// MayFreeRoom means that its messages under way may give back room for retained ones. Only the reader uses it.
	MayFreeRoom bool
}

// Inbound is the client's publishes. They are written and acknowledged in the order in which they came.
//
// Ordinary messages share the batches of their partition's queue, which keeps their order. A QoS 2 message of a
// persistent session is a batch of its own, so nothing else of the client is under way beside it. When a topic
// gets more partitions its keys move, so the first message after that waits for those before it.
type Inbound struct {
	queue      []*Publish // not acknowledged yet
	started    int        // queue[:started] are handed to the appender, or done
	writing    int        // of those, how many have no result yet
	exclusive  bool       // the one that is being written has an identity
	Unacked    int        // in queue, with QoS 1 or 2
	Aborted    bool
	searching  bool             // an effects.Search is under way
	partitions map[string]int32 // of the log topics that had several at the last write

	written []mqttmsg.Position // behind its last record in each partition

	Gathered            bool // some of its live messages are not written; the conn sets it
	drainAsked, drained bool // see effects.Drain

	open int // QoS 2 publishes that this connection has begun, and that are not released

	attempts   map[uint16]mqttstate.Received // QoS 2 publishes that may be in the log
	unreleased mqttstate.IDSet               // those that are, or that cannot come again by another connection
	Tickets    tickets
}

func (in *Inbound) load(state *mqttstate.SessionState) {
	in.unreleased = state.Unreleased
	for _, r := range state.Received {
		in.attempt(r)
	}
}

func (in *Inbound) attempt(r mqttstate.Received) {
	if in.attempts == nil {
		in.attempts = map[uint16]mqttstate.Received{}
	}
	in.attempts[r.ID] = r
}

func (in *Inbound) snapshot(u *mqttstate.Update, changed mqttstate.IDSet) {
	if u.Reset {
		changed = maps.Clone(in.unreleased)
		for id := range in.attempts {
			changed.Add(id)
		}
	}
	for id := range changed.All() {
		if r, ok := in.attempts[id]; ok {
			u.Received = append(u.Received, r)
		} else if in.unreleased.Has(id) {
			u.Received = append(u.Received, mqttstate.Received{ID: id})
		} else {
			u.Released = append(u.Released, id)
		}
	}
}

// awaitsSave reports whether a publish waits for an update behind the confirmed one.
func (in *Inbound) awaitsSave(confirmed int64) bool {
	return slices.ContainsFunc(in.queue[in.started:], func(p *Publish) bool { return p.afterSave > confirmed })
}

// wrote notes the position of a record of the client.
func (in *Inbound) wrote(at mqttmsg.Position) {
	in.written = slices.DeleteFunc(in.written, func(old mqttmsg.Position) bool { return old.TopicPartition == at.TopicPartition })
	in.written = append(in.written, mqttmsg.Position{Log: at.Log, Offset: at.Offset + 1})
}

// WrittenTo returns the offset behind the client's last record in a partition, 0 if it has none.
func (in *Inbound) WrittenTo(p mqttmsg.Log) record.Offset {
	end, _ := mqttmsg.OffsetIn(in.written, p)
	return end
}

// queued returns the QoS 2 publish with a packet id that is not acknowledged yet, nil if there is none.
func (in *Inbound) queued(id uint16) *Publish {
	for _, p := range slices.Backward(in.queue) {
		if p.QoS == 2 && p.PacketID == id {
			return p
		}
	}
	return nil
}

// TakesPublish reports whether another publish with QoS 1 or 2 may be handed in. A client that sends more is slowed down.
func (s *Session) TakesPublish() bool { return s.In.Unacked < Window }

// Settled reports whether all publishes of the client have their result.
func (s *Session) Settled() bool { return s.In.writing == 0 && s.In.started == len(s.In.queue) }

// OnPublish takes a PUBLISH. p.position is its partition and the end of that partition.
func (s *Session) OnPublish(p *Publish) {
	if p.QoS == 2 && p.Refusal == nil && !s.In.unreleased.Has(p.PacketID) && s.In.queued(p.PacketID) == nil {
		if s.In.open++; s.In.open > ReceiveMaximum && s.Version == mqtt.V5 {
			s.OnClose(&mqtt.Error{Code: mqtt.ReceiveMaximum, Text: fmt.Sprintf(
				"over %d publishes with QoS 2 are not released", ReceiveMaximum)})
		}
	}
	if s.Phase != Online {
		s.fx.Finished = append(s.fx.Finished, p)
		return
	}
	identity := p.Identity
	p.Identity, p.done = 0, p.Refusal != nil
	if p.QoS == 2 {
		s.receiveOnce(p, identity)
	}
	if p.done {
		s.fx.Finished = append(s.fx.Finished, p)
	}
	if s.In.queue = append(s.In.queue, p); p.QoS > 0 {
		s.In.Unacked++
	}
	s.advance()
}

// receiveOnce decides how a QoS 2 publish is written. The state log has its identity before the first attempt, as
// such or in a ticket. So any later connection repeats the write under the same one.
func (s *Session) receiveOnce(p *Publish, identity int64) {
	earlier, attempted := s.In.attempts[p.PacketID]
	if t := &s.In.Tickets; !attempted && !p.done && !s.In.unreleased.Has(p.PacketID) && t.inheritedCovers(p) {
		earlier, attempted = mqttstate.Received{ID: p.PacketID, Identity: t.inherited.Identity(p.PacketID), From: t.inherited.From}, true
		s.In.attempt(earlier)
		s.Saves.received.Add(p.PacketID)
	}
	s.In.Tickets.note(p, identity)
	switch {
	case s.In.unreleased.Has(p.PacketID), attempted && s.In.queued(p.PacketID) != nil:
		p.done, p.Refusal = true, nil
	case p.done:
		s.forgetReceived(p.PacketID)
	case attempted:
		p.Identity, p.maybeWritten = earlier.Identity, true
		if earlier.From.Topic == p.Topic && earlier.From.TopicID == p.TopicID {
			p.Partition = earlier.From.Partition // the topic may have grown, and only this partition knows the identity
		}
	case !s.Persistent() || mqttmsg.FaultQoS2Unsaved:
		s.In.unreleased.Add(p.PacketID)
	case s.ownCovers(p):
		p.Identity, p.afterSave = s.In.Tickets.own.Identity(p.PacketID), s.Saves.seq
		s.In.attempt(mqttstate.Received{ID: p.PacketID, Identity: p.Identity, From: p.Position})
		s.Saves.received.Add(p.PacketID)
	default:
		s.In.attempt(mqttstate.Received{ID: p.PacketID, Identity: identity, From: p.Position})
		s.Saves.received.Add(p.PacketID)
		p.Identity, p.afterSave = identity, s.requestSave()
	}
}

func (s *Session) forgetReceived(id uint16) {
	delete(s.In.attempts, id)
	if t := s.In.Tickets.inherited; t != nil {
		t.Spent.Add(id)
	}
	if s.In.unreleased.Remove(id); s.Persistent() {
		s.Saves.received.Add(id)
		s.Saves.dirty = true
	}
}

// advance starts the writes that may start, and sends the acknowledgements that are due.
func (s *Session) advance() {
	in := &s.In
	for ; in.started < len(in.queue); in.started++ {
		p := in.queue[in.started]
		if p.done {
			continue
		}
		moved := max(p.Partitions, 1) != max(in.partitions[p.Topic], 1)
		if p.afterSave > s.Saves.confirmed || in.writing > 0 && (in.exclusive || p.Identity != 0 || moved) {
			break
		}
		if p.maybeWritten && s.startSearch(p) {
			break
		}
		if moved {
			if in.partitions == nil {
				in.partitions = map[string]int32{}
			}
			in.partitions[p.Topic] = p.Partitions
		}
		in.writing, in.exclusive = in.writing+1, p.Identity != 0
		s.fx.Write = append(s.fx.Write, p)
	}
	for in.started > 0 && in.queue[0].done {
		p := in.queue[0]
		in.queue[0], in.started = nil, in.started-1
		if in.queue = in.queue[1:]; len(in.queue) == 0 {
			in.queue = nil
		}
		s.acknowledge(p)
	}
	if s.Phase == draining && (s.Settled() || mqttmsg.FaultWillOvertakes) {
		s.release()
	}
}

// Search asks where some attempts of earlier connections are in the log. A partition remembers only some hundred
// identities, so it may not recognise them.
type Search struct {
	mqttmsg.Position                   // where to begin; the result has how far it has come
	Wanted           []int64           // identities, the next one to be written first
	Ticket           *mqttstate.Ticket // instead of wanted: all identities of this ticket
	Found            map[int64]record.Offset
	// Skipped means that the search ended early, and that position is the end of the log.
	Skipped bool
}

// startSearch looks for a publish, and in the same pass for the attempts behind it. It reports whether the publish has to
// wait for that.
func (s *Session) startSearch(p *Publish) bool {
	own := s.In.attempts[p.PacketID]
	if own.Identity != p.Identity || own.From.Offset < 0 || own.From.TopicID == mqttmsg.NoTopic {
		return false
	}
	if !s.In.searching {
		s.In.searching, s.fx.Search = true, &Search{Position: own.From, Wanted: []int64{p.Identity}}
		for _, r := range s.In.attempts {
			if r.ID != own.ID && r.From.Log == own.From.Log && r.From.Offset >= own.From.Offset {
				s.fx.Search.Wanted = append(s.fx.Search.Wanted, r.Identity)
			}
		}
	}
	return true
}

// OnSearched takes the result of an effects.Search. Also after an error the attempts keep how far it has come, so no part
// of the log is read twice for them.
func (s *Session) OnSearched(result *Search, err error) {
	in := &s.In
	if in.searching = false; result.Ticket != nil {
		s.onInheritedSearched(result, err)
		return
	}
	for id, r := range in.attempts {
		if at, found := result.Found[r.Identity]; found {
			r.From.Offset = at
		} else if slices.Contains(result.Wanted, r.Identity) {
			r.From.Offset = max(r.From.Offset, result.Offset)
		}
		if r != in.attempts[id] {
			in.attempts[id], s.Saves.dirty = r, true
			s.Saves.received.Add(id)
		}
	}
	if err != nil {
		s.abortWrites()
		s.OnClose(fmt.Errorf("looking for an earlier attempt of a message: %w", err))
	} else if in.started < len(in.queue) {
		p := in.queue[in.started]
		at, found := result.Found[p.Identity]
		if p.maybeWritten, p.Found = false, found; found {
			p.Position = mqttmsg.Position{Log: result.Log, Offset: at}
		} else if result.Skipped { // or the next search would end early again, before this attempt
			p.afterSave = s.requestSave()
		}
	}
	s.advance()
}

func (s *Session) acknowledge(p *Publish) {
	if p.QoS == 0 {
		return
	}
	s.In.Unacked--
	ack := &mqtt.Packet{Kind: mqtt.PUBACK, ID: p.PacketID}
	if p.QoS == 2 {
		ack.Kind = mqtt.PUBREC
	}
	if p.Refusal != nil {
		if ack.Code = p.Refusal.Code; !s.NoReasons {
			ack.Properties = mqtt.Properties{{ID: mqtt.ReasonString, Text: p.Refusal.Text}}
		}
	}
	if s.send(ack); p.released {
		s.OnRelease(p.PacketID)
	}
}

// OnWritten takes the result of a write. A message with an error other than a refusal may be in the log or not. It gets
// no acknowledgement: the connection ends, and the client sends it again.
func (s *Session) OnWritten(p *Publish, err error) {
	s.In.writing--
	s.fx.Finished = append(s.fx.Finished, p)
	switch {
	case err == nil:
		if p.TopicName != "" && !strings.HasPrefix(p.TopicName, mqttmsg.KafkaPrefix) { // so the list is bounded by the mapped partitions
			s.In.wrote(p.Position)
		}
		if p.done = true; p.Identity != 0 && s.In.attempts[p.PacketID].Identity == p.Identity {
			s.forgetReceived(p.PacketID)
			s.In.unreleased.Add(p.PacketID)
		}
	case p.Refusable && errors.As(err, &p.Refusal):
		if p.done = true; p.QoS == 2 {
			s.In.open--
			s.forgetReceived(p.PacketID)
		}
	default:
		s.abortWrites()
		s.OnClose(fmt.Errorf("a message to %.80q was not written: %w", p.Key, err))
	}
	s.advance()
}

// abortWrites gives up the publishes that are not handed to the appender yet.
func (s *Session) abortWrites() {
	in := &s.In
	for _, p := range in.queue[in.started:] {
		if !p.done {
			s.fx.Finished = append(s.fx.Finished, p)
		}
	}
	in.queue, in.Aborted = in.queue[:in.started], true
}

// OnRelease takes PUBREL. After PUBCOMP the client may use the packet id for another message.
func (s *Session) OnRelease(id uint16) {
	if p := s.In.queued(id); p != nil {
		p.released = true
		return
	}
	s.In.open = max(s.In.open-1, 0)
	// An unknown id gets success, as from mosquitto: its PUBCOMP was lost, and MQTT.js fails the publish for any other code.
	s.forgetReceived(id)
	s.sendAfterSave(&mqtt.Packet{Kind: mqtt.PUBCOMP, ID: id})
}

// Batch returns a batch of this message alone.
func (p *Publish) Batch(producer int64) record.Batch {
	b := record.NewBuilder(record.None, record.MaxDecompressed)
	if producer != record.NoProducerID {
		b.SetProducer(producer, 0, 0)
	}
	b.Append(p.Time, p.Key, p.Payload, p.Headers()) // a packet is smaller than that
	return b.Build()
}

func (q *Search) FoundFirst() (found bool) {
	if len(q.Wanted) > 0 {
		_, found = q.Found[q.Wanted[0]]
	}
	return found
}
