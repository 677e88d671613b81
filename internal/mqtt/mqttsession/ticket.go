package mqttsession

import (
	"fmt"
	"maps"

	"edged/client"
	"edged/internal/mqtt/mqttmsg"
	"edged/internal/mqtt/mqttstate"
	"edged/record"
)

const (
	// ticketLife is how long after its position was read a ticket is used. So search does not end before its messages.
	ticketLife = SearchPeriod / 2
	// TicketSettles is after how long no write of a lost connection reaches the log any more.
	TicketSettles = 2 * mqttmsg.AppendTimeout
)

// tickets is the tickets of a connection. It issues none while it has an inherited one.
type tickets struct {
	next *mqttstate.Ticket // the pattern for the next update, from the last QoS 2 publish
	own  *mqttstate.Ticket // of the last update

	// inherited is the ticket of a connection that was lost. The log is searched for its messages at once, and again after
	// TicketSettles. The second search ends it. In between, a publish that it may cover gets its identity.
	inherited   *mqttstate.Ticket
	searched    bool
	checkpoints int  // since it was inherited
	Settled     bool // TicketSettles is over; the conn sets it if the session was away for so long
}

// note makes a publish the pattern for the next ticket. drawn is a random identity.
func (t *tickets) note(p *Publish, drawn int64) {
	if p.Ticketed && p.Offset >= 0 && p.TopicID != mqttmsg.NoTopic {
		t.next = &mqttstate.Ticket{Base: drawn, From: p.Position, Partitions: p.Partitions, Time: p.Time}
	}
}

// issue returns the ticket for an update, nil if it has none.
func (t *tickets) issue(u *mqttstate.Update) *mqttstate.Ticket {
	t.own = nil
	switch {
	case t.inherited != nil:
		stored := *t.inherited
		stored.Spent = maps.Clone(stored.Spent)
		return &stored
	case t.next != nil && !u.End:
		t.own = new(*t.next)
		t.own.Base = record.FirstKeyedProducer | (t.next.Base+u.Seq<<16)&(record.FirstKeyedProducer/2-1)
	}
	return t.own
}

// ownCovers reports whether a new publish may use the ticket of the last update.
func (s *Session) ownCovers(p *Publish) bool {
	t := s.In.Tickets.own
	return t != nil && p.Ticketed && !s.Saves.reset && !s.Saves.received.Has(p.PacketID) &&
		p.Log == t.From.Log && p.Partitions == t.Partitions &&
		p.Time >= t.Time && p.Time-t.Time < ticketLife.Milliseconds()
}

// inheritedCovers reports whether the write of a publish by a lost connection may still be under way.
func (t *tickets) inheritedCovers(p *Publish) bool {
	old := t.inherited
	if old == nil || old.Spent.Has(p.PacketID) || old.From.Topic != p.Topic || old.From.TopicID != p.TopicID ||
		client.PartitionForKey(p.Key, max(old.Partitions, 1)) != old.From.Partition {
		return false
	}
	return p.Partition == old.From.Partition || p.Dup // if the topic has grown, a new message goes where its key is now
}

// KnowsAttempts reports whether the session has an attempt for each publish that a lost connection had written.
func (s *Session) KnowsAttempts() bool { return s.In.Tickets.inherited == nil || s.In.Tickets.searched }

// inherit takes the ticket of a stored session, which may be nil.
func (s *Session) inherit(stored *mqttstate.Ticket) {
	if stored != nil {
		s.In.Tickets.inherited = new(*stored)
		s.In.Tickets.inherited.Spent = maps.Clone(stored.Spent)
		s.searchInherited()
	}
}

// ageInherited counts a checkpoint, and starts the last search when that is due.
func (s *Session) ageInherited() {
	t := &s.In.Tickets
	if t.inherited == nil {
		return
	}
	if t.checkpoints++; t.checkpoints > int(TicketSettles/mqttmsg.CheckpointEvery) && !s.In.searching {
		t.Settled = true
		s.searchInherited()
	}
}

func (s *Session) searchInherited() {
	t := s.In.Tickets.inherited
	s.In.searching, s.fx.Search = true, &Search{Position: t.From, Ticket: &mqttstate.Ticket{Base: t.Base}}
}

// onInheritedSearched makes attempts of the messages that were found.
func (s *Session) onInheritedSearched(result *Search, err error) {
	in, t := &s.In, &s.In.Tickets
	for identity, at := range result.Found {
		id := t.inherited.PacketID(identity)
		if _, known := in.attempts[id]; !known && !in.unreleased.Has(id) && !t.inherited.Spent.Has(id) {
			in.attempt(mqttstate.Received{ID: id, Identity: identity, From: mqttmsg.Position{Log: result.Log, Offset: at}})
			s.Saves.received.Add(id)
		}
	}
	t.inherited.From.Offset, t.searched, s.Saves.dirty = result.Offset, err == nil, true
	if err != nil {
		s.OnClose(fmt.Errorf("looking for the messages of an earlier connection: %w", err))
	} else if t.Settled {
		t.inherited = nil
	}
	s.advance()
}
