package mqtt

import (
	"context"
	"errors"
	"fmt"
	"hash/fnv"
	"math/rand/v2"
	"strings"
	"time"

	"edged/client"
	"edged/record"
	"edged/rights"
	"edged/transport/mqtt"
	"edged/transport/wire"
)

// keyedProducers is where the producer ids begin that stand for one message. Others count from 0.
const keyedProducers = 1 << 62

// bridgePrefix begins the topics by which mosquitto's bridges say whether they are connected.
const bridgePrefix = "$SYS/broker/connection/"

// maxReceived bounds the publishes with QoS 2 that a client has not released. With MQTT 5 it has fewer; see window.
const maxReceived = 1000

// place is where a message goes.
type place struct {
	record.TopicPartition
	key string
}

// locate returns the place for a topic. The first rule that matches decides.
func (s *Server) locate(ctx context.Context, topic string) (p place, err error) {
	p.Topic, p.key = s.cfg.Map.Topic(topic), topic
	named := false
	if rest, ok := strings.CutPrefix(topic, kafkaPrefix); ok {
		if p.Topic, p.key, named = strings.Cut(rest, "/"); !named {
			return p, &mqtt.Error{Code: mqtt.BadTopic, Text: "a topic that begins with $kafka/ goes on with a log topic, a slash and a key"}
		}
	}
	if p.Topic == StateTopic || strings.HasPrefix(topic, "$SYS/") && !strings.HasPrefix(topic, bridgePrefix) || strings.HasPrefix(topic, sharePrefix) {
		return p, &mqtt.Error{Code: mqtt.BadTopic, Text: fmt.Sprintf("clients do not publish to %.80q", topic)}
	}
	n, err := s.cfg.Cluster.PartitionCount(ctx, p.Topic)
	if errors.Is(err, record.ErrUnknownTopic) && !named {
		n, err = s.create(ctx, p.Topic, nil)
	}
	if errors.Is(err, record.ErrUnknownTopic) || errors.Is(err, record.ErrInvalidTopic) {
		return p, &mqtt.Error{Code: mqtt.BadTopic, Text: fmt.Sprintf("there is no log topic %.80q", p.Topic)}
	}
	if err == nil {
		p.Partition = client.PartitionForKey([]byte(p.key), n)
	}
	return p, err
}

// create makes a log topic with one partition, so that order holds between all that is in it.
func (s *Server) create(ctx context.Context, name string, configs map[string]string) (int32, error) {
	_, err := s.cfg.Cluster.Admin().CreateTopic(ctx, wire.CreateTopicRequest{Name: name, Partitions: 1, Configs: configs})
	if err != nil && !errors.Is(err, record.ErrTopicExists) {
		return 0, err
	}
	return s.cfg.Cluster.PartitionCount(ctx, name)
}

// published takes a PUBLISH of the client.
func (c *session) published(p *mqtt.Packet) error {
	c.s.in.Add(1)
	if err := c.resolve(p); err != nil {
		return err
	}
	a := &ack{Kind: mqtt.PUBACK, ID: p.ID}
	if p.QoS == 2 {
		a.Kind = mqtt.PUBREC
	}
	known, err := c.admit(p, a)
	if err != nil {
		return err
	}
	if known { // the client did not get the PUBREC, or it left before there was one
		c.mu.Lock()
		identity := c.received[p.ID].Identity
		c.mu.Unlock()
		if identity == 0 || !c.kept() {
			c.finish(a)
			return nil
		}
	}
	if strings.HasPrefix(p.Topic, kafkaPrefix) {
		p.Retain = false // it is a record, not the state of a topic of MQTT
	}
	if err := c.may(rights.Write, p.Topic); err != nil {
		return c.refuse(p, a, err)
	}
	c.s.cfg.Desk.Slow(c.ctx, c.who.Who, c.id, rights.Write, len(p.Payload))
	at, err := c.s.locate(c.ctx, p.Topic)
	var m *message
	if err == nil && p.Retain {
		m = &message{topic: p.Topic, key: []byte(at.key), payload: p.Payload, properties: p.Properties}
		err = c.s.hub.reserve(c, m)
	}
	if err != nil {
		return c.refuse(p, a, err)
	}
	done := func(offset record.Offset, err error) {
		if !p.Retain {
			c.answer(p, a, err)
			return
		}
		written := func(err error) {
			c.s.hub.release(c, m)
			c.answer(p, a, err)
		}
		if err != nil {
			written(err)
			return
		}
		c.s.retain(at, p, c.id, offset, written)
	}
	if p.QoS == 2 && c.kept() {
		return c.writeOnce(at, p, known, done)
	}
	r := client.Record{Topic: at.Topic, Key: []byte(at.key), Value: p.Payload, Headers: headersOf(p, c.id)}
	return c.s.producer.ProduceTo(c.ctx, at.Partition, r, func(a client.Ack) { done(a.Offset, a.Err) })
}

