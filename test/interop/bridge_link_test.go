//go:build linux

package interop

import (
	"bufio"
	"bytes"
	"encoding/binary"
	"fmt"
	"io"
	"net"
	"strings"
	"sync"
	"testing"
	"time"

	"edged/transport/mqtt"
)

// A link with a rate limit closes the connection at the first PUBLISH above ratePackets in a rateWindow.
const (
	ratePackets = 15
	rateWindow  = time.Second
)

// faultyLink is a proxy of MQTT between a bridge and its hub.
//
// Goroutines: one accepts, and two serve each connection. They end with the test.
type faultyLink struct {
	addr, hub string

	mu             sync.Mutex
	connections    map[net.Conn]chan struct{} // The key is the bridge's side. The channel is closed at the end.
	down           bool                       // New connections are closed at once.
	oneWay         bool                       // Nothing that the hub sends arrives.
	loseConnack    bool                       // The next connection ends in place of its CONNACK.
	limited        bool                       // The rate limit is in force.
	window         time.Time                  // The current rateWindow began then.
	passed         int                        // So many messages have passed in that window.
	closings       int                        // The rate limit has closed so many connections.
	bytesPerSecond int                        // It is the rate of each direction, or 0.
	trace          []string                   // It has a line for each packet that helps to understand a failure.
}

func newFaultyLink(t *testing.T, hub string) *faultyLink {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	l := &faultyLink{addr: listener.Addr().String(), hub: hub, connections: map[net.Conn]chan struct{}{}}
	t.Cleanup(func() {
		_ = listener.Close()
		l.cut()
		if t.Failed() {
			l.locked(func() { t.Logf("on the link:\n%s", strings.Join(l.trace, "\n")) })
		}
	})
	go func() {
		for {
			near, err := listener.Accept()
			if err != nil {
				return
			}
			go l.serve(near)
		}
	}()
	return l
}

// locked runs a function that reads or changes the fields of the link.
func (l *faultyLink) locked(f func()) {
	l.mu.Lock()
	defer l.mu.Unlock()
	f()
}

func (l *faultyLink) note(line string) {
	l.locked(func() { l.trace = append(l.trace, line) })
}

// cut takes the link down. When cut returns, the hub has dealt with all that has reached it.
func (l *faultyLink) cut() {
	var ends []chan struct{}
	l.locked(func() {
		l.down = true
		for near, ended := range l.connections {
			_ = near.Close()
			ends = append(ends, ended)
		}
	})
	for _, ended := range ends {
		<-ended
	}
}

// mend ends every fault of the link, except that the next CONNACK may be lost.
func (l *faultyLink) mend(loseConnack bool) {
	l.locked(func() {
		l.down = false
		l.oneWay = false
		l.limited = false
		l.loseConnack = loseConnack
	})
}

func (l *faultyLink) serve(near net.Conn) {
	defer func() { _ = near.Close() }()
	ended := make(chan struct{})
	defer close(ended)
	defer l.locked(func() { delete(l.connections, near) })
	var down bool
	l.locked(func() {
		down = l.down
		l.connections[near] = ended
	})
	if down {
		return
	}
	far, err := net.Dial("tcp", l.hub)
	if err != nil {
		return
	}
	defer func() { _ = far.Close() }()
	go func() {
		l.pass(far, near, atHub, l.towardsHub)
		_ = far.(*net.TCPConn).CloseWrite() // The hub answers what it has got, and then closes its side.
	}()
	l.pass(near, far, atSite, l.towardsSite)
	_ = near.Close()
	_, _ = io.Copy(io.Discard, far)
}

// packetFate is what a link does with a packet.
type packetFate string

const (
	packetPasses         packetFate = "passes"
	packetVanishes       packetFate = "vanishes"
	packetEndsConnection packetFate = "ends the connection"
)

func (l *faultyLink) towardsHub(kind mqtt.Kind) packetFate {
	l.mu.Lock()
	defer l.mu.Unlock()
	if !l.limited || kind != mqtt.PUBLISH {
		return packetPasses
	}
	if time.Since(l.window) >= rateWindow {
		l.window = time.Now()
		l.passed = 0
	}
	if l.passed == ratePackets {
		l.closings++
		return packetEndsConnection
	}
	l.passed++
	return packetPasses
}

func (l *faultyLink) towardsSite(kind mqtt.Kind) packetFate {
	l.mu.Lock()
	defer l.mu.Unlock()
	switch {
	case l.loseConnack && kind == mqtt.CONNACK:
		l.loseConnack = false
		return packetEndsConnection
	case l.oneWay:
		return packetVanishes
	}
	return packetPasses
}

// pass copies packets until a connection fails, or until the fate of a packet ends it.
func (l *faultyLink) pass(to io.Writer, from io.Reader, towards bridgeSide, fateOf func(mqtt.Kind) packetFate) {
	const largestPacket = 1 << 20
	r := bufio.NewReader(from)
	var freeAt time.Time
	for {
		first, size, err := mqtt.ReadHeader(r, largestPacket)
		if err != nil {
			return
		}
		body := make([]byte, size)
		if _, err := io.ReadFull(r, body); err != nil {
			return
		}
		kind := mqtt.Kind(first >> 4)
		fate := fateOf(kind)
		l.pace(&freeAt, size)
		isSentinel := bytes.Contains(body, []byte("mark"))
		if kind != mqtt.PUBACK && !isSentinel && !bytes.Contains(body, []byte("/many/")) {
			l.note(fmt.Sprintf("to the %s: %#x %q %s", towards, first, body, fate))
		}
		switch fate {
		case packetEndsConnection:
			return
		case packetPasses:
			header := binary.AppendUvarint([]byte{first}, uint64(size))
			if _, err := to.Write(append(header, body...)); err != nil {
				return
			}
		}
	}
}

// pace waits until one direction of a slow link has carried a packet. freeAt is when it had carried the earlier packets.
func (l *faultyLink) pace(freeAt *time.Time, size int) {
	const burst = 10 * time.Millisecond // A sleep is never exact.
	var rate int
	l.locked(func() { rate = l.bytesPerSecond })
	if rate == 0 {
		return
	}
	if idleSince := time.Now().Add(-burst); freeAt.Before(idleSince) {
		*freeAt = idleSince
	}
	*freeAt = freeAt.Add(time.Duration(size) * time.Second / time.Duration(rate))
	time.Sleep(time.Until(*freeAt))
}
