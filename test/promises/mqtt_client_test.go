//go:build linux

package promises

import (
	"bufio"
	"cmp"
	"encoding/binary"
	"fmt"
	"io"
	"maps"
	"net"
	"slices"
	"strings"
	"testing"
	"time"
)

// The types of MQTT packets.
const (
	connectPacket byte = iota + 1
	connack
	publish
	puback
	pubrec
	pubrel
	pubcomp
	subscribe
	suback
	unsubscribe
	unsuback
	pingreq
	pingresp
	disconnect
)

// The properties of MQTT 5 that the tests use.
const (
	payloadFormat   = "\x01"
	messageExpiry   = "\x02"
	contentType     = "\x03"
	responseTopic   = "\x08"
	correlationData = "\x09"
	subscriptionID  = "\x0b"
	sessionExpiry   = "\x11"
	willDelay       = "\x18"
	receiveMaximum  = "\x21"
	userProperty    = "\x26"
)

// mqttOptions are the contents of a CONNECT.
type mqttOptions struct {
	id         string
	v5, clean  bool
	receiveMax uint16 // 0 for the default
	expiry     uint32 // The session lasts this many seconds, and 0 stands for a day.
	will       *message
}

// message is a PUBLISH or a will.
type message struct {
	topic, payload string
	qos            byte
	retain, dup    bool
	id             uint16
	properties     []string // encoded, sorted by property
}

type packet struct {
	kind, flags byte
	body        string
}

func (p packet) id() uint16 { return binary.BigEndian.Uint16([]byte(p.body)) }

// mqttClient is an MQTT connection that acknowledges only what the test tells it to, which no library allows. It shares
// no code with edged, so a change of edged's codec cannot change both sides. Each error fails the test.
type mqttClient struct {
	t       testing.TB
	conn    net.Conn
	in      *bufio.Reader
	v5      bool
	present bool // CONNACK reported a session
	lastID  uint16
	queue   []packet // arrived while the client waited for another packet
}

func uint16Bytes(n uint16) string { return string(binary.BigEndian.AppendUint16(nil, n)) }
func uint32Bytes(n uint32) string { return string(binary.BigEndian.AppendUint32(nil, n)) }
func mqttString(s string) string  { return uint16Bytes(uint16(len(s))) + s }
func withLength(s string) string  { return string(binary.AppendUvarint(nil, uint64(len(s)))) + s }

func bit(set bool, value byte) byte {
	if set {
		return value
	}
	return 0
}

// dialMQTT connects as the node's user. A session that is not clean outlives the connection by a day or more.
func dialMQTT(t testing.TB, n *node, o mqttOptions) *mqttClient {
	t.Helper()
	conn, err := net.Dial("tcp", n.addr.MQTT)
	if err != nil {
		t.Fatal(err)
	}
	c := &mqttClient{t: t, conn: conn, in: bufio.NewReader(conn), v5: o.v5}
	t.Cleanup(c.drop)
	var properties []string
	if !o.clean {
		properties = append(properties, sessionExpiry+uint32Bytes(cmp.Or(o.expiry, 24*60*60)))
	}
	if o.receiveMax > 0 {
		properties = append(properties, receiveMaximum+uint16Bytes(o.receiveMax))
	}
	flags, payload := bit(o.clean, 0x02), mqttString(o.id)
	if w := o.will; w != nil {
		flags |= 0x04 | w.qos<<3 | bit(w.retain, 0x20)
		payload += c.properties(w.properties) + mqttString(w.topic) + mqttString(w.payload)
	}
	if n.user != "" {
		flags |= 0xc0
		payload += mqttString(n.user) + mqttString(n.user)
	}
	c.send(connectPacket, 0, mqttString("MQTT")+string([]byte{4 + bit(o.v5, 1), flags, 0, 0})+c.properties(properties)+payload)
	answer := c.await(connack)
	if answer.body[1] != 0 {
		t.Fatalf("%s refuses client %q with code %#x", n.name, o.id, answer.body[1])
	}
	c.present = answer.body[0] == 1
	return c
}

// resumeMQTT connects a client whose session must exist.
func resumeMQTT(t testing.TB, n *node, o mqttOptions) *mqttClient {
	t.Helper()
	c := dialMQTT(t, n, o)
	if !c.present {
		t.Fatalf("%s has no session of client %q", n.name, o.id)
	}
	return c
}