// writeOnce writes a publish with QoS 2 of a session that is kept, once that session is in the log with its identity.
func (c *session) writeOnce(at place, p *mqtt.Packet, known bool, done func(record.Offset, error)) error {
	end := c.s.hub.end(at.TopicPartition)
	c.mu.Lock()
	r := c.received[p.ID]
	if !known {
		r.From = position{at.TopicPartition, end}
		c.received[p.ID] = r
	}
	c.mu.Unlock()
	if known && r.From.Offset >= 0 {
		if offset, there, err := c.s.written(c.ctx, r); there || err != nil {
			done(offset, err)
			return nil
		}
	}
	batch := batchOf(at.key, p, c.id)
	c.after(func() {
		if !c.s.hub.owned(c) { // another node, which does not know the identity, has the session and gets the message
			c.close(mqtt.TakenOver, errTakenOver)
			return
		}
		c.inTurn(func() {
			c.s.writeOnce(at, batch, r.Identity, func(offset record.Offset, err error) {
				done(offset, err)
				c.nextTurn()
			})
		})
	})
	return nil
}

// inTurn writes messages with QoS 2 one after the other: the log keeps the order of one producer, and each of them counts
// as a producer of its own.
func (c *session) inTurn(write func()) {
	c.mu.Lock()
	c.turns = append(c.turns, write)
	alone := len(c.turns) == 1
	c.mu.Unlock()
	if alone {
		write()
	}
}

// nextTurn goes on after a write, unless it has failed and the client has to send all again.
func (c *session) nextTurn() {
	c.mu.Lock()
	c.turns = c.turns[1:]
	next := func() {}
	if len(c.turns) > 0 && c.reason == nil {
		next = c.turns[0]
	}
	c.mu.Unlock()
	next()
}

const (
	// searchBytes is how much of the log is read at a time to find a message, and searchPatience how long that may take.
	searchBytes    = 256 << 10
	searchPatience = 10 * time.Second
)

// written looks in the log for a message that a client sends again. Its partition has forgotten the identity if many
// others were written since.
func (s *Server) written(ctx context.Context, r received) (at record.Offset, there bool, err error) {
	ctx, cancel := context.WithTimeout(ctx, searchPatience)
	defer cancel()
	for next := r.From.Offset; ; {
		resp, err := s.cfg.Cluster.Fetch(ctx, r.From.TopicPartition, next, searchBytes, 0)
		if errors.Is(err, record.ErrOffsetOutOfRange) || err == nil && len(resp.Batches) == 0 {
			return -1, false, nil
		}
		if err != nil {
			return -1, false, err
		}
		for batch, err := range record.SplitBatches(resp.Batches) {
			if err != nil {
				return -1, false, err
			}
			if batch.ProducerID() == r.Identity {
				return batch.BaseOffset(), true, nil
			}
			next = batch.NextOffset()
		}
	}
}

// resolve puts the topic in place of its alias.
func (c *session) resolve(p *mqtt.Packet) error {
	v, ok := p.Properties.Find(mqtt.TopicAlias)
	if !ok {
		if p.Topic == "" {
			return &mqtt.Error{Code: mqtt.ProtocolError, Text: "a PUBLISH without a topic"}
		}
		return nil
	}
	alias := uint16(v.Number)
	if alias == 0 || alias > maxAliases {
		return &mqtt.Error{Code: mqtt.BadAlias, Text: fmt.Sprintf("topic alias %d; 1 to %d are allowed", alias, maxAliases)}
	}
	if p.Topic == "" {
		if p.Topic = c.aliasesIn[alias]; p.Topic == "" {
			return &mqtt.Error{Code: mqtt.BadAlias, Text: fmt.Sprintf("topic alias %d has no topic yet", alias)}
		}
		return nil
	}
	if c.aliasesIn == nil {
		c.aliasesIn = map[uint16]string{}
	}
	c.aliasesIn[alias] = p.Topic
	return nil
}

