package wiring

import (
	"bufio"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"edged/client"
	"edged/node/config"
	"edged/record"
	"edged/test/kit/testrun"
	"edged/transport/mqtt"
	"edged/transport/wire"
)

// sensor is an MQTT client that sends one message after the other, and again by another node what was not acknowledged.
type sensor struct {
	id  string
	nc  net.Conn
	r   *bufio.Reader
	qos byte
	// released is set from PUBREC to PUBCOMP: then only the release is sent again.
	released bool
}

// run sends count messages by whichever node answers.
func (s *sensor) run(t *testing.T, nodes []*testNode, count int, sent func()) {
	at, again := 0, false
	for i := 0; i < count; {
		if s.nc == nil {
			if err := s.connect(nodes[at%len(nodes)].mqttAddr()); err != nil {
				if at++; at > 200 {
					t.Errorf("%s finds no node: %v", s.id, err)
					return
				}
				if s.nc != nil {
					_ = s.nc.Close()
				}
				s.nc = nil
				pause(t, 50*time.Millisecond)
				continue
			}
		}
		if err := s.publish("kept/"+s.id, fmt.Sprint(i), uint16(i+1), again); err != nil {
			_ = s.nc.Close()
			s.nc, again = nil, true
			at++
			continue
		}
		again = false
		i++
		sent()
	}
	_ = s.nc.Close()
}

// collect subscribes once with a session that is kept, and goes on by another node when its own has died. It returns how
// many messages of each sensor it got, not counting repetitions, and ends when it has all.
func collect(t *testing.T, nodes []*testNode, all int, ready chan struct{}) map[string]int {
	seen, s := map[string]int{}, &sensor{id: "collector"}
	defer func() { _ = s.nc.Close() }()
	for at, subscribed := 0, false; all > 0 && at < 200; at++ {
		if err := s.connect(nodes[at%len(nodes)].mqttAddr()); err != nil {
			pause(t, 50*time.Millisecond)
			continue
		}
		if !subscribed {
			if _, err := s.nc.Write([]byte("\x82\x0b\x00\x01\x00\x06kept/#\x01")); err != nil {
				t.Error(err)
			}
			if _, err := s.answer(mqtt.SUBACK); err != nil {
				t.Error(err)
			}
			subscribed = true
			close(ready)
		}
		for all > 0 {
			b, err := s.answer(mqtt.PUBLISH)
			if err != nil {
				break
			}
			topic, rest := string(b[2:2+b[1]]), b[2+b[1]:]
			if id := strings.TrimPrefix(topic, "kept/"); string(rest[2:]) == fmt.Sprint(seen[id]) {
				seen[id]++
				all--
			}
			p := mqtt.Packet{Kind: mqtt.PUBACK, ID: uint16(rest[0])<<8 | uint16(rest[1])}
			_, _ = s.nc.Write(p.Append(nil, mqtt.V3)) // an error shows with the next answer
		}
		_ = s.nc.Close()
	}
	return seen
}

// What was acknowledged is in the log, in order, although a node dies: with QoS 1 once or more, with QoS 2 once.
func TestMQTT_acknowledgedIsKeptWhenANodeDies(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		nodes := startCluster(t, 3)
		const sensors, count = 12, 40
		var wg sync.WaitGroup
		var once sync.Once
		var mu sync.Mutex
		total, began := 0, time.Now()
		got := make(chan map[string]int, 1)
		ready := make(chan struct{})
		go func() { got <- collect(t, slices.Concat(nodes[1:], nodes[:1]), sensors*count, ready) }()
		<-ready
		for i := range sensors {
			s := &sensor{id: fmt.Sprintf("s%02d", i), qos: byte(1 + i%2)}
			wg.Go(func() {
				s.run(t, slices.Concat(nodes[i%3:], nodes[:i%3]), count, func() {
					mu.Lock()
					total++
					half := total > sensors*count/3
					mu.Unlock()
					if half {
						once.Do(nodes[1].die)
					}
				})
			})
		}
		wg.Wait()
		t.Logf("all are acknowledged after %v", time.Since(began))
		for id, n := range <-got {
			if n != count {
				t.Errorf("the subscriber has got %d of %d messages of %s", n, count, id)
			}
		}
		seen := map[string]int{}
		for _, r := range readAll(t, nodes[0], "mqtt") {
			id := strings.TrimPrefix(string(r.Key), "kept/")
			next, twice := seen[id], id[2]%2 == 0 // QoS 1
			switch {
			case string(r.Value) == fmt.Sprint(next):
				seen[id]++
			case !twice || string(r.Value) != fmt.Sprint(next-1):
				t.Errorf("%s: %s comes where %d should", id, r.Value, next)
			}
		}
		for i := range sensors {
			if id := fmt.Sprintf("s%02d", i); seen[id] != count {
				t.Errorf("%s: %d of %d messages are there", id, seen[id], count)
			}
		}
	})
}

