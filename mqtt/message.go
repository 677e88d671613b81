package mqtt

import (
	"bytes"
	"slices"
	"strconv"
	"strings"
	"time"

	"edged/client"
	"edged/record"
	"edged/transport/mqtt"
)

// Headers of a record that came by MQTT. A user property of MQTT 5 is a header of its own name, and so is every header
// of a record that came another way.
const (
	headerMQTT     = "mqtt" // qos=1 retain client=ID
	wordRetain     = "retain"
	headerFormat   = "mqtt.payload-format"
	headerExpiry   = "mqtt.message-expiry" // seconds
	headerType     = "mqtt.content-type"
	headerResponse = "mqtt.response-topic"
	headerData     = "mqtt.correlation-data"
	headerUser     = "mqtt.user." // before the name of a user property that begins with mqtt
)

// headerNames are the properties of a PUBLISH that are headers of the record.
var headerNames = []struct {
	id     mqtt.Property
	name   string
	number bool
}{
	{mqtt.PayloadFormat, headerFormat, true},
	{mqtt.MessageExpiry, headerExpiry, true},
	{mqtt.ContentType, headerType, false},
	{mqtt.ResponseTopic, headerResponse, false},
	{mqtt.CorrelationData, headerData, false},
}

// message is a record as subscribers get it. Nothing changes it, and it shares the memory of its record.
type message struct {
	topic      string // the key; "" if that is no topic
	key        []byte
	payload    []byte
	qos        byte
	retain     bool
	from       string // client id of the publisher
	properties mqtt.Properties
	tp         record.TopicPartition
	offset     record.Offset
	time       int64 // ms since 1970
}

// headersOf returns the headers for a PUBLISH of a client.
func headersOf(p *mqtt.Packet, from string) []record.Header {
	origin := strconv.AppendInt(append(make([]byte, 0, 24+len(from)), "qos="...), int64(p.QoS), 10)
	if p.Retain {
		origin = append(origin, " "+wordRetain...)
	}
	out := append(make([]record.Header, 0, 1+len(p.Properties)), record.Header{Key: headerMQTT, Value: append(append(origin, " client="...), from...)})
	for _, v := range p.Properties {
		if v.ID == mqtt.UserProperty {
			name := v.Name
			if strings.HasPrefix(name, headerMQTT) {
				name = headerUser + name
			}
			out = append(out, record.Header{Key: name, Value: []byte(v.Text)})
			continue
		}
		for _, h := range headerNames {
			if h.id == v.ID && h.number {
				out = append(out, record.Header{Key: h.name, Value: strconv.AppendUint(nil, uint64(v.Number), 10)})
			} else if h.id == v.ID {
				out = append(out, record.Header{Key: h.name, Value: []byte(v.Text)})
			}
		}
	}
	return out
}

// messageOf reads a record. One that did not come by MQTT counts as published with QoS 1.
func messageOf(r *client.Message) *message {
	m := &message{
		key: r.Key, payload: r.Value, qos: 1, time: r.Timestamp, offset: r.Offset,
		tp: record.TopicPartition{Topic: r.Topic, Partition: r.Partition},
	}
	if key := string(r.Key); mqtt.CheckTopic(key) == nil {
		m.topic = key
	}
	for _, h := range r.Headers {
		value := string(h.Value)
		if h.Key == headerMQTT {
			m.readOrigin(value)
			continue
		}
		i := slices.IndexFunc(headerNames, func(n struct {
			id     mqtt.Property
			name   string
			number bool
		}) bool {
			return n.name == h.Key
		})
		switch {
		case i >= 0 && headerNames[i].number:
			if n, err := strconv.ParseUint(value, 10, 32); err == nil && (headerNames[i].id == mqtt.MessageExpiry || n < 2) {
				m.properties = append(m.properties, mqtt.Value{ID: headerNames[i].id, Number: uint32(n)})
			}
		case i >= 0 && (headerNames[i].id == mqtt.CorrelationData || mqtt.ValidText(value)):
			m.properties = append(m.properties, mqtt.Value{ID: headerNames[i].id, Text: value})
		case i < 0 && mqtt.ValidText(value) && mqtt.ValidText(h.Key):
			m.properties = append(m.properties, mqtt.Value{ID: mqtt.UserProperty, Name: strings.TrimPrefix(h.Key, headerUser), Text: value})
		}
	}
	return m
}

// asksToStay reports whether a record may be a retained message.
func asksToStay(r *client.Message) bool {
	return slices.ContainsFunc(r.Headers, func(h record.Header) bool { return h.Key == headerMQTT && bytes.Contains(h.Value, []byte(wordRetain)) })
}

func (m *message) readOrigin(text string) {
	origin, from, _ := strings.Cut(text, " client=")
	m.from = from
	for _, word := range strings.Fields(origin) {
		switch word {
		case wordRetain:
			m.retain = true
		case "qos=0", "qos=1", "qos=2":
			m.qos = word[4] - '0'
		}
	}
}

// left returns how many seconds a message may still wait, and false if its time is over. It is 0 without a limit.
func (m *message) left(now func() time.Time) (seconds uint32, ok bool) {
	limit, has := m.properties.Find(mqtt.MessageExpiry)
	if !has {
		return 0, true
	}
	waited := max(0, now().UnixMilli()-m.time) / 1000
	if waited >= int64(limit.Number) {
		return 0, false
	}
	return limit.Number - uint32(waited), true
}

// alone returns the message without the memory of the records that it was read with.
func (m *message) alone() *message {
	own := *m
	own.key, own.payload = bytes.Clone(m.key), bytes.Clone(m.payload)
	return &own
}

// size is about what a message takes in memory.
func (m *message) size() int64 {
	n := int64(len(m.topic) + len(m.key) + len(m.payload) + 200)
	for _, p := range m.properties {
		n += int64(len(p.Name) + len(p.Text) + 48)
	}
	return n
}

// newer reports whether a message came after another one of the same topic: by the log, or by time if they are in
// different logs, because the settings were changed or the log topic was created again.
func (m *message) newer(old *message) bool {
	if m.tp == old.tp && m.time-old.time < clearedFor {
		return m.offset > old.offset
	}
	return m.time >= old.time
}
