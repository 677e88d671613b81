//go:build linux

package interop

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"

	"edged/transport/mqtt"
)

// TestMQTTDifferential sends the same packets to mosquitto and to a node, and compares what each client gets.
// STORIES=100 plays more seeds.
func TestMQTTDifferential(t *testing.T) {
	if !chosen("mosquitto") {
		t.Skip("not chosen")
	}
	j := &testedClient{name: "mosquitto, as reference"}
	row := newRow(t, j)
	withMosquitto(t, j)
	dir, reference := t.TempDir(), freePort(t, "127.0.0.1")
	passwords := filepath.Join(dir, "passwd")
	must(t, "mosquitto_passwd", "-c", "-b", passwords, "ann", "secret")
	listening(t, reference, "/usr/sbin/mosquitto", "-c", writeIn(t, dir, "mosquitto.conf",
		"user root\nset_tcp_nodelay true\nmax_inflight_messages 1000\npassword_file DIR/passwd\n"+listenerLine(reference)))
	subject := startNodes(t, 1, func(_ int, n *node) { n.mqtt, n.args = freePort(t, n.ip), []string{"--mqtt-users", passwords} }).nodes[0].mqtt
	row.run("stories", func(t *testing.T) string {
		seeds, _ := strconv.Atoi(os.Getenv("STORIES"))
		for seed := range max(seeds, 4) {
			t.Run(strconv.Itoa(seed), func(t *testing.T) { playTwinStory(t, seed, [2]string{reference, subject}) })
		}
		return "the same"
	})
	row.run("reason codes", func(t *testing.T) string {
		if j.version != codesVersion {
			return "not compared with this version"
		}
		compareCodes(t, reference, subject)
		return fmt.Sprintf("the same but for %d", len(otherAnswers))
	})
}

// annFlags and annLogin are the parts of CONNECT that sign in.
const annFlags, annLogin = 0xc0, "\x00\x03ann\x00\x06secret"

// twinConn is a client's connection to one broker. It acknowledges all that it gets.
type twinConn struct {
	rawMQTT
	version  int
	awaited  int // packets that the broker owes, other than messages
	aliases  map[uint32]string
	answers  []string
	messages []string
}

// take handles one packet. It returns false at the end of the connection.
func (c *twinConn) take() bool {
	first, body := c.read()
	kind := mqtt.Kind(first >> 4)
	switch kind {
	case 0:
		return false
	case mqtt.PUBLISH:
		c.takeMessage(first, body)
		return true
	case mqtt.PUBREC:
		c.request(rawPacket(0x62, string(body[:2])))
	case mqtt.PUBREL:
		c.send(rawPacket(0x70, string(body[:2])))
	}
	if c.awaited--; kind != mqtt.PUBREL && kind != mqtt.PINGRESP {
		c.answers = append(c.answers, answerText(first, body))
	}
	return true
}

func (c *twinConn) takeMessage(first byte, body []byte) {
	p, err := mqtt.Parse(first, body, byte(c.version))
	if err != nil {
		c.t.Fatalf("% x: %v", body, err)
	}
	if alias := p.Properties.Number(mqtt.TopicAlias, 0); alias > 0 && c.aliases != nil { // else it shows as a difference
		if p.Topic != "" {
			c.aliases[alias] = p.Topic
		}
		p.Topic, p.Properties = c.aliases[alias], p.Properties.Without(mqtt.TopicAlias)
	}
	properties := map[mqtt.Property][]mqtt.Value{} // only those with the same id have an order
	for _, v := range p.Properties {
		if v.ID == mqtt.MessageExpiry {
			v.Number = (v.Number + 1800) / 3600 // it counts down
		}
		properties[v.ID] = append(properties[v.ID], v)
	}
	c.messages = append(c.messages, fmt.Sprintf("%s=%s qos=%d retain=%t %v", p.Topic, p.Payload, p.QoS, p.Retain, properties))
	switch id := rawUint16(int(p.ID)); p.QoS {
	case 1:
		c.send(rawPacket(0x40, id))
	case 2:
		c.request(rawPacket(0x50, id))
	}
}

func (c *twinConn) request(packet string) {
	c.awaited++
	c.send(packet)
}

