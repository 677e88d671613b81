//go:build linux && (amd64 || arm64)

package interop

import (
	"bufio"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/eclipse/paho.mqtt.golang/packets"
)

// errTurnedAway is a CONNACK that refuses a device. Some clients never try again after it.
var errTurnedAway = errors.New("the broker refuses the device")

// signIn connects a device with a clean session. Each device has an address of its own, as on a real network.
func (b piBroker) signIn(ctx context.Context, number int, user string) (net.Conn, error) {
	from := &net.TCPAddr{IP: net.IPv4(127, 251, byte(number/250), byte(1+number%250))}
	socket, err := (&net.Dialer{LocalAddr: from}).DialContext(ctx, "tcp", b.addr)
	if err != nil {
		return nil, err
	}
	keep := context.AfterFunc(ctx, func() { _ = socket.Close() }) // The device gives up.
	conn := socket
	connect := &packets.ConnectPacket{
		FixedHeader:  packets.FixedHeader{MessageType: packets.Connect},
		ProtocolName: "MQTT", ProtocolVersion: 4, CleanSession: true, ClientIdentifier: deviceName(number),
	}
	if b.tls != nil {
		conn = tls.Client(socket, b.tls)
		connect.UsernameFlag, connect.Username = true, user
		connect.PasswordFlag, connect.Password = true, []byte(devicePassword)
	}
	err = exchange(conn, connect)
	if !keep() {
		return nil, ctx.Err()
	}
	if err != nil {
		return nil, errors.Join(err, socket.Close())
	}
	return conn, nil
}

// exchange sends a packet, and reads the answer.
func exchange(conn net.Conn, request packets.ControlPacket) error {
	err := request.Write(conn)
	if err != nil {
		return err
	}
	answer, err := packets.ReadPacket(conn)
	connack, isConnack := answer.(*packets.ConnackPacket)
	switch {
	case !isConnack || connack.ReturnCode == packets.Accepted:
		return err
	case connack.ReturnCode == packets.ErrRefusedServerUnavailable:
		return errors.New("the broker is unavailable")
	}
	return fmt.Errorf("%w with code %d", errTurnedAway, connack.ReturnCode)
}

// storm is how devices come all at once.
type storm struct {
	first, count int
	// A device gives up after the timeout, and tries again after about the pause. Its first try comes within the spread.
	timeout, pause, spread time.Duration
	// sharedUser, if set, is the user of all devices.
	sharedUser string
}

// calmly lets devices come that never give up.
func calmly(first, count int) storm {
	return storm{first: first, count: count, timeout: piTimeout, pause: time.Second, spread: time.Second}
}

// admit returns when all devices of a storm are connected. The caller hangs up.
func (b piBroker) admit(t *testing.T, s storm) []net.Conn {
	t.Helper()
	ctx, fail := context.WithCancelCause(t.Context())
	defer fail(nil)
	overdue := time.AfterFunc(piTimeout, func() { fail(fmt.Errorf("some are still out after %v", piTimeout)) })
	defer overdue.Stop()
	conns := make([]net.Conn, s.count)
	var devices sync.WaitGroup
	for i := range conns {
		devices.Go(func() {
			var err error
			conns[i], err = b.persist(ctx, s, s.first+i)
			if err != nil {
				fail(err)
			}
		})
	}
	devices.Wait()
	if ctx.Err() != nil {
		disconnectAll(conns)
		t.Fatalf("%d devices at %s: %v", s.count, b.name, context.Cause(ctx))
	}
	return conns
}

// persist tries until a device is connected or turned away.
func (b piBroker) persist(ctx context.Context, s storm, number int) (net.Conn, error) {
	user := s.sharedUser
	if user == "" {
		user = deviceName(number)
	}
	for pause := rand.N(s.spread + 1); ; pause = s.pause*9/10 + rand.N(s.pause/5) {
		select {
		case <-time.After(pause):
		case <-ctx.Done():
			return nil, ctx.Err()
		}
		attempt, giveUp := context.WithTimeout(ctx, s.timeout)
		conn, err := b.signIn(attempt, number, user)
		giveUp()
		if err == nil || errors.Is(err, errTurnedAway) {
			return conn, err
		}
	}
}