// A publish with QoS 2 that was written when its node died, without the client knowing, is there once, although the partition
// has forgotten its identity when the client sends it again.
func TestMQTT_onceAfterManyOthers(t *testing.T) {
	testrun.SkipIn(t, testrun.Quick|testrun.Raced, "it takes seconds")
	t.Parallel()
	virtual(t, func(t *testing.T) {
		nodes := startCluster(t, 3)
		away := &sensor{id: "away", qos: 2}
		if err := away.connect(nodes[1].mqttAddr()); err != nil {
			t.Fatal(err)
		}
		p := mqtt.Packet{Kind: mqtt.PUBLISH, Topic: "once", Payload: []byte("x"), QoS: 2, ID: 9}
		if _, err := away.nc.Write(p.Append(nil, mqtt.V3)); err != nil {
			t.Fatal(err)
		}
		if _, err := away.answer(mqtt.PUBREC); err != nil {
			t.Fatal(err)
		}
		nodes[1].die()
		_ = away.nc.Close()
		var wg sync.WaitGroup
		for i := range 16 { // a partition remembers 1024 producers
			busy := &sensor{id: fmt.Sprint("busy", i), qos: 2}
			wg.Go(func() { busy.run(t, []*testNode{nodes[0]}, 70, func() {}) })
		}
		wg.Wait()
		if err := away.connect(nodes[2].mqttAddr()); err != nil {
			t.Fatal(err)
		}
		defer func() { _ = away.nc.Close() }()
		if err := away.publish("once", "x", 9, true); err != nil {
			t.Fatal(err)
		}
		count := 0
		for _, r := range readAll(t, nodes[0], "mqtt") {
			if string(r.Key) == "once" {
				count++
			}
		}
		if count != 1 {
			t.Errorf("it is there %d times", count)
		}
	})
}

// A record that came another way reaches the subscribers: by its key, and by the name of its log topic.
func TestMQTT_recordsOfOthersReachSubscribers(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		n := startCluster(t, 1)[0]
		s := &sensor{id: "sub"}
		if err := s.connect(n.mqttAddr()); err != nil {
			t.Fatal(err)
		}
		defer func() { _ = s.nc.Close() }()
		for i, filter := range []string{"plant/+", "$kafka/t/#"} {
			if _, err := s.nc.Write(append([]byte{0x82, byte(5 + len(filter)), 0, byte(i + 1), 0, byte(len(filter))}, filter+"\x00"...)); err != nil {
				t.Fatal(err)
			}
			if b, err := s.answer(mqtt.SUBACK); err != nil || b[2] != 0 {
				t.Fatalf("%v %v", b, err)
			}
		}
		p := n.ports.router.NewProducer(client.ProducerConfig{})
		for _, r := range []client.Record{{Topic: "mqtt", Key: []byte("plant/temp"), Value: []byte("21.5")}, {Topic: "t", Key: []byte("k"), Value: []byte("v")}} {
			if _, err := p.ProduceSync(within(t), r); err != nil {
				t.Fatal(err)
			}
			b, err := s.answer(mqtt.PUBLISH)
			if want := map[string]string{"mqtt": "\x00\x0aplant/temp21.5", "t": "\x00\x0a$kafka/t/kv"}[r.Topic]; err != nil || string(b) != want {
				t.Errorf("%q %v, want %q", b, err, want)
			}
		}
	})
}

