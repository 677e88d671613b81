package mosquitto

import (
	"bytes"
	"encoding/binary"
	"errors"
	"slices"
	"strings"
	"time"

	"edged/transport/mqtt"
)

// SubscribePackets returns a SUBSCRIBE packet of MQTT 5 for each subscription.
func (s *DBSession) SubscribePackets() (out []byte) {
	for _, sub := range s.Subscriptions {
		body := []byte{0, 1, 0} // the packet id, and the length of the properties
		if sub.ID > 0 {
			body = binary.AppendUvarint(append(body, byte(mqtt.SubscriptionID)), uint64(sub.ID))
			body[2] = byte(len(body) - 3)
		}
		options := sub.QoS | sub.RetainHandling<<4
		if sub.NoLocal {
			options |= 4
		}
		if sub.RetainAsPublished {
			options |= 8
		}
		body = append(binary.BigEndian.AppendUint16(body, uint16(len(sub.Filter.Filter))), sub.Filter.Filter...)
		out = binary.AppendUvarint(append(out, byte(mqtt.SUBSCRIBE)<<4|2), uint64(len(body)+1))
		out = append(append(out, body...), options)
	}
	return out
}

// DBQueue is the queued messages of a session that an import takes.
type DBQueue struct {
	Packets []byte // PUBLISH packets of MQTT 5, oldest first
	Count   int
	// Lost counts the others that have not expired: those beyond the limit, and those that came by a shared or an ended
	// subscription.
	Lost int
}

// Queue reads the newest queued messages of a session, up to limit bytes.
func (db *DB) Queue(s *DBSession, now time.Time, limit int) (q DBQueue, err error) {
	var packets [][]byte
	room := limit
	for i, m := range slices.Backward(s.Queued) {
		if m.Expired(now) || i > 0 && s.Queued[i-1] == m { // mosquitto queues a copy for each filter that matches
			continue
		}
		if q.Lost++; m.Size > room {
			continue
		}
		p, _, err := db.Load(m, now)
		switch {
		case errors.Is(err, ErrDBMessage):
		case err != nil:
			return q, err
		case strings.HasPrefix(p.Topic, "$SYS/"): // it describes the old broker
			q.Lost--
		case s.subscribes(p.Topic):
			if b := p.Append(nil, mqtt.V5); len(b) <= room {
				packets, room, q.Lost = append(packets, b), room-len(b), q.Lost-1
			}
		}
	}
	slices.Reverse(packets)
	q.Packets, q.Count = bytes.Join(packets, nil), len(packets)
	return q, nil
}

// subscribes reports whether the session gets a topic while its client is away.
func (s *DBSession) subscribes(topic string) bool {
	return slices.ContainsFunc(s.Subscriptions, func(sub DBSubscription) bool {
		return sub.QoS > 0 && mqtt.Match(sub.Filter.Filter, topic)
	})
}

// BridgeQueue calls each for the queued messages of a bridge, oldest first, in parts of up to limit bytes. The mark of a
// part is the same in each run, also after some of its messages have expired.
func (db *DB) BridgeQueue(s *DBSession, now time.Time, limit int, each func(q DBQueue, mark string) error) error {
	const overhead = 32 // of a packet: its header, lengths and expiry
	var q DBQueue
	size, mark := 0, s.Client
	for _, m := range slices.Compact(slices.Clone(s.Queued)) { // mosquitto queues a copy for each filter that matches
		cost := m.topicLen + m.Size + m.propertiesLen + overhead
		if size > 0 && size+cost > limit {
			if err := each(q, mark); err != nil {
				return err
			}
			q, size, mark = DBQueue{}, 0, s.Client
		}
		p, _, err := db.Load(m, now)
		if err != nil && !errors.Is(err, ErrDBMessage) {
			return err
		}
		size, mark = size+cost, Fingerprint(mark, m.id, p.Topic, string(p.Payload))
		switch {
		case m.Expired(now), strings.HasPrefix(p.Topic, "$SYS/"):
		case err != nil, cost > limit:
			q.Lost++
		default:
			p.Retain = m.retain
			q.Packets, q.Count = p.Append(q.Packets, mqtt.V5), q.Count+1
		}
	}
	return each(q, mark)
}
