package mqtt

import (
	"context"
	"slices"
	"strings"
	"time"

	"edged/internal/loss"
	"edged/internal/queue"
	"edged/record"
)

// This file finds out who waits for which records of a partition.

func sessionID(name string) queue.ID { return queue.ID{Kind: loss.Session, Name: name} }

// sessionReader returns what a session waits for with QoS 1 or 2.
func sessionReader(id string, cur cursor, subs []*subscription, flight []inflight) queue.Reader {
	r := queue.Reader{ID: sessionID(id), Ranges: [][2]record.Offset{{cur.next, endOfLog}}}
	for _, span := range cur.backlog {
		r.Ranges = append(r.Ranges, span)
	}
	for _, f := range flight {
		if f.partition == cur.partition && !f.Released {
			r.Ranges = append(r.Ranges, offsetRange{f.Offset, f.Offset + 1})
		}
	}
	for _, sub := range subs {
		if sub.QoS > 0 && !isShared(sub.Filter.Filter) {
			since, _ := offsetIn(sub.Since, cur.partition)
			r.Filters = append(r.Filters, queue.Filter{Filter: sub.Filter.Filter, Since: since, NoLocal: sub.NoLocal})
		}
	}
	return r
}

// reader returns what a stored session would read of a partition if it resumed.
func (s *sessionState) reader(id string, end logEnd, origin []position) queue.Reader {
	if !slices.ContainsFunc(s.Next, func(c checkpoint) bool { return c.partition == end.partition }) &&
		!slices.ContainsFunc(s.Subs, func(sub *subscription) bool { return end.readBy(logTopicOf(sub.Filter.Filter)) }) {
		return queue.Reader{}
	}
	at := s.resumeAt(end, false, origin)
	return sessionReader(id, at.cursor(), s.Subs, s.Flight)
}

// asSession returns a session that waits for the same messages as a shared subscription.
func (s *share) asSession(name string) *sessionState {
	sub, open := &subscription{}, slices.Clone(s.Left)
	sub.Filter.Filter, _ = splitShare(sharePrefix + name) // it was checked
	sub.QoS = 1
	for _, l := range s.Taken {
		open = append(open, l.span)
	}
	state := &sessionState{Subs: []*subscription{sub}}
	for _, at := range s.Next {
		var ranges []offsetRange
		for _, w := range open {
			if w.TopicPartition == at.TopicPartition {
				ranges = append(ranges, offsetRange{max(w.Offset, w.First), w.Until})
			}
		}
		cur := cursor{at.partition, backlogOf(ranges), at.Offset}
		state.Next = append(state.Next, cur.checkpoint())
	}
	return state
}

// Reads implements queue.Keeper.
func (k *keeper) Reads(src queue.Source) bool {
	select {
	case <-k.srv.opened:
	default:
		return true
	}
	h := k.srv.hub
	h.mu.Lock()
	defer h.mu.Unlock()
	t := h.table
	reads := h.topics[src.Topic] != nil || slices.ContainsFunc(t.packer.partitions, func(p partition) bool { return p.Topic == src.Topic })
	for _, e := range t.active {
		reads = reads || slices.ContainsFunc(e.Next, func(c checkpoint) bool { return c.Topic == src.Topic })
	}
	for _, s := range t.shares {
		reads = reads || slices.ContainsFunc(s.Next, func(p position) bool { return p.Topic == src.Topic })
	}
	return reads
}

// Online implements queue.Keeper.
func (k *keeper) Online(req queue.Request) queue.Online {
	h, p := k.srv.hub, partition(req.Source)
	out := queue.Online{Node: k.srv.self.Node, Boot: k.srv.self.Boot}
	h.mu.Lock()
	defer h.mu.Unlock()
	tl := h.tailOf(p.TopicPartition)
	if tl == nil || tl.partition != p || tl.next < 0 {
		return out
	}
	for _, conns := range h.conns {
		for _, c := range conns {
			if c.lock(); c.s.phase == online {
				out.Conns = append(out.Conns, c.s.owner.Conn)
				if r := c.s.reader(position{p, tl.next}); len(r.Filters) > 0 && r.Next(0) < req.Until {
					out.Readers = append(out.Readers, r)
				}
			}
			c.unlock()
		}
	}
	return out
}