func (c *mqttClient) properties(list []string) string {
	if !c.v5 {
		return ""
	}
	return withLength(strings.Join(list, ""))
}

// drop closes the connection without a DISCONNECT.
func (c *mqttClient) drop() {
	_ = c.conn.Close() // it fails only when the connection is closed already
}

// disconnect leaves in good order.
func (c *mqttClient) disconnect() {
	c.t.Helper()
	c.send(disconnect, 0, "")
	c.awaitClose()
}

// awaitClose waits until the node closes the connection.
func (c *mqttClient) awaitClose() {
	c.t.Helper()
	defer c.drop()
	if _, err := io.Copy(io.Discard, c.in); err != nil {
		c.t.Fatalf("the node does not close the connection: %v", err)
	}
}

func (c *mqttClient) send(kind, flags byte, body string) {
	c.t.Helper()
	if err := c.conn.SetDeadline(time.Now().Add(waitTimeout)); err != nil {
		c.t.Fatal(err)
	}
	if _, err := io.WriteString(c.conn, string([]byte{kind<<4 | flags})+withLength(body)); err != nil {
		c.t.Fatal(err)
	}
}

// answer sends PUBACK, PUBREC, PUBREL or PUBCOMP.
func (c *mqttClient) answer(kind byte, id uint16) {
	c.t.Helper()
	c.send(kind, bit(kind == pubrel, 2), uint16Bytes(id))
}

func (c *mqttClient) read() (packet, error) {
	if err := c.conn.SetDeadline(time.Now().Add(waitTimeout)); err != nil {
		return packet{}, err
	}
	first, err := c.in.ReadByte()
	if err != nil {
		return packet{}, err
	}
	length, err := binary.ReadUvarint(c.in)
	if err != nil {
		return packet{}, err
	}
	body := make([]byte, length)
	_, err = io.ReadFull(c.in, body)
	return packet{first >> 4, first & 0x0f, string(body)}, err
}

// next returns the oldest packet of one of the kinds.
func (c *mqttClient) next(kinds ...byte) (packet, error) {
	for {
		if i := slices.IndexFunc(c.queue, func(p packet) bool { return slices.Contains(kinds, p.kind) }); i >= 0 {
			p := c.queue[i]
			c.queue = slices.Delete(c.queue, i, i+1)
			return p, nil
		}
		p, err := c.read()
		if err != nil {
			return p, fmt.Errorf("no packet of type %v: %w; other packets: %q", kinds, err, c.queue)
		}
		c.queue = append(c.queue, p)
	}
}

func (c *mqttClient) await(kind byte) packet {
	c.t.Helper()
	p, err := c.next(kind)
	if err != nil {
		c.t.Fatal(err)
	}
	return p
}

// awaitAnswer waits for a PUBACK, PUBREC, PUBREL or PUBCOMP that reports success.
func (c *mqttClient) awaitAnswer(kind byte, id uint16) {
	c.t.Helper()
	if p := c.await(kind); p.id() != id || (len(p.body) > 2 && p.body[2] >= 0x80) {
		c.t.Fatalf("the packet of type %d for id %d is %q", kind, id, p.body)
	}
}

func (c *mqttClient) subscribe(filter string, qos byte, properties ...string) {
	c.t.Helper()
	c.send(subscribe, 2, "\xff\xff"+c.properties(properties)+mqttString(filter)+string([]byte{qos}))
	if p := c.await(suback); p.body[len(p.body)-1] != qos {
		c.t.Fatalf("the SUBACK for %s with QoS %d is %q", filter, qos, p.body)
	}
}

// checkpoint returns when the session is on disk: commit a0b5215 saves all of it before it answers an UNSUBSCRIBE.
func (c *mqttClient) checkpoint() {
	c.t.Helper()
	c.send(unsubscribe, 2, "\xff\xff"+c.properties(nil)+mqttString("never/subscribed"))
	c.await(unsuback)
}

// sendPublish sends a PUBLISH and does not wait.
func (c *mqttClient) sendPublish(m message) {
	c.t.Helper()
	body := mqttString(m.topic)
	if m.qos > 0 {
		body += uint16Bytes(m.id)
	}
	c.send(publish, bit(m.dup, 8)|m.qos<<1|bit(m.retain, 1), body+c.properties(m.properties)+m.payload)
}