// barrier reads until a ping is answered, all handshakes are complete, and the client has so many messages.
func (c *twinConn) barrier(messages int) {
	for c.request(rawPacket(0xc0)); c.awaited > 0 || len(c.messages) < messages; {
		if !c.take() {
			c.t.Fatalf("%v has closed the connection after %q", c.nc.RemoteAddr(), c.answers)
		}
	}
}

// twin is one client of both brokers.
type twin struct {
	id         string
	version    int
	conns      []*twinConn // to mosquitto and to edged; nil while it is offline
	persistent bool
	filters    map[int]string // by family
	aliases    map[int]string
}

// twinStory is a random sequence of steps. It leaves out what the standard lets brokers do in different ways: filters of
// one client that overlap, shared subscriptions, and the order of QoS 2 among other messages.
type twinStory struct {
	*rand.Rand
	t       *testing.T
	addrs   [2]string
	root    string // of its topics and client ids
	clients []*twin
	serial  int
	history []string
}

// Filters of different families have no topic in common.
var (
	twinTopics   = []string{"hall", "hall/door", "hall/", "yard/gate/1", "yard//1", "yard/süd/2"}
	twinFamilies = [][]string{{"hall/#", "hall/+", "+", "hall/door"}, {"yard/#", "+/+/1", "yard/süd/+"}}
)

func playTwinStory(t *testing.T, seed int, addrs [2]string) {
	s := &twinStory{Rand: rand.New(rand.NewPCG(uint64(seed), 0)), t: t, addrs: addrs, root: fmt.Sprintf("s%d/", seed)}
	defer func() {
		if t.Failed() {
			t.Log("the last steps:\n" + strings.Join(s.history[max(0, len(s.history)-30):], "\n"))
		}
	}()
	for i, version := range []int{mqtt.V5, mqtt.V5, mqtt.V5, mqtt.V5, mqtt.V3, mqtt.V3} {
		s.clients = append(s.clients, &twin{id: s.root + strconv.Itoa(i), version: version})
	}
	// The observer gets every message, so no step ends before edged has published all that the step causes.
	observer, actors := s.clients[0], s.clients[1:]
	s.connect(observer)
	s.subscribe(observer, "#", 2|8)
	for range 150 {
		switch c, n := actors[s.IntN(len(actors))], s.IntN(10); {
		case c.conns == nil:
			s.connect(c)
		case n < 1:
			s.leave(c)
		case n < 4:
			s.changeFilter(c)
		case n < 5:
			s.publish(c, s.IntN(2), s.IntN(2), s.IntN(2), s.IntN(2))
		default:
			s.publish(c, s.IntN(3))
		}
	}
	s.subscribe(observer, "#", 2|8) // for all retained values
}

func (s *twinStory) send(c *twin, packet string, answers int) {
	s.history = append(s.history, fmt.Sprintf("%s sends %q", c.id, packet))
	for _, conn := range c.conns {
		conn.awaited += answers
		conn.send(packet)
	}
}

// compare ends a step of a client. mosquitto has one thread, so it has sent all messages of the step when it answers a
// later ping. The test then waits for as many from edged. A surplus message shows in this step or in a later one.
func (s *twinStory) compare(actor *twin, ordered bool) {
	for _, conn := range actor.conns {
		conn.barrier(0)
	}
	for _, c := range s.clients {
		if c.conns == nil {
			continue
		}
		want, got := c.conns[0], c.conns[1]
		want.barrier(0)
		got.barrier(len(want.messages))
		if !ordered {
			slices.Sort(want.messages)
			slices.Sort(got.messages)
		}
		if !slices.Equal(want.messages, got.messages) || !slices.Equal(want.answers, got.answers) {
			s.t.Fatalf("%s got\nfrom mosquitto %q %q\nfrom edged     %q %q", c.id, want.answers, want.messages, got.answers, got.messages)
		}
		want.answers, want.messages, got.answers, got.messages = nil, nil, nil, nil
	}
}

func (s *twinStory) topic() string { return s.root + twinTopics[s.IntN(len(twinTopics))] }

func (s *twinStory) next() int {
	s.serial++
	return s.serial
}

