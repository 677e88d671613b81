package mqtt

import (
	"context"
	"encoding/json"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"time"

	"edged/record"
	"edged/transport/mqtt"
)

// sharePrefix begins a shared subscription: $share/GROUP/FILTER. Each message goes to one of its members, whichever node
// they are on. A node whose members have room takes the next messages by a record in the log of the table: of several
// nodes the first one has them. What a member has not acknowledged when it leaves goes to another.
const sharePrefix = "$share/"

// shareBatch is how many messages a node takes at a time.
const shareBatch = 20

// splitShare returns the filter of a shared subscription.
func splitShare(full string) (filter string, shared bool, err error) {
	rest, shared := strings.CutPrefix(full, sharePrefix)
	if !shared {
		return full, false, nil
	}
	group, filter, ok := strings.Cut(rest, "/")
	if !ok || group == "" || strings.ContainsAny(group, "+#") || mqtt.CheckFilter(filter) != nil {
		return "", true, &mqtt.Error{Code: mqtt.BadFilter, Text: "a shared subscription is $share/GROUP/FILTER"}
	}
	return filter, true, nil
}

// pool is the members of a shared subscription that are on this node.
//
// Goroutine: run, until there is no member.
type pool struct {
	s            *Server
	name, filter string
	wake         chan struct{}
	joined       chan struct{} // closed when the cluster knows that there are members here

	known bool // it was closed before

	mu      sync.Mutex // taken after that of a session
	members []member
	turn    int
	ready   []*task // taken, and given to nobody yet
	open    map[span]int
	done    []span // to be told to the cluster
}

type member struct {
	*session
	sub *subscription
}

// task is a message that this node has taken.
type task struct {
	*message
	pool *pool
	of   span
}

func (p *pool) poke() {
	select {
	case p.wake <- struct{}{}:
	default:
	}
}