func disconnectAll(conns []net.Conn) {
	for _, conn := range conns {
		if conn != nil {
			_ = conn.Close() // The broker may have closed first.
		}
	}
}

// crowd is connected devices that publish in turn, and subscribers that take all their messages.
// A goroutine reads each connection until close.
type crowd struct {
	t                    *testing.T
	broker               string
	devices, subscribers []net.Conn
	qos                  byte
	sent                 int
	// owed counts the acknowledgements and deliveries that have not yet come.
	owed    atomic.Int64
	readers sync.WaitGroup
}

func (b piBroker) newCrowd(t *testing.T, devices, subscribers int, qos byte) *crowd {
	conns := b.admit(t, calmly(0, devices+subscribers))
	f := &crowd{t: t, broker: b.name, devices: conns[:devices], subscribers: conns[devices:], qos: qos}
	for _, conn := range f.subscribers {
		err := exchange(conn, &packets.SubscribePacket{
			FixedHeader: packets.FixedHeader{MessageType: packets.Subscribe, Qos: 1},
			MessageID:   1, Topics: []string{"site/#"}, Qoss: []byte{qos},
		})
		if err != nil {
			t.Fatal(err)
		}
	}
	for _, conn := range conns {
		f.readers.Go(func() { f.read(conn) })
	}
	return f
}

func (f *crowd) close() {
	disconnectAll(f.devices)
	disconnectAll(f.subscribers)
	f.readers.Wait()
}

// read ends with its connection. If that is too early, settle reports what is still owed.
func (f *crowd) read(conn net.Conn) {
	in := bufio.NewReaderSize(conn, 512)
	for {
		p, err := packets.ReadPacket(in)
		if err != nil {
			return
		}
		delivery, isDelivery := p.(*packets.PublishPacket)
		if isDelivery && delivery.Qos > 0 {
			ack := packets.PubackPacket{FixedHeader: packets.FixedHeader{MessageType: packets.Puback}}
			ack.MessageID = delivery.MessageID
			_ = ack.Write(conn) // The next read fails too.
		}
		f.owed.Add(-1)
	}
}

// reading returns 100 bytes of JSON, as a sensor sends them.
func (f *crowd) reading() []byte {
	const form = `{"battery":97,"humidity":%.2f,"linkquality":%d,"temperature":%.2f,"voltage":2995,"seq":%10d}`
	return fmt.Appendf(nil, form, 30+30*rand.Float64(), 100+rand.IntN(100), 18+6*rand.Float64(), f.sent)
}

// publish lets the next device send a message, and does not wait for an answer.
func (f *crowd) publish(payload []byte) {
	const packetIDs = 65535
	number, round := f.sent%len(f.devices), f.sent/len(f.devices)
	message := packets.PublishPacket{
		FixedHeader: packets.FixedHeader{MessageType: packets.Publish, Qos: f.qos},
		TopicName:   "site/" + deviceName(number), MessageID: uint16(1 + round%packetIDs), Payload: payload,
	}
	f.sent++
	f.owed.Add(int64(len(f.subscribers) + int(f.qos)))
	err := message.Write(f.devices[number])
	if err != nil {
		f.t.Fatal(err)
	}
}

// awaitOwed waits until no more than so many answers are owed.
func (f *crowd) awaitOwed(most int64) {
	deadline := time.Now().Add(piTimeout)
	for f.owed.Load() > most {
		if time.Now().After(deadline) {
			f.t.Fatalf("%d acknowledgements and deliveries have not come from %s", f.owed.Load(), f.broker)
		}
		<-time.After(time.Millisecond)
	}
}

// sendReadings publishes while more says so, waits for all answers, and returns the number of messages.
func (f *crowd) sendReadings(more func(sent int) bool) (sent int) {
	for ; more(sent); sent++ {
		f.publish(f.reading())
	}
	f.awaitOwed(0)
	return sent
}

// introduce lets each device send its first message, which costs more than a later message.
func (f *crowd) introduce() { f.sendReadings(func(sent int) bool { return sent < len(f.devices) }) }
