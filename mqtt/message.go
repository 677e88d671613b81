package mqtt

import (
	"bytes"
	"math"
	"slices"
	"strconv"
	"strings"

	"edged/record"
	"edged/transport/mqtt"
)

// Headers of a record that came by MQTT. A user property of MQTT 5 is a header of its own name, and so is every header
// of a record that came another way.
const (
	headerMQTT     = mqtt.OriginHeader // qos=1 retain client=ID
	wordRetain     = "retain"
	headerFormat   = "mqtt.payload-format"
	headerExpiry   = "mqtt.message-expiry" // seconds
	headerType     = "mqtt.content-type"
	headerResponse = "mqtt.response-topic"
	headerData     = "mqtt.correlation-data"
	headerUser     = "mqtt.user." // before the name of a user property that begins with mqtt
)

// propertyHeader is a property of a PUBLISH that is a header of the record.
type propertyHeader struct {
	id     mqtt.Property
	name   string
	number bool
}

var headerNames = []propertyHeader{
	{mqtt.PayloadFormat, headerFormat, true},
	{mqtt.MessageExpiry, headerExpiry, true},
	{mqtt.ContentType, headerType, false},
	{mqtt.ResponseTopic, headerResponse, false},
	{mqtt.CorrelationData, headerData, false},
}

// message is a record as subscribers get it. Nothing changes it, and it shares the memory of its record.
type message struct {
	position
	topic      string // the key; "" if that is no topic, or the log topic is not mapped
	key        []byte
	payload    []byte
	qos        byte
	retain     bool
	from       string // client id of the publisher
	properties mqtt.Properties
	time       int64    // ms since 1970
	live       liveMark // with one, Offset is -1 until the message is in the log
}

// headers returns the headers of the message's record.
func (m *message) headers() []record.Header {
	origin := strconv.AppendInt(append(make([]byte, 0, 24+len(m.from)), "qos="...), int64(m.qos), 10)
	if m.retain {
		origin = append(origin, " "+wordRetain...)
	}
	origin = append(append(origin, " client="...), m.from...)
	out := append(make([]record.Header, 0, 2+len(m.properties)), record.Header{Key: headerMQTT, Value: origin})
	if m.isLive() {
		out = append(out, m.live.header())
	}
	for _, v := range m.properties {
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

// messageOf reads a record. One that did not come by MQTT counts as published with QoS 1. The keys of a mapped log topic
// are topics of MQTT.
func messageOf(r *record.Record, p partition, mapped bool) *message {
	m := &message{position: position{p, r.Offset}, key: r.Key, payload: r.Value, qos: 1, time: r.Timestamp}
	if key := string(r.Key); mapped && mqtt.CheckTopic(key) == nil {
		m.topic = key
	}
	for _, h := range r.Headers {
		value := string(h.Value)
		if h.Key == headerMQTT {
			m.readOrigin(value)
			continue
		}
		if h.Key == mqtt.OldHeader { // without a name it matches no filter
			m.topic, m.key = "", nil
			continue
		}
		if h.Key == headerLive {
			m.live = parseMark(value)
			continue
		}
		i := slices.IndexFunc(headerNames, func(n propertyHeader) bool { return n.name == h.Key })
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
	if m.qos > 0 || m.topic == "" { // another protocol has copied the header
		m.live = liveMark{}
	}
	return m
}

// isTracked reports, without decoding it, whether a record is live or may have the retain flag. The hub follows those
// also without a subscriber.
func isTracked(r *record.Record) bool {
	return slices.ContainsFunc(r.Headers, func(h record.Header) bool {
		return h.Key == headerLive || h.Key == headerMQTT && bytes.Contains(h.Value, []byte(wordRetain))
	})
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

// directName returns the message's topic below kafkaPrefix, "" if its key cannot be part of a topic.
func (m *message) directName() string { return directName(m.Topic, m.recordKey()) }

// recordKey returns the key of the message's record, nil if it has none.
func (m *message) recordKey() []byte {
	if m.live.unstored {
		return nil
	}
	return m.key
}

func directName(logTopic string, key []byte) string {
	name := kafkaPrefix + logTopic + "/" + string(key)
	if key == nil || len(name) > math.MaxUint16 || !mqtt.ValidText(name) {
		return ""
	}
	return name
}

// nameFor returns the topic under which a filter gets the message, "" if it does not match.
func (m *message) nameFor(filter string) string {
	name := m.topic
	if strings.HasPrefix(filter, kafkaPrefix) {
		name = m.directName()
	}
	if name == "" || !mqtt.Match(filter, name) {
		return ""
	}
	return name
}

// lifetime returns how many seconds the message may still wait at a time in ms since 1970, and whether it has expired.
// It is 0 for a message without a limit. An interval of 0 is no limit, as with mosquitto.
func (m *message) lifetime(now int64) (seconds uint32, expired bool) {
	limit := int64(m.properties.Number(mqtt.MessageExpiry, 0))
	if limit == 0 {
		return 0, false
	}
	left := limit - max(0, now-m.time)/1000
	return uint32(max(left, 1)), left <= 0
}

// detach returns a copy that does not hold the memory of the batch that the message was read from.
func (m *message) detach() *message {
	own := *m
	own.key, own.payload = bytes.Clone(m.key), bytes.Clone(m.payload)
	return &own
}

// size estimates what a message takes in memory, in bytes.
func (m *message) size() int64 {
	return int64(len(m.topic) + len(m.key) + len(m.payload) + 200 + propertiesSize(m.properties))
}

func propertiesSize(all mqtt.Properties) (n int) {
	for _, p := range all {
		n += len(p.Name) + len(p.Text) + 48
	}
	return n
}

// name returns the message's own topic, or its direct name if it has none.
func (m *message) name() string {
	if m.topic != "" {
		return m.topic
	}
	return m.directName()
}