// join makes a client a member. It waits until the cluster knows.
func (s *Server) join(ctx context.Context, c *session, sub *subscription) error {
	name := strings.TrimPrefix(sub.Filter.Filter, sharePrefix)
	filter, _, _ := splitShare(sub.Filter.Filter)
	s.hub.mu.Lock()
	p := s.hub.pools[name]
	if p == nil {
		p = &pool{s: s, name: name, filter: filter, wake: make(chan struct{}, 1), joined: make(chan struct{}), open: map[span]int{}}
		s.hub.pools[name] = p
		s.hub.filters += poolCost
		s.running.Go(func() { p.run(s.ctx) })
	}
	p.mu.Lock()
	p.members = slices.DeleteFunc(p.members, func(m member) bool { return m.session == c })
	p.members = append(p.members, member{c, sub})
	joined := p.joined
	p.mu.Unlock()
	s.hub.mu.Unlock()
	p.poke()
	select {
	case <-joined:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// quit ends a membership. What the client has not acknowledged goes to others. The hub's mu and that of the client are held.
func (h *hub) quit(c *session, full string) {
	p := h.pools[strings.TrimPrefix(full, sharePrefix)]
	if p == nil {
		return
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.members = slices.DeleteFunc(p.members, func(m member) bool { return m.session == c })
	c.flight = slices.DeleteFunc(c.flight, func(f flying) bool {
		if f.task == nil || f.task.pool != p {
			return false
		}
		p.ready = append(p.ready, f.task)
		return true
	})
	p.poke()
}

// finish marks a message as acknowledged.
func (t *task) finish() {
	p := t.pool
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.open[t.of]--; p.open[t.of] <= 0 {
		delete(p.open, t.of)
		p.done = append(p.done, t.of)
	}
	p.poke()
}

// run takes messages for the members while they have room.
func (p *pool) run(ctx context.Context) {
	by := run{p.s.cfg.Node, p.s.cfg.Boot}
	scanned := map[record.TopicPartition]record.Offset{}
	for ctx.Err() == nil {
		var err error
		switch {
		case !isClosed(p.joined):
			if err = p.enter(ctx, by); err == nil {
				p.known = true
				close(p.joined)
			}
		case p.give():
			if p.left(ctx, by) {
				return
			}
			var more bool
			if more, err = p.take(ctx, by, scanned); more {
				continue
			}
		}
		if err != nil {
			pause(ctx)
			continue
		}
		p.mu.Lock()
		done := p.done
		p.done = nil
		p.mu.Unlock()
		if len(done) > 0 {
			if _, err := p.s.move(ctx, p.name, move{By: by, Done: done}); err != nil {
				p.mu.Lock()
				p.done = append(p.done, done...)
				p.mu.Unlock()
			}
			continue
		}
		select {
		case <-p.wake:
		case <-ctx.Done():
		}
	}
}

func isClosed(c chan struct{}) bool {
	select {
	case <-c:
		return true
	default:
		return false
	}
}

// enter tells the cluster that there are members here. A subscription that nobody has begins now.
func (p *pool) enter(ctx context.Context, by run) error {
	if err := p.s.source(ctx, p.filter); err != nil {
		return err
	}
	m := move{By: by, Join: true}
	p.s.hub.mu.Lock()
	m.New = !p.known && !p.s.hub.table.subscribed(sharePrefix+p.name)
	for tp, s := range p.s.hub.sources {
		m.Start = append(m.Start, position{tp, s.next})
	}
	p.s.hub.mu.Unlock()
	_, err := p.s.move(ctx, p.name, m)
	return err
}

// left ends the pool if it has no members, and releases what it has.
func (p *pool) left(ctx context.Context, by run) bool {
	p.mu.Lock()
	empty := len(p.members) == 0
	m := move{By: by, Leave: true, Done: p.done}
	for of := range p.open {
		m.Done = append(m.Done, of)
	}
	for _, t := range p.ready {
		m.Back = append(m.Back, span{position{t.tp, t.offset}, t.offset + 1})
	}
	p.mu.Unlock()
	if !empty {
		return false
	}
	if _, err := p.s.move(ctx, p.name, m); err != nil {
		pause(ctx)
		return false
	}
	p.s.hub.mu.Lock()
	defer p.s.hub.mu.Unlock()
	p.mu.Lock()
	defer p.mu.Unlock()
	p.ready, p.open, p.done = nil, map[span]int{}, nil
	if len(p.members) > 0 { // somebody came meanwhile
		p.joined = make(chan struct{})
		return false
	}
	delete(p.s.hub.pools, p.name)
	p.s.hub.filters -= poolCost
	return true
}

// give hands out what was taken, in turn. It reports whether nothing is left.
func (p *pool) give() bool {
	for {
		p.mu.Lock()
		if len(p.ready) == 0 || len(p.members) == 0 {
			p.mu.Unlock()
			return true
		}
		t := p.ready[0]
		p.ready = p.ready[1:]
		members := slices.Clone(p.members)
		p.turn++
		turn := p.turn
		p.mu.Unlock()
		given := false
		for i := range members {
			if m := members[(turn+i)%len(members)]; m.accept(t, m.sub) {
				given = true
				break
			}
		}
		if !given {
			p.mu.Lock()
			p.ready = append([]*task{t}, p.ready...)
			p.mu.Unlock()
			return false
		}
	}
}

// accept sends a message of a shared subscription, unless there is no room.
func (c *session) accept(t *task, sub *subscription) bool {
	h := &hit{}
	name := t.topic
	if f, _, _ := splitShare(sub.Filter.Filter); strings.HasPrefix(f, kafkaPrefix) {
		name = kafkaPrefix + t.tp.Topic + "/" + string(t.key)
	}
	h.add(name, sub)
	c.mu.Lock()
	before := len(c.flight)
	ok := c.deliver(t.message, h, false)
	if ok && len(c.flight) > before {
		c.flight[before].task = t
	}
	c.mu.Unlock()
	if ok && len(c.flight) == before {
		t.finish()
	}
	return ok
}

// take takes the next messages, if there are some and a member has room. It reports whether to look again at once.
func (p *pool) take(ctx context.Context, by run, scanned map[record.TopicPartition]record.Offset) (more bool, err error) {
	h := p.s.hub
	h.mu.Lock()
	state := h.table.shares[p.name]
	if state == nil {
		h.mu.Unlock()
		return false, nil
	}
	want, ends, last := slices.Clone(state.Left), map[record.TopicPartition]record.Offset{}, state.last
	for tp, s := range h.sources {
		ends[tp] = s.next
		next, ok := offsetIn(state.Next, tp)
		if !ok {
			next = s.next
		}
		if from := max(next, scanned[tp]); from < s.next {
			want = append(want, span{position{tp, next}, s.next})
		}
	}
	h.mu.Unlock()
	for i, w := range want {
		returned := i < len(state.Left)
		from := w.Offset
		if !returned {
			from = max(from, scanned[w.TopicPartition])
		}
		all, next, err := p.s.read(ctx, w.TopicPartition, from)
		if err != nil {
			return false, err
		}
		next = min(next, w.Until)
		var found []*message
		for _, m := range all {
			if m.offset < from || m.offset >= next || !h.wanted(p.filter, m) {
				continue
			}
			if found = append(found, m); len(found) == shareBatch && !returned {
				next = m.offset + 1
				break
			}
		}
		if len(found) == 0 && !returned {
			scanned[w.TopicPartition] = max(next, from+1)
			return true, nil
		}
		if last == by && !returned { // another node may have idle members: it comes first
			select {
			case <-time.After(rand.N(shareYield)):
			case <-ctx.Done():
			}
		}
		if !returned {
			w.Until = next
		}
		mine, err := p.s.move(ctx, p.name, move{By: by, Take: &w})
		if err != nil || !mine {
			return err == nil, err
		}
		p.mu.Lock()
		p.open[w] = len(found)
		for _, m := range found {
			p.ready = append(p.ready, &task{m, p, w})
		}
		if len(found) == 0 {
			delete(p.open, w)
			p.done = append(p.done, w)
		}
		p.mu.Unlock()
		return true, nil
	}
	return false, nil
}

// shareYield is how long a node waits at most for another one to take the next messages, if it has taken the last ones.
const shareYield = 4 * time.Millisecond

// wanted reports whether a filter matches a message.
func (h *hub) wanted(filter string, m *message) bool {
	if strings.HasPrefix(filter, kafkaPrefix) {
		return mqtt.Match(filter, kafkaPrefix+m.tp.Topic+"/"+string(m.key))
	}
	return m.topic != "" && h.plain(m.tp.Topic) && mqtt.Match(filter, m.topic)
}

// move changes a shared subscription. It reports whether the messages that it takes are this node's.
func (s *Server) move(ctx context.Context, name string, m move) (mine bool, err error) {
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	value, err := json.Marshal(m)
	if err != nil {
		return false, err
	}
	at, err := s.keeper.put(ctx, keyShare+name, value)
	if err == nil {
		err = s.hub.await(ctx, at+1)
	}
	if err != nil || m.Take == nil {
		return false, err
	}
	s.hub.mu.Lock()
	defer s.hub.mu.Unlock()
	state := s.hub.table.shares[name]
	return state != nil && slices.Contains(state.Taken, taken{*m.Take, m.By}), nil
}
