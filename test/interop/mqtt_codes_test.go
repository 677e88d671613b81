//go:build linux

package interop

import (
	"fmt"
	"strings"
	"testing"

	"edged/transport/mqtt"
)

// codesVersion is the mosquitto whose reason codes edged has. Its releases differ in them.
const codesVersion = "2.0.11"

// answerText describes a packet without what a broker may choose: its limits in CONNACK, and the Reason String of a
// refused message.
func answerText(first byte, body []byte) string {
	switch mqtt.Kind(first >> 4) {
	case 0:
		return "closed"
	case mqtt.CONNACK:
		body = body[:2]
	case mqtt.PUBACK, mqtt.PUBREC:
		body = append(body, 0)[:3]
	}
	return fmt.Sprintf("%x %x", first, body)
}

// otherAnswers has edged's answers in MQTT 5 where they differ from mosquitto's on purpose.
var otherAnswers = map[string]string{
	// The log has the message, and clients of earlier releases take only 0 for success.
	"no subscriber": "40 000100",
	// The standard names this code.
	"alias 0": "e0 94",
	// mosquitto accepts these, which the standard forbids.
	"payload format 2": "e0 82", "wildcard in a response topic": "e0 82", "subscription id in PUBLISH": "e0 82", "shared with no-local": "e0 82",
	// mosquitto closes the connection without the code that the standard recommends.
	"property twice": "e0 82", "PUBACK with id 0": "e0 82", "short PUBREC": "e0 81", "PUBREL without flags": "e0 81", "DISCONNECT with flags": "e0 81",
}

// compareCodes compares the first answer to packets that are malformed, out of place or refused.
func compareCodes(t *testing.T, reference, subject string) {
	for _, v := range []int{mqtt.V3, mqtt.V5} {
		compare := func(name string, play func(rawMQTT)) {
			answer := func(addr string) string {
				c := dialRawMQTT(t, addr)
				play(c)
				return answerText(c.read())
			}
			want, got := answer(reference), answer(subject)
			if other := otherAnswers[name]; v == mqtt.V5 && other != "" {
				want = other
			}
			if got != want {
				t.Errorf("version %d, %s: %s, want %s", v, name, got, want)
			}
		}
		join := func(c rawMQTT) {
			c.send(rawConnect(v, annFlags|2, "", rawText(""), annLogin))
			if got := answerText(c.read()); got != "20 0000" {
				t.Fatalf("CONNECT: %s", got)
			}
		}
		for name, packet := range badFirstPackets(v) {
			compare(name, func(c rawMQTT) { c.send(packet) })
		}
		for name, packet := range badLaterPackets(v) {
			compare(name, func(c rawMQTT) { join(c); c.send(packet) })
		}
		for _, wrong := range []struct{ qos, ack int }{{1, 0x50}, {1, 0x70}, {2, 0x40}, {2, 0x70}} {
			name := fmt.Sprintf("%x for QoS %d in %d", wrong.ack, wrong.qos, v)
			compare(name, func(c rawMQTT) {
				join(c)
				c.send(rawPacket(0x82, rawUint16(1), rawProperties(v), rawText(name), rawByte(wrong.qos)))
				c.read()
				c.send(rawPacket(0x34, rawText(name), rawUint16(2), rawProperties(v)) + rawPacket(0x62, rawUint16(2)))
				for range 3 { // PUBREC, PUBCOMP and the message
					c.read()
				}
				c.send(rawPacket(wrong.ack, rawUint16(1)) + rawPacket(0xc0))
			})
		}
	}
}

func badFirstPackets(v int) map[string]string {
	id := rawText("codes")
	return map[string]string{
		"no CONNECT":            rawPacket(0x30, id),
		"version 6":             rawConnect(6, 2, "", id),
		"reserved flag":         rawConnect(v, 3, "", id),
		"anonymous":             rawConnect(v, 2, "", id),
		"wrong password":        rawConnect(v, annFlags|2, "", id, rawText("ann"), rawText("other")),
		"unknown user":          rawConnect(v, annFlags|2, "", id, rawText("bob"), rawText("other")),
		"password alone":        rawConnect(v, 0x42, "", id, rawText("secret")),
		"session without id":    rawConnect(v, annFlags, "", rawText(""), annLogin),
		"3.1 without id":        rawConnect(mqtt.V31, annFlags|2, "", rawText(""), annLogin),
		"id is not UTF-8":       rawConnect(v, 2, "", rawText("\xff")),
		"wildcard in a will":    rawConnect(v, 6, "", id, rawProperties(v), rawText("#"), rawText("")),
		"QoS of no will":        rawConnect(v, 10, "", id),
		"surplus bytes":         rawConnect(v, 2, "", id, "x"),
		"authentication method": rawConnect(mqtt.V5, 2, "\x15"+rawText("x"), id),
		"receive maximum 0":     rawConnect(mqtt.V5, 2, "\x21\x00\x00", id),
		"no room for CONNACK":   rawConnect(mqtt.V5, annFlags|2, "\x27\x00\x00\x00\x02", id, annLogin),
	}
}