// admit makes room for the answer to a publish. It reports whether the client has sent a publish with QoS 2 before. A
// client of MQTT 5 knows how many it may send; others wait.
func (c *session) admit(p *mqtt.Packet, a *ack) (known bool, err error) {
	if p.QoS == 0 {
		return false, nil
	}
	for {
		c.mu.Lock()
		_, known = c.received[p.ID]
		open := len(c.acks)
		if c.version == mqtt.V5 {
			for _, a := range c.acks {
				if a.Kind == mqtt.PUBREC {
					open--
				}
			}
			open += len(c.received)
		}
		if p.QoS == 2 && !known && len(c.received) >= maxReceived {
			c.mu.Unlock()
			return false, &mqtt.Error{Code: mqtt.ReceiveMaximum, Text: fmt.Sprintf("over %d publishes with QoS 2 that are not released", maxReceived)}
		}
		if known || open < window {
			break
		}
		c.mu.Unlock()
		if c.version == mqtt.V5 {
			return false, &mqtt.Error{Code: mqtt.ReceiveMaximum, Text: fmt.Sprintf("over %d publishes that are not acknowledged", window)}
		}
		select {
		case <-c.answered:
		case <-c.ctx.Done():
			return false, c.ctx.Err()
		}
	}
	defer c.mu.Unlock()
	c.acks = append(c.acks, a)
	if p.QoS == 2 && !known {
		c.received[p.ID] = received{ID: p.ID, Identity: keyedProducers | rand.Int64N(keyedProducers), From: position{Offset: -1}}
	}
	return known, nil
}

// refuse answers a publish that cannot be written. MQTT 3.1.1 has no word for that, so there the connection ends.
func (c *session) refuse(p *mqtt.Packet, a *ack, err error) error {
	var e *mqtt.Error
	if c.version != mqtt.V5 || p.QoS == 0 || !errors.As(err, &e) {
		return err
	}
	c.mu.Lock()
	delete(c.received, p.ID)
	c.mu.Unlock()
	a.Code, a.why = e.Code, e.Text
	c.finish(a)
	return nil
}

// answer acknowledges a publish that is in the log. One that may be there or not gets no answer: the connection ends, and
// the client sends it again.
func (c *session) answer(p *mqtt.Packet, a *ack, err error) {
	if err == nil {
		if p.QoS == 2 {
			c.mu.Lock()
			if r, open := c.received[p.ID]; open {
				r.Identity = 0
				c.received[p.ID], c.dirty = r, true
			}
			c.mu.Unlock()
		}
		if p.QoS > 0 {
			c.finish(a)
		}
		return
	}
	if errors.Is(err, record.ErrTooLarge) {
		err = c.refuse(p, a, &mqtt.Error{Code: mqtt.TooLarge, Text: "the message is larger than the log topic takes (max.message.bytes)"})
	}
	if err != nil {
		c.close(codeOf(err), fmt.Errorf("a message to %.80q was not written: %w", p.Topic, err))
	}
}

// codeOf returns the reason code for an error.
func codeOf(err error) mqtt.Code {
	var e *mqtt.Error
	switch {
	case errors.As(err, &e):
		return e.Code
	case errors.Is(err, record.ErrLimit):
		return mqtt.Quota
	case errors.Is(err, record.ErrShuttingDown):
		return mqtt.ShuttingDown
	}
	return mqtt.Busy
}

// batchOf makes a batch of one message.
func batchOf(key string, p *mqtt.Packet, from string, more ...record.Header) *record.Builder {
	b := record.NewBuilder(record.None, record.MaxDecompressed)
	b.Append(time.Now().UnixMilli(), []byte(key), p.Payload, append(headersOf(p, from), more...))
	return b
}

// writeOnce writes a batch that is written once, however often and by whichever node it is sent.
func (s *Server) writeOnce(at place, b *record.Builder, identity int64, done func(record.Offset, error)) {
	b.SetProducer(identity, 0, 0)
	s.cfg.Cluster.Append(client.Forward{Topic: at.Topic, Partition: at.Partition, Batch: b.Build(), Done: func(f client.Forwarded) {
		if errors.Is(f.Err, record.ErrDuplicateSequence) {
			f.Err = nil
		}
		done(f.BaseOffset, f.Err)
	}})
}

// retain writes a retained message to the log of the table as well.
func (s *Server) retain(at place, p *mqtt.Packet, from string, offset record.Offset, done func(error)) {
	s.keeper.write(batchOf(keyRetained+p.Topic, p, from, placeHeader(position{at.TopicPartition, offset})), done)
}

// identityOf returns the identity of a message that belongs to a connection, such as its will.
func identityOf(o owner) int64 {
	h := fnv.New64a()
	_, _ = fmt.Fprint(h, o.Node, o.Boot, o.Conn) // it never fails
	return keyedProducers | int64(h.Sum64()>>2)
}
