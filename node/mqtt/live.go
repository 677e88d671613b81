package mqtt

import (
	"context"
	"math/rand/v2"
	"strings"
	"time"

	"edged/node/mqtt/mqttmsg"
	"edged/node/mqtt/mqttsession"
	"edged/record"
)

// A live message is a QoS 0 message that is delivered before it is stored. Its node offers it to its own subscribers at
// once, sends a copy to the other nodes, and gathers it for the log. So it needs no disk, no leader and no majority.
//
// The log stays the fallback: a node that misses the copy delivers the record (live_streams.go), and so does a subscriber
// that had no room (session_live.go). The mark of the message (live_mark.go) keeps either from delivering it twice.
//
// A client's messages keep their order across QoS. A live message names the offset that its client has written up to, and
// no node offers it before those records. A later record is written behind the gathered messages.

// releaseEvery is how often held copies are checked for their timeout.
const releaseEvery = 250 * time.Millisecond

// ownStream is a stream of this node.
type ownStream struct {
	id   mqttmsg.StreamID
	seq  int64
	base mqttmsg.Position // of the last message; it never goes back within a topic id
}

type ownStreamKey struct {
	record.TopicPartition
	unstored bool
}

// liveEnabled reports whether QoS 0 messages go live.
func (s *Server) liveEnabled() bool { return s.cfg.Flush > 0 }

// tryLive publishes a QoS 0 message live. It returns false if the message has to go through the log instead.
func (c *conn) tryLive(p *mqttsession.Publish) (done bool, err error) {
	srv := c.srv
	if len(p.Payload) > MaxPacket { // a copy would not fit beside the traffic of Raft
		return false, nil
	}
	p.Live.Unstored = srv.cfg.Map.Discards(p.TopicName)
	mayBeLive := srv.liveEnabled() || p.Live.Unstored
	if !mayBeLive || strings.HasPrefix(p.TopicName, mqttmsg.KafkaPrefix) {
		return false, nil
	}
	if err := srv.locateLive(c.ctx, p); err != nil {
		return false, err
	}
	if !c.awaitOwnWrites(p) {
		return false, nil
	}
	if p.Retain {
		c.awaitValueElsewhere(p)
		c.reserveLive(p)
	}
	c.lock()
	if c.liveWriter == nil { // apart from the conn, which must not stay in memory while its messages wait for the log
		c.liveWriter = &mqttsession.Publisher{Rank: c.publisher.Rank, By: c.publisher.By}
	}
	p.Writer, p.Live.Base = c.liveWriter, c.s.In.WrittenTo(p.Log)
	done = c.s.TakesLive()
	overtakesOwn := c.s.In.Unacked > 0
	if done && p.Retain && overtakesOwn {
		srv.appender.supersedeRetained(&c.publisher, p)
	}
	if done {
		p.Writer.Gathered.Add(1) // before the session can end without it
		c.s.In.RetainedLive = c.s.In.RetainedLive || p.Retain
	}
	c.unlock()
	if done {
		c.publishInline(p)
	} else {
		srv.release(p)
	}
	return true, nil
}

// locateLive is locate without an answer from the cluster, if none can come. The message then has no topic id.
func (s *Server) locateLive(ctx context.Context, p *mqttsession.Publish) error {
	first := record.TopicPartition{Topic: s.cfg.Map.Topic(p.TopicName)}
	if info := s.hub.permanent[first.Topic].info.Load(); info == nil || info.id == mqttmsg.NoTopic {
		var cancel context.CancelFunc
		ctx, cancel = s.untilOutage(ctx, first)
		defer cancel()
	}
	err := s.locate(ctx, p)
	if err == nil || isRefusal(err) {
		return err
	}
	p.Key, p.Log = []byte(p.TopicName), mqttmsg.Log{TopicPartition: first, TopicID: mqttmsg.NoTopic}
	return nil
}

// awaitOwnWrites waits until the client's earlier records have their offsets. It returns false if some of them are to be
// acknowledged: waiting for those would stall a client that sends many at a time. In an outage nothing is waited for.
func (c *conn) awaitOwnWrites(p *mqttsession.Publish) bool {
	srv := c.srv
	c.mu.Lock()
	settled, unacked, handoff := c.s.Settled(), c.s.In.Unacked, time.Until(c.handoffEnd)
	c.mu.Unlock()
	if unacked > 0 {
		return srv.outage(p.TopicPartition) != nil
	}
	if settled && handoff <= 0 {
		return true
	}
	ctx, cancel := srv.untilOutage(c.ctx, p.TopicPartition)
	defer cancel()
	_ = c.waitUntil(ctx, c.s.Settled) // after an outage or a hang-up it goes on as well
	if handoff > 0 {
		// The client's last connection may have written on another node. This node has to read that first.
		ctx, cancel := context.WithTimeout(ctx, handoff)
		defer cancel()
		for _, t := range srv.hub.followed(func(t *topic) bool { return t.mapped }) {
			_ = srv.hub.syncTopic(ctx, t) // after a timeout only the order across connections is at stake
		}
		c.handoffEnd = time.Time{}
	}
	return true
}

// publishLive delivers a message and gathers it. The caller has counted it in p.writer.gathered.
func (s *Server) publishLive(ctx context.Context, p *mqttsession.Publish, stalled func(error) error) {
	shared, full := s.admitLive(ctx, p, stalled)
	s.sendLive(p, shared, full)
}

