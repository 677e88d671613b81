package story

import (
	"bufio"
	"context"
	"io"
	"net"
	"strconv"
	"sync/atomic"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	native "edged/client"
	"edged/gossip"
	"edged/node/config"
	"edged/node/wiring"
	"edged/test/kit/memnet"
	"edged/transport/mqtt"
	"edged/transport/wire"
)

// board is one node with the settings of a board with 1 GiB, on a metered card. It needs a synctest bubble.
type board struct {
	t        *testing.T
	net      *memnet.Network
	host     *memnet.Host
	card     *meter
	memTable int64        // 0: as the memory budget says
	stop     func()       // ends the node gracefully, and its clients
	conns    []net.Conn   // of MQTT clients
	received atomic.Int64 // messages, by all of them
}

const boardAddr = "10.0.0.1"

func must[T any](v T, err error) func(*testing.T) T {
	return func(t *testing.T) T {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
		return v
	}
}

func startBoard(t *testing.T, cardSize, memTable int64) *board {
	time.Sleep(30 * 365 * 24 * time.Hour) // a bubble begins in 2000, and no node trusts such a clock
	b := &board{t: t, net: memnet.New(), card: &meter{FS: vfs.Default, dir: t.TempDir(), size: cardSize}, memTable: memTable, stop: func() {}}
	b.host = b.net.Host(boardAddr)
	t.Cleanup(func() {
		b.stop()
		time.Sleep(time.Minute) // memberlist does not wait for its last probe
	})
	b.start()
	return b
}

func (b *board) start() {
	t, host := b.t, b.host
	cfg := config.Default()
	cfg.DataDir, cfg.NodeName, cfg.Advertise, cfg.MemoryLimit = b.card.dir, "board", boardAddr, "256MiB"
	cfg.OpenTo = []string{config.OpenToAll}
	n := must(wiring.New(cfg, wiring.Options{
		Version: "story", FS: b.card, Dial: host.Dial, Wall: time.Now, MemTable: b.memTable,
		Gossip: gossip.NewTransport(must(host.Listen(7946))(t), must(host.ListenPackets(7946))(t), host.Dial),
		Listen: func(addr string) (net.Listener, error) {
			_, port, _ := net.SplitHostPort(addr) // the node has checked it
			number, _ := strconv.Atoi(port)
			return host.Listen(number)
		},
	}))(t)
	ctx, cancel := context.WithCancel(context.Background())
	ended := make(chan error, 1)
	go func() { ended <- n.Run(ctx) }()
	b.stop = func() {
		cancel()
		if err := <-ended; err != nil {
			t.Error(err)
		}
		for _, c := range b.conns {
			_ = c.Close()
		}
		b.conns, b.stop = nil, func() {}
	}
	time.Sleep(5 * time.Second) // until it serves
}

func (b *board) restart() {
	b.stop()
	b.host.Kill()
	b.host = b.host.Replace()
	b.start()
}

// connect returns an MQTT client with a clean session, and counts the messages that it receives.
func (b *board) connect(id string) net.Conn {
	c := must(b.net.Host("devices").Dial(context.Background(), boardAddr+":1883"))(b.t)
	b.conns = append(b.conns, c)
	body := appendString([]byte("\x00\x04MQTT\x04\x02\x00\x00"), id)
	must(c.Write(append([]byte{0x10, byte(len(body))}, body...)))(b.t)
	r := bufio.NewReader(c)
	if ack := must(r.Peek(4))(b.t); string(ack) != "\x20\x02\x00\x00" {
		b.t.Fatalf("%s gets the CONNACK %x", id, ack)
	}
	go func() {
		for {
			first, n, err := mqtt.ReadHeader(r, 1<<20)
			if err == nil {
				_, err = io.CopyN(io.Discard, r, int64(n))
			}
			if err != nil {
				return
			}
			if mqtt.Kind(first>>4) == mqtt.PUBLISH && first&1 == 0 { // not a retained one
				b.received.Add(1)
			}
		}
	}()
	return c
}

func (b *board) publish(c net.Conn, topic string, payload []byte, retain bool) {
	p := mqtt.Packet{Kind: mqtt.PUBLISH, Topic: topic, Payload: payload, Retain: retain}
	must(c.Write(p.Append(nil, mqtt.V3)))(b.t)
}

// admin runs requests of an operator.
func (b *board) admin(do func(context.Context, native.Admin) error) {
	b.t.Helper()
	operator := must(native.New(native.Config{Nodes: []string{boardAddr + ":7400"}, Dial: b.net.Host("operator").Dial}))(b.t)
	defer func() { _ = operator.Close() }()
	ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
	defer cancel()
	if err := do(ctx, operator.Admin()); err != nil {
		b.t.Fatal(err)
	}
}

func (b *board) topic(name string) (topic wire.Topic) {
	b.admin(func(ctx context.Context, a native.Admin) (err error) { topic, err = a.Topic(ctx, name); return err })
	return topic
}

func (b *board) alter(topic, key, value string) {
	b.admin(func(ctx context.Context, a native.Admin) error {
		return a.AlterTopic(ctx, wire.AlterTopicRequest{Name: topic, Set: map[string]string{key: value}})
	})
}