// properties returns some of the properties that a message passes on.
func (s *twinStory) properties() (out string) {
	user := func(name, value string) string { return "\x26" + rawText(name) + rawText(value) }
	for _, p := range []string{
		"\x01" + rawByte(s.IntN(2)), "\x03" + rawText("text/plain"), "\x08" + rawText("reply/1"), "\x09" + rawText("\x00\xff"),
		user("unit", "°C"), user("a", ""), user("unit", "K"), "\x02\x00\x00" + rawUint16(3600*(1+s.IntN(9))),
	} {
		if s.IntN(3) == 0 {
			out += p
		}
	}
	return out
}

func (s *twinStory) connect(c *twin) {
	flags, properties, will, clean := annFlags, "", "", s.IntN(3) == 0
	if clean || !c.persistent {
		c.filters = map[int]string{}
	}
	if c.persistent, c.aliases = !clean, map[int]string{}; clean {
		flags |= 2
	} else {
		properties = "\x11\x00\x01\x00\x00" // Session Expiry Interval
	}
	var aliases map[uint32]string
	if s.IntN(2) == 0 {
		properties, aliases = properties+"\x22\x00\x02", map[uint32]string{} // Topic Alias Maximum
	}
	if s.IntN(2) == 0 {
		flags |= 4 | s.IntN(3)<<3 | s.IntN(2)<<5
		will = rawProperties(c.version, s.properties()) + rawText(s.topic()) + rawText(fmt.Sprint("will", s.next()))
	}
	for _, addr := range s.addrs {
		c.conns = append(c.conns, &twinConn{rawMQTT: dialRawMQTT(s.t, addr), version: c.version, aliases: maps.Clone(aliases)})
	}
	s.send(c, rawConnect(c.version, flags, properties, rawText(c.id), will, annLogin), 1)
	s.compare(c, true)
}

// leave ends a connection, with or without its will, and waits until both brokers have closed it.
func (s *twinStory) leave(c *twin) {
	ways := []string{"", rawPacket(0xe0)}
	if c.version == mqtt.V5 {
		ways = append(ways, rawPacket(0xe0, rawByte(int(mqtt.DisconnectWithWill))))
	}
	s.compare(c, true) // the brokers have read the last acknowledgements
	way := ways[s.IntN(len(ways))]
	s.send(c, way, 0)
	for _, conn := range c.conns {
		if way == "" {
			_ = conn.nc.CloseWrite()
		}
		if conn.take() {
			s.t.Fatalf("%s has left %v, and got %q %q", c.id, conn.nc.RemoteAddr(), conn.answers, conn.messages)
		}
	}
	c.conns = nil
	s.compare(c, true)
}

// changeFilter unsubscribes first, because mosquitto 2.0.11 keeps the options of a filter that is subscribed again.
func (s *twinStory) changeFilter(c *twin) {
	family := s.IntN(len(twinFamilies))
	s.send(c, rawPacket(0xa2, rawUint16(s.next()), rawProperties(c.version), rawText(s.root+c.filters[family])), 1)
	s.compare(c, true)
	options := s.IntN(3)
	if c.version == mqtt.V5 {
		options |= s.IntN(4)<<2 | s.IntN(3)<<4
	}
	c.filters[family] = twinFamilies[family][s.IntN(len(twinFamilies[family]))]
	s.subscribe(c, c.filters[family], options)
}

func (s *twinStory) subscribe(c *twin, filter string, options int) {
	identifier := strings.Repeat("\x0b"+rawByte(1+s.IntN(127)), s.IntN(2))
	s.send(c, rawPacket(0x82, rawUint16(s.next()), rawProperties(c.version, identifier), rawText(s.root+filter), rawByte(options)), 1)
	s.compare(c, false) // retained messages have no order
}

// publish sends a message for each QoS to one topic, without a wait between them.
func (s *twinStory) publish(c *twin, levels ...int) {
	topic := s.topic()
	for _, qos := range levels {
		name, id, properties, payload := topic, "", s.properties(), strconv.Itoa(s.next())
		if qos > 0 {
			id = rawUint16(s.serial)
		}
		if s.IntN(8) == 0 {
			payload = ""
		}
		if alias := s.IntN(3); alias > 0 && c.version == mqtt.V5 {
			if properties += "\x23" + rawUint16(alias); c.aliases[alias] == topic {
				name = ""
			}
			c.aliases[alias] = topic
		}
		s.send(c, rawPacket(0x30|qos<<1|s.IntN(2), rawText(name), id, rawProperties(c.version, properties), payload), min(qos, 1))
	}
	s.compare(c, true)
}