// reader returns what a connection waits for. The hub has offered it all records before a position.
func (s *session) reader(offered position) queue.Reader {
	cur := cursor{partition: offered.partition, next: offered.Offset}
	for _, own := range s.out.cursors {
		if own.partition == cur.partition {
			cur.backlog, cur.next = own.backlog, max(cur.next, own.next)
		}
	}
	var flight []inflight
	for _, d := range s.out.inflights {
		if !d.shared && s.persistent() { // only a later connection reads it again
			flight = append(flight, d.inflight)
		}
	}
	subs := make([]*subscription, 0, len(s.subs))
	for _, sub := range s.subs {
		subs = append(subs, sub)
	}
	return sessionReader(s.id, cur, subs, flight)
}

// audience is the readers that wait for records of a partition before an offset.
type audience struct {
	position
	mapped     bool
	disk, free int64 // see queue.Survey
	readers    []*queue.Reader
	filters    trie[audienceFilter]
	found      map[queue.ID]bool // used by waitingFor
}

type audienceFilter struct {
	*queue.Reader
	*queue.Filter
}

// anySubscription fills a trie whose subscribers carry their options themselves.
var anySubscription = &subscription{}

func (s *Server) newAudience(until position) *audience {
	return &audience{position: until, mapped: s.hub.wasMapped(until.Topic), found: map[queue.ID]bool{}}
}

func (a *audience) add(all ...queue.Reader) {
	for _, r := range all {
		if len(r.Filters) == 0 || r.Next(0) >= a.Offset {
			continue
		}
		a.readers = append(a.readers, &r)
		for i, f := range r.Filters {
			a.filters.add(f.Filter, audienceFilter{&r, &r.Filters[i]}, anySubscription)
		}
	}
}

// next returns the first offset at or after from that a reader waits for, at most the end of the audience.
func (a *audience) next(from record.Offset) record.Offset {
	next := a.Offset
	for _, r := range a.readers {
		next = min(next, r.Next(from))
	}
	return next
}

// waitingFor returns the readers that would get a record.
func (a *audience) waitingFor(r *record.Record) (readers []*queue.Reader) {
	m := messageOf(r, a.partition, a.mapped)
	if _, expired := m.lifetime(time.Now().UnixMilli()); expired {
		return nil
	}
	clear(a.found)
	a.filters.matchRecord(a.Topic, m.recordKey(), m.topic, func(f audienceFilter, _ *subscription, _ string) {
		wants := m.qos > 0 && m.Offset >= f.Since && (!f.NoLocal || m.from != f.ID.Name)
		if f.ID.Kind == loss.Bridge {
			wants = !strings.HasPrefix(m.from, bridgeClient)
		}
		if wants && !a.found[f.ID] && f.Next(m.Offset) == m.Offset {
			readers, a.found[f.ID] = append(readers, f.Reader), true
		}
	})
	return readers
}

// audienceOf returns all readers of the cluster that wait for records before a position. It reads the table after the
// survey, so a session that moves meanwhile is in one of them.
func (k *keeper) audienceOf(ctx context.Context, until position) (*audience, error) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	h := k.srv.hub
	survey, err := k.survey(ctx, queue.Request{Source: queue.Source(until.partition), Until: until.Offset})
	if err == nil {
		err = h.syncTopic(ctx, h.permanent[StateTopic])
	}
	if err != nil {
		return nil, err
	}
	a, connected := k.srv.newAudience(until), map[owner]bool{}
	a.disk, a.free = survey.Disk, survey.Free
	a.add(survey.Bridges...)
	for _, node := range survey.Online {
		a.add(node.Readers...)
		for _, number := range node.Conns {
			connected[owner{process{node.Node, node.Boot}, number}] = true
		}
	}
	end := logEnd{until, h.permanent[until.Topic] != nil}
	h.mu.Lock()
	sessions, origin := h.table.copySessions(), h.table.origins[until.Topic]
	for name, s := range h.table.shares {
		if len(s.Nodes) > 0 || h.table.subscribed(sharePrefix+name) {
			a.add(s.asSession(name).reader(sharePrefix+name, end, origin))
		}
	}
	h.mu.Unlock()
	for id, s := range sessions.all {
		if !connected[s.Owner] {
			a.add(s.reader(id, end, origin))
		}
	}
	return a, nil
}
