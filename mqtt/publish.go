package mqtt

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"
	"time"

	"edged/client"
	"edged/internal/logs"
	"edged/internal/queue"
	"edged/record"
	"edged/rights"
	"edged/transport/mqtt"
)

// bridgePrefix begins the topics by which mosquitto's bridges say whether they are connected.
const bridgePrefix = "$SYS/broker/connection/"

func newPublish(p *mqtt.Packet, from string) *publish {
	return &publish{packetID: p.ID, dup: p.Dup, message: message{
		topic: p.Topic, payload: p.Payload, qos: p.QoS, from: from, properties: p.Properties, time: time.Now().UnixMilli(),
		retain: p.Retain && !strings.HasPrefix(p.Topic, kafkaPrefix), // that is a record, not the state of a topic
	}}
}

// locate sets the partition and the key of a message. The first rule that matches decides.
func (s *Server) locate(ctx context.Context, p *publish) error {
	name, key := s.cfg.Map.Topic(p.topic), p.topic
	if rest, direct := strings.CutPrefix(p.topic, kafkaPrefix); direct {
		if name, key, direct = strings.Cut(rest, "/"); !direct {
			return &mqtt.Error{Code: mqtt.BadTopic, Text: "a topic that begins with $kafka/ goes on with a log topic, a slash and a key"}
		}
	}
	if queue.IsOwn(name) || strings.HasPrefix(p.topic, systemPrefix) && !strings.HasPrefix(p.topic, bridgePrefix) || isShared(p.topic) {
		return &mqtt.Error{Code: mqtt.BadTopic, Text: fmt.Sprintf("clients do not publish to %.80q", p.topic)}
	}
	var info *topicInfo
	if t := s.hub.permanent[name]; t != nil {
		info = t.info.Load()
	}
	if info == nil || info.id == noTopic {
		ctx, cancel := context.WithTimeout(ctx, requestTimeout)
		defer cancel()
		found, err := s.resolve(ctx, name)
		if err != nil {
			return err
		}
		info = &found
	}
	p.key = append(make([]byte, 0, len(key)), key...)        // not nil, which would be no key
	if p.partitions == 0 || p.partitions > info.partitions { // only a will brings a number along
		p.partitions = info.partitions
	}
	p.partition = partition{record.TopicPartition{Topic: name, Partition: client.PartitionForKey(p.key, p.partitions)}, info.id}
	return nil
}

// publish takes a PUBLISH. It waits for room, and with it the client.
func (c *conn) publish(packet *mqtt.Packet) error {
	srv := c.srv
	srv.in.Add(1)
	srv.traffic.payloadIn.Add(int64(len(packet.Payload)))
	if err := c.resolveAlias(packet); err != nil {
		return err
	}
	if packet.QoS > 0 {
		if err := c.waitUntil(c.ctx, c.s.takesPublish); err != nil {
			return err
		}
	}
	p := newPublish(packet, c.s.id)
	p.writer, p.refusable = &c.publisher, c.s.version == mqtt.V5 && p.qos > 0
	done, err := c.prepare(p)
	if done {
		return nil
	}
	if err := c.noteLimit(err); err != nil && (!p.refusable && !c.isForbidden(p, err) || !errors.As(err, &p.refusal)) {
		srv.release(p)
		return err // MQTT has no way to refuse it, so the connection ends
	}
	c.lock()
	defer c.unlock()
	c.s.onPublish(p)
	return nil
}

// prepare checks a message. It publishes a live one, and makes any other ready for the session.
func (c *conn) prepare(p *publish) (done bool, err error) {
	if err := c.may(rights.Write, p.topic); err != nil {
		return false, err
	}
	if p.qos == 0 {
		if done, err := c.tryLive(p); done || err != nil {
			return done, err
		}
		if p.live = (liveMark{}); c.dropsLarge(p) {
			return true, nil
		}
	}
	return false, c.prepareRecord(p)
}

// prepareRecord finds the partition of a message, and takes the memory for it.
func (c *conn) prepareRecord(p *publish) error {
	srv := c.srv
	if !strings.HasPrefix(p.topic, kafkaPrefix) && srv.hub.permanent[StateTopic].info.Load() == nil { // locate would wait
		if err := c.refusalIn(statePartition); err != nil {
			return err
		}
	}
	if err := srv.locate(c.ctx, p); err != nil {
		return err
	}
	if err := c.refusalIn(p.TopicPartition); err != nil {
		return err
	}
	if p.qos == 2 {
		if err := c.prepareOnce(p); err != nil {
			return err
		}
	}
	if !srv.tryCharge(p) {
		if err := srv.charge(c.ctx, p, c.noteLimit); err != nil {
			return err
		}
	}
	if p.retain {
		c.reserveRetained(p)
	}
	return nil
}

// prepareOnce gives a QoS 2 message what session.receiveOnce needs. It only reads the log, so it waits for no sync.
func (c *conn) prepareOnce(p *publish) (err error) {
	srv := c.srv
	if err := c.waitUntil(c.ctx, c.s.knowsAttempts); err != nil || !c.s.persistent() { // the search has a timeout
		return err
	}
	ctx, cancel := context.WithTimeout(c.ctx, requestTimeout)
	defer cancel()
	if p.Offset, err = srv.endOf(ctx, p.partition); logs.IsGone(err) {
		p.Offset = 0 // the write goes to the successor
	} else if err != nil {
		return err
	}
	p.identity = record.FirstKeyedProducer | rand.Int64N(record.FirstKeyedProducer)
	p.after = c.liveWriter // only the reader sets it
	if p.ticketed = srv.cfg.Enabled(record.LiveMessages) && srv.cfg.Enabled(record.SessionUpdates); !p.ticketed {
		return nil
	}
	// A node that was frozen has to learn of a takeover first. It would write a message that the client has long sent again.
	return srv.hub.syncTopic(ctx, srv.hub.permanent[StateTopic])
}

// tryCharge takes the memory for a message from the write buffer, if that needs no wait. Gathered messages make way.
func (s *Server) tryCharge(p *publish) bool {
	size, holder := min(p.size(), s.cfg.Bytes), p.writer.by.holder()
	if !s.buffer.tryAcquire(holder, size) {
		if s.appender.makeRoom(size); !s.buffer.tryAcquire(holder, size) {
			return false
		}
	}
	p.charged = size
	return true
}

// charge waits for that memory; see writeBuffer.acquire.
func (s *Server) charge(ctx context.Context, p *publish, stalled func(error) error) error {
	size := min(p.size(), s.cfg.Bytes)
	err := s.buffer.acquire(ctx, p.writer.by.holder(), size, stalled)
	if err == nil {
		p.charged = size
	}
	return err
}

// release gives back the memory of a publish that is finished.
func (s *Server) release(p *publish) {
	if p.charged > 0 {
		s.buffer.release(p.writer.by.holder(), p.charged)
	}
	s.hub.reserved.release(p.room)
}

// resolveAlias puts the topic in place of its alias.
func (c *conn) resolveAlias(p *mqtt.Packet) error {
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
		if p.Topic = c.aliases[alias]; p.Topic == "" {
			return &mqtt.Error{Code: mqtt.BadAlias, Text: fmt.Sprintf("topic alias %d has no topic yet", alias)}
		}
		return nil
	}
	if c.aliases == nil {
		c.aliases = map[uint16]string{}
	}
	c.aliases[alias] = p.Topic
	return nil
}