// publishInline is publishLive for the reader. It writes to the subscribers itself, unless the client's next packet is at
// hand: the outbox then writes several messages at a time.
func (c *conn) publishInline(p *mqttsession.Publish) {
	// The session has taken the message, so the wait for room outlasts the connection.
	shared, full := c.srv.admitLive(c.srv.ctx, p, c.noteLimit)
	if c.buffer.Buffered() == 0 && c.srv.outbox.hold() {
		defer c.srv.outbox.release()
	}
	c.srv.sendLive(p, shared, full)
}

// admitLive waits for room while the log takes messages, so a flood is slowed down and loses nothing. It reports whether a
// shared subscription matches the message, and why it has no room.
func (s *Server) admitLive(ctx context.Context, p *mqttsession.Publish, stalled func(error) error) (shared bool, full error) {
	h := s.hub
	h.mu.Lock()
	shared = h.sharedMatch(&p.Message)
	h.mu.Unlock()
	p.Live.Unstored = p.Live.Unstored && !shared // the members of a shared subscription read the log
	if !p.Live.Unstored && !s.tryCharge(p) {
		ctx, cancel := s.untilOutage(ctx, p.TopicPartition)
		if s.charge(ctx, p, stalled) != nil {
			full = context.Cause(ctx)
		}
		cancel()
	}
	return shared, full
}

// sendLive delivers and gathers a message after admitLive. It does not block.
func (s *Server) sendLive(p *mqttsession.Publish, shared bool, full error) {
	h := s.hub
	h.mu.Lock()
	defer h.mu.Unlock()
	h.stamp(p)
	m := new(p.Message) // the appender changes p
	if p.Live.Unstored || full != nil {
		s.appender.finishLive(p, full)
	} else {
		s.appender.gather(p, shared)
	}
	if s.cfg.Broadcast != nil {
		s.cfg.Broadcast(func() []byte { return encodeCopy(m) })
	}
	h.takeCopy(m, true)
}

// sharedMatch reports whether a shared subscription with a connected member matches a message. The lock is held.
func (h *hub) sharedMatch(m *mqttmsg.Message) bool {
	for name, s := range h.table.Shares {
		if _, filter, _ := strings.Cut(name, "/"); len(s.Nodes) > 0 && m.NameFor(filter) != "" {
			return true
		}
	}
	return false
}

// stamp gives a message of this node its mark. The lock is held until the message is queued everywhere.
func (h *hub) stamp(p *mqttsession.Publish) {
	key := ownStreamKey{p.TopicPartition, p.Live.Unstored}
	own := h.own[key]
	if own == nil {
		own = &ownStream{id: mqttmsg.StreamID(rand.Uint64() | 1)}
		h.own[key] = own
	}
	base := p.Live.Base
	if end := h.endOf(p.Log); end != mqttmsg.EndOfLog {
		base = max(base, end, h.tailOf(p.TopicPartition).known)
	}
	if own.base.Log == p.Log {
		base = max(base, own.base.Offset)
	}
	if p.Retain {
		if old := h.retained.Latest(p.TopicName); old != nil && old.Log == p.Log {
			base, h.step = max(base, old.Version().End), max(h.step, old.Live.Step)
		}
		h.step++
		p.Live.Step = h.step
	}
	own.seq, own.base = own.seq+1, mqttmsg.Position{Log: p.Log, Offset: base}
	p.Offset, p.Live.Stream, p.Live.Seq, p.Live.Base = -1, own.id, own.seq, base
}

// endOf is Streams.End. The lock is held.
func (h *hub) endOf(p mqttmsg.Log) record.Offset {
	if tl := h.tailOf(p.TopicPartition); tl != nil && tl.Log == p && tl.next >= 0 {
		return tl.next
	}
	return mqttmsg.EndOfLog
}

// takeCopy takes a live message that did not come from the log. The lock is held.
func (h *hub) takeCopy(m *mqttmsg.Message, own bool) {
	h.streams.OnCopy(m, own, time.Now())
	if h.streams.HeldBytes > 0 && !h.releasing {
		h.releasing = true
		time.AfterFunc(releaseEvery, h.releaseHeld)
	}
}

func (h *hub) releaseHeld() {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.releasing = h.streams.Release(time.Now()) && h.srv.ctx.Err() == nil
	if h.releasing {
		time.AfterFunc(releaseEvery, h.releaseHeld)
	}
}

// offerLive is Streams.Offer. The lock is held.
func (h *hub) offerLive(m *mqttmsg.Message) (deferred bool) {
	now := time.Now()
	if m.Retain && m.TopicName != "" {
		h.retained.Saw(m, now)
		if h.isOvertaken(m, now) {
			return false
		}
		h.sawRetained(m, now)
	}
	h.eachSubscriber(m, func(c *conn) { deferred = c.s.OnLive(m, &c.hit, now.UnixMilli()) || deferred })
	return deferred
}

// isOvertaken reports whether a retained message comes late from the log, after a newer value of its topic. Subscribers
// would otherwise end on the older value.
func (h *hub) isOvertaken(m *mqttmsg.Message, now time.Time) bool {
	latest := h.retained.Latest(m.TopicName)
	return m.Offset >= 0 && now.Sub(time.UnixMilli(m.Time)).Abs() > h.srv.cfg.Flush+mqttsession.HoldTimeout/2 &&
		latest != nil && latest.Live.Stream != m.Live.Stream && latest.Log == m.Log && latest.Version().After(m.Version())
}

// CatchUp carries out effects.CatchUp.
func (c *conn) catchUp() {
	h := c.srv.hub
	h.mu.Lock()
	defer h.mu.Unlock()
	c.lock()
	defer c.unlock()
	c.s.OnCatchUp(&h.streams, time.Now())
}