// If another program has the default port, the node does without MQTT and says so.
func TestMQTT_defaultPortTaken(t *testing.T) {
	virtual(t, func(t *testing.T) {
		listen := func(o *Options) {
			inner := o.Listen
			o.Listen = func(addr string) (net.Listener, error) {
				if strings.HasSuffix(addr, ":1883") {
					return nil, &net.OpError{Op: "listen", Err: syscall.EADDRINUSE}
				}
				return inner(addr)
			}
		}
		n := startNodeWith(t, t.TempDir(), func(c *Config, o *Options) { c.MQTTAddr = config.Default().MQTTAddr; listen(o) }, 0)
		awaitReady(t, n)
		if all := strings.Join(n.describeSelf().Problems, "\n"); !strings.Contains(all, "serves no MQTT") || n.describeSelf().MQTT != "off" {
			t.Errorf("%q, %q", all, n.describeSelf().MQTT)
		}
		if all := strings.Join(n.describeSelf().Problems, "\n"); !strings.Contains(all, "restart this node") {
			t.Errorf("the advice lacks the restart, without which the node does not take the port: %q", all)
		}
	})
}

// The log of the sessions and retained messages is written again before it grows large, and a node that starts later
// reads the same from it.
func TestMQTT_tableIsWrittenAgain(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		dir := t.TempDir()
		n := startNodeIn(t, dir, 0)
		awaitReady(t, n)
		s := &sensor{id: "keeper", qos: 1}
		if err := s.connect(n.mqttAddr()); err != nil {
			t.Fatal(err)
		}
		if _, err := s.nc.Write([]byte("\x82\x0b\x00\x01\x00\x06kept/#\x01")); err != nil {
			t.Fatal(err)
		}
		if _, err := s.answer(mqtt.SUBACK); err != nil {
			t.Fatal(err)
		}
		retain := func(topic, text string, id uint16) {
			p := mqtt.Packet{Kind: mqtt.PUBLISH, Topic: topic, Payload: []byte(text), QoS: 1, Retain: true, ID: id}
			if _, err := s.nc.Write(p.Append(nil, mqtt.V3)); err != nil {
				t.Fatal(err)
			}
			if _, err := s.answer(mqtt.PUBACK); err != nil {
				t.Fatal(err)
			}
		}
		retain("state/small", "here", 1)
		for i := range 24 {
			retain("state/large", strings.Repeat("x", 200_000), uint16(i+2))
			n.mqtt.server().Flush(t.Context(), "__mqtt") // Otherwise only the last value would reach that log.
		}
		await(t, "a shorter log", func() bool {
			at, err := n.ports.router.Offsets(t.Context(), "__mqtt", 0, wire.AtStart)
			return err == nil && at.LogStart > 0
		})
		n.stop()
		n = startNodeIn(t, dir, 0)
		awaitReady(t, n)
		again := &sensor{id: "keeper"}
		if err := again.connect(n.mqttAddr()); err != nil {
			t.Fatal(err)
		}
		defer func() { _ = again.nc.Close() }()
		for _, filter := range []string{"state/small"} {
			if _, err := again.nc.Write(append([]byte{0x82, byte(5 + len(filter)), 0, 2, 0, byte(len(filter))}, filter+"\x00"...)); err != nil {
				t.Fatal(err)
			}
		}
		if b, err := again.answer(mqtt.PUBLISH); err != nil || string(b) != "\x00\x0bstate/smallhere" {
			t.Errorf("%q %v", b, err)
		}
		p := mqtt.Packet{Kind: mqtt.PUBLISH, Topic: "kept/1", Payload: []byte("x")}
		if _, err := again.nc.Write(p.Append(nil, mqtt.V3)); err != nil {
			t.Fatal(err)
		}
		if b, err := again.answer(mqtt.PUBLISH); err != nil || string(b) != "\x00\x06kept/1x" {
			t.Errorf("by the subscription from before: %q %v", b, err)
		}
	})
}