func badLaterPackets(v int) map[string]string {
	id, zero, none, topic := rawUint16(1), rawUint16(0), rawProperties(v), rawText("t")
	publish := func(topic string, properties ...string) string {
		return rawPacket(0x32, rawText(topic), id, rawProperties(v, properties...))
	}
	subscribe := func(filter string, options int, properties ...string) string {
		return rawPacket(0x82, id, rawProperties(v, properties...), rawText(filter), rawByte(options))
	}
	return map[string]string{
		"type 0":                       rawPacket(0),
		"second CONNECT":               rawConnect(v, 2, "", topic),
		"CONNACK":                      rawPacket(0x20, zero, none),
		"AUTH":                         rawPacket(0xf0),
		"no subscriber":                publish("t"),
		"empty topic":                  publish(""),
		"wildcard in a topic":          publish("t/+"),
		"topic is not UTF-8":           publish("\xed\xa0\x80"),
		"too many levels":              publish(strings.Repeat("/", 300)),
		"to $SYS":                      publish("$SYS/broker/uptime"),
		"beside a bridge's state":      publish("$SYS/broker/connection/b"),
		"to $share":                    publish("$share/g/t"),
		"alias 0":                      publish("t", "\x23\x00\x00"),
		"alias too high":               publish("t", "\x23\x01\x00"),
		"unknown alias":                publish("", "\x23\x00\x01"),
		"unknown property":             publish("t", "\x7f\x00"),
		"property of CONNECT":          publish("t", "\x17\x00"),
		"property twice":               publish("t", "\x01\x00\x01\x00"),
		"payload format 2":             publish("t", "\x01\x02"),
		"wildcard in a response topic": publish("t", "\x08", rawText("#")),
		"subscription id in PUBLISH":   publish("t", "\x0b\x01"),
		"QoS 3":                        rawPacket(0x36, topic, id, none),
		"PUBLISH with id 0":            rawPacket(0x32, topic, zero, none),
		"short PUBLISH":                rawPacket(0x32, topic),
		"PUBACK with id 0":             rawPacket(0x40, zero),
		"unknown PUBACK":               rawPacket(0x40, id) + rawPacket(0xc0),
		"unknown PUBREC":               rawPacket(0x50, id),
		"unknown PUBREL":               rawPacket(0x62, id),
		"unknown PUBCOMP":              rawPacket(0x70, id) + rawPacket(0xc0),
		"short PUBREC":                 rawPacket(0x50),
		"PUBREL without flags":         rawPacket(0x60, id),
		"empty filter":                 subscribe("", 0),
		"invalid filter":               subscribe("#/f", 0),
		"filter with too many levels":  subscribe(strings.Repeat("/", 201), 0),
		"filter with QoS 3":            subscribe("f", 3),
		"retain handling 3":            subscribe("f", 0x30),
		"reserved options":             subscribe("f", 0x40),
		"subscription id 0":            subscribe("f", 0, "\x0b\x00"),
		"shared with no-local":         subscribe("$share/g/f", 4),
		"SUBSCRIBE with id 0":          rawPacket(0x82, zero, none, topic, "\x00"),
		"SUBSCRIBE without flags":      rawPacket(0x80, id, none, topic, "\x00"),
		"empty SUBSCRIBE":              rawPacket(0x82, id, none),
		"empty UNSUBSCRIBE":            rawPacket(0xa2, id, none),
		"UNSUBSCRIBE with id 0":        rawPacket(0xa2, zero, none, topic),
		"invalid UNSUBSCRIBE":          rawPacket(0xa2, id, none, rawText("f+")),
		"no such subscription":         rawPacket(0xa2, id, none, topic),
		"DISCONNECT with flags":        rawPacket(0xe1),
		"late session expiry":          rawPacket(0xe0, "\x00", rawSized("\x11\x00\x00\x00\x01")),
	}
}