// publish sends a message and completes its handshake.
func (c *mqttClient) publish(m message) {
	c.t.Helper()
	c.lastID++
	m.id = c.lastID
	c.sendPublish(m)
	switch m.qos {
	case 1:
		c.awaitAnswer(puback, m.id)
	case 2:
		c.awaitAnswer(pubrec, m.id)
		c.answer(pubrel, m.id)
		c.awaitAnswer(pubcomp, m.id)
	}
}

// receive returns the next message and does not acknowledge it.
func (c *mqttClient) receive() message {
	c.t.Helper()
	return c.parse(c.await(publish))
}

func (c *mqttClient) parse(p packet) message {
	c.t.Helper()
	m := message{qos: p.flags >> 1 & 3, retain: p.flags&1 != 0, dup: p.flags&8 != 0}
	end := stringEnd(p.body, 0)
	m.topic, m.payload = p.body[2:end], p.body[end:]
	if m.qos > 0 {
		m.id, m.payload = binary.BigEndian.Uint16([]byte(m.payload)), m.payload[2:]
	}
	if !c.v5 {
		return m
	}
	length, size := binary.Uvarint([]byte(m.payload))
	rest := m.payload[size:][:length]
	m.payload = m.payload[size:][length:]
	for ; rest != ""; rest = rest[end:] {
		switch rest[:1] {
		case payloadFormat, subscriptionID: // the tests use ids below 128
			end = 2
		case messageExpiry:
			end = 5
		case contentType, responseTopic, correlationData:
			end = stringEnd(rest, 1)
		case userProperty:
			end = stringEnd(rest, stringEnd(rest, 1))
		default:
			c.t.Fatalf("a message to %s has the unexpected property %d", m.topic, rest[0])
		}
		m.properties = append(m.properties, rest[:end])
	}
	slices.SortStableFunc(m.properties, func(a, b string) int { return cmp.Compare(a[0], b[0]) })
	return m
}

// stringEnd returns the end of the MQTT string that starts at an index.
func stringEnd(s string, start int) int {
	return start + 2 + int(binary.BigEndian.Uint16([]byte(s[start:])))
}

// consume receives count messages and completes their handshakes. It returns them by topic.
func (c *mqttClient) consume(count int) map[string][]message {
	c.t.Helper()
	got := map[string][]message{}
	unreleased := map[uint16]bool{}
	for count > 0 || len(unreleased) > 0 {
		kinds := []byte{pubrel, publish}
		if count == 0 {
			kinds = kinds[:1]
		}
		p, err := c.next(kinds...)
		if err != nil {
			c.t.Fatalf("%d messages are missing after %v: %v", count, payloads(got), err)
		}
		if p.kind == pubrel {
			delete(unreleased, p.id())
			c.answer(pubcomp, p.id())
			continue
		}
		m := c.parse(p)
		got[m.topic] = append(got[m.topic], m)
		count--
		switch m.qos {
		case 1:
			c.answer(puback, m.id)
		case 2:
			unreleased[m.id] = true
			c.answer(pubrec, m.id)
		}
	}
	return got
}

// expect consumes messages and checks that each topic has exactly the given payloads, in order.
func (c *mqttClient) expect(want map[string][]string) map[string][]message {
	c.t.Helper()
	count := 0
	for _, list := range want {
		count += len(list)
	}
	got := c.consume(count)
	if !maps.EqualFunc(payloads(got), want, slices.Equal) {
		c.t.Fatalf("got %q, want %q", payloads(got), want)
	}
	return got
}

func payloads(messages map[string][]message) map[string][]string {
	out := map[string][]string{}
	for topic, list := range messages {
		for _, m := range list {
			out[topic] = append(out[topic], m.payload)
		}
	}
	return out
}

// publishMQTT publishes payloads to a topic over a connection of its own.
func publishMQTT(t testing.TB, n *node, topic string, qos byte, payloads ...string) {
	t.Helper()
	c := dialMQTT(t, n, mqttOptions{clean: true})
	for _, payload := range payloads {
		c.publish(message{topic: topic, payload: payload, qos: qos})
	}
	c.disconnect()
}

// numbers returns "0", "1" and so on.
func numbers(count int) []string {
	out := make([]string, count)
	for i := range out {
		out[i] = fmt.Sprint(i)
	}
	return out
}
