package wiring

import (
	"bufio"
	"fmt"
	"io"
	"slices"
	"strconv"
	"testing"
	"time"

	"edged/record"
	"edged/transport/mqtt"
	"edged/transport/wire"
)

func (b *bridged) state(n *testNode) wire.Bridge {
	all, err := n.ports.router.Admin().Bridges(within(b.t))
	if err != nil || len(all) == 0 {
		return wire.Bridge{}
	}
	return all[0]
}

// publishNumbers publishes the numbers [from, to) with QoS 1.
func publishNumbers(t *testing.T, n *testNode, topic string, retain bool, from, to int) {
	t.Helper()
	s := &sensor{id: "sensor"}
	if err := s.connect(n.mqttAddr()); err != nil {
		t.Fatal(err)
	}
	defer func() { _ = s.nc.Close() }()
	for i := from; i < to; i++ {
		p := mqtt.Packet{Kind: mqtt.PUBLISH, Topic: topic, Payload: []byte(strconv.Itoa(i)),
			QoS: 1, ID: uint16(i + 1), Retain: retain}
		_, err := s.nc.Write(p.Append(nil, mqtt.V3))
		if err == nil {
			_, err = s.answer(mqtt.PUBACK)
		}
		if err != nil {
			t.Fatal(err)
		}
	}
}

// numbersOf returns the numbers that a node's log has for an MQTT topic.
func numbersOf(t *testing.T, n *testNode, topic string) (out []string) {
	for _, r := range readAll(t, n, "mqtt") {
		if string(r.Key) == topic {
			out = append(out, string(r.Value))
		}
	}
	return out
}

// awaitNumbers waits for the numbers below count. They may repeat, but none may come before its predecessor.
func awaitNumbers(t *testing.T, n *testNode, topic string, count int) (got []string) {
	t.Helper()
	await(t, fmt.Sprint(count, " messages of ", topic), func() bool {
		got = numbersOf(t, n, topic)
		return slices.Contains(got, strconv.Itoa(count-1))
	})
	next := 0
	for _, text := range got {
		if i, err := strconv.Atoi(text); err != nil || i > next {
			t.Fatalf("%s has a gap before %s: %v", topic, text, got)
		} else if i == next {
			next++
		}
	}
	return got
}

// connectDevice connects with a clean session, which has to be accepted.
func connectDevice(t *testing.T, n *testNode, id string, login ...string) *device {
	t.Helper()
	d := dialDevice(t, n, id, false, login...)
	if d.code != 0 {
		t.Fatalf("%s is refused with %#x", id, d.code)
	}
	return d
}

func (d *device) subscribe() *device {
	d.t.Helper()
	d.write([]byte("\x82\x0a\x00\x01\x00\x00\x04" + lampTopic + "\x00"))
	if b := d.next(mqtt.SUBACK); b[len(b)-1] != 0 {
		d.t.Fatalf("SUBACK % x", b)
	}
	return d
}

func (d *device) send(qos byte, text string) {
	d.t.Helper()
	p := mqtt.Packet{Kind: mqtt.PUBLISH, Topic: lampTopic, Payload: []byte(text), QoS: qos, ID: uint16(qos)}
	d.write(p.Append(nil, mqtt.V5))
}

// ack returns the code of the next PUBACK.
func (d *device) ack() byte {
	d.t.Helper()
	return append(d.next(mqtt.PUBACK), 0)[2]
}

func (s *sensor) connect(addr string) error {
	nc, err := dialAt(addr)
	if err != nil {
		return err
	}
	s.nc, s.r = nc, bufio.NewReader(nc)
	body := "\x00\x04MQTT\x04\x00\x00\x00\x00" + string(rune(len(s.id))) + s.id // clean session 0
	if _, err := nc.Write(append([]byte{0x10, byte(len(body))}, body...)); err != nil {
		return err
	}
	code, err := s.answer(mqtt.CONNACK)
	if err == nil && code[1] != 0 {
		err = fmt.Errorf("refused with %d", code[1])
	}
	return err
}

// answer reads packets until one is of a kind, and returns what it holds.
func (s *sensor) answer(kind mqtt.Kind) ([]byte, error) {
	for {
		_ = s.nc.SetReadDeadline(time.Now().Add(20 * time.Second))
		first, n, err := mqtt.ReadHeader(s.r, record.MaxBatchBytes)
		if err != nil {
			return nil, err
		}
		body := make([]byte, n)
		if _, err := io.ReadFull(s.r, body); err != nil || mqtt.Kind(first>>4) == kind {
			return body, err
		}
	}
}

// publish sends a message and waits for its acknowledgement. again is for one that was sent before.
func (s *sensor) publish(topic, text string, id uint16, again bool) error {
	if !s.released {
		p := mqtt.Packet{Kind: mqtt.PUBLISH, Topic: topic, Payload: []byte(text), QoS: s.qos, ID: id, Dup: again}
		if _, err := s.nc.Write(p.Append(nil, mqtt.V3)); err != nil {
			return err
		}
		if s.qos == 1 {
			_, err := s.answer(mqtt.PUBACK)
			return err
		}
		if _, err := s.answer(mqtt.PUBREC); err != nil {
			return err
		}
		s.released = true
	}
	release := mqtt.Packet{Kind: mqtt.PUBREL, ID: id}
	if _, err := s.nc.Write(release.Append(nil, mqtt.V3)); err != nil {
		return err
	}
	_, err := s.answer(mqtt.PUBCOMP)
	s.released = err != nil
	return err
}

func pause(t *testing.T, d time.Duration) {
	select {
	case <-time.After(d):
	case <-t.Context().Done():
	}
}

func readAll(t *testing.T, n *testNode, topic string) (out []record.Record) {
	t.Helper()
	tp := record.TopicPartition{Topic: topic}
	end, err := n.ports.router.Offsets(within(t), topic, 0, wire.AtEnd)
	for next := record.Offset(0); err == nil && next < end.HighWatermark; {
		p, failed := readPiece(within(t), n, tp, next)
		for _, m := range p.Messages {
			out = append(out, m.Record)
		}
		next, err = p.Next, failed
	}
	if err != nil {
		t.Fatal(err)
	}
	return out
}