// The will of a client is published although the node that had the connection died with it.
func TestMQTT_willOutlivesItsNode(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		nodes := startCluster(t, 3)
		s := &sensor{id: "watch"}
		if err := s.connect(nodes[0].mqttAddr()); err != nil {
			t.Fatal(err)
		}
		defer func() { _ = s.nc.Close() }()
		if _, err := s.nc.Write([]byte("\x82\x06\x00\x01\x00\x01w\x00")); err != nil {
			t.Fatal(err)
		}
		if _, err := s.answer(mqtt.SUBACK); err != nil {
			t.Fatal(err)
		}
		nc, err := dialAt(nodes[1].mqttAddr())
		if err != nil {
			t.Fatal(err)
		}
		defer func() { _ = nc.Close() }()
		willing := &sensor{nc: nc, r: bufio.NewReader(nc)}
		if _, err := nc.Write([]byte("\x10\x15\x00\x04MQTT\x04\x06\x00\x00\x00\x01p\x00\x01w\x00\x03off")); err != nil {
			t.Fatal(err)
		}
		if b, err := willing.answer(mqtt.CONNACK); err != nil || b[1] != 0 {
			t.Fatalf("%v %v", b, err)
		}
		nodes[1].die()
		if b, err := s.answer(mqtt.PUBLISH); err != nil || string(b) != "\x00\x01woff" {
			t.Errorf("%q %v", b, err)
		}
	})
}

// The first example of docs/reference/mqtt.md works as it stands there.
func TestMQTT_example(t *testing.T) {
	t.Parallel()
	for _, tool := range []string{"mosquitto_pub", "kcat"} {
		if _, err := exec.LookPath(tool); err != nil {
			t.Skip(tool, "is not installed")
		}
	}
	text, err := os.ReadFile("../../docs/reference/mqtt.md")
	if err != nil {
		t.Fatal(err)
	}
	n := startCluster(t, 1)[0]
	_, port, _ := net.SplitHostPort(n.mqttAddr())
	_, example, _ := strings.Cut(string(text), "```\n")
	example, _, _ = strings.Cut(example, "```")
	for line := range strings.Lines(example) {
		if strings.HasPrefix(line, "edgectl") {
			continue // it has tests of its own
		}
		line = strings.Replace(line, "mosquitto_pub", "mosquitto_pub -h 127.0.0.1 -p "+port, 1)
		line = strings.Replace(line, "-b localhost", "-b "+n.Addrs().Kafka, 1)
		out, err := exec.CommandContext(within(t), "sh", "-ec", line).Output()
		if err != nil || strings.HasPrefix(line, "kcat") && string(out) != "plant/temp 21.5\n" {
			t.Errorf("%s%q %v", line, out, err)
		}
	}
}

func TestMQTT_sessionsCannotBeDeletedOrOverwritten(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		n := startNodeIn(t, t.TempDir(), 0)
		awaitReady(t, n)
		s := &sensor{id: "careless"}
		if err := s.connect(n.mqttAddr()); err != nil {
			t.Fatal(err)
		}
		defer func() { _ = s.nc.Close() }()
		if err := n.ports.router.Admin().DeleteTopic(t.Context(), mqtt.StateTopic); !errors.Is(err, record.ErrInvalidTopic) {
			t.Errorf("delete: %v", err)
		}
		p := mqtt.Packet{Kind: mqtt.PUBLISH, Topic: "$kafka/__mqtt/key", QoS: 1, ID: 1}
		if _, err := s.nc.Write(p.Append(nil, mqtt.V3)); err != nil {
			t.Fatal(err)
		}
		if _, err := s.answer(mqtt.PUBACK); err == nil {
			t.Error("a message was written among the sessions")
		}
	})
}
