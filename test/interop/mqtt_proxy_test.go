//go:build linux

package interop

import (
	"bufio"
	"encoding/binary"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"sync"
	"testing"
	"time"
)

// The types of MQTT packets.
const (
	typeConnect = 1 + iota
	typeConnack
	typePublish
	typePuback
	typePubrec
	typePubrel
	typePubcomp
	typeSubscribe
	typeSuback
	typeDisconnect = 14
)

var packetNames = [16]string{"0", "CONNECT", "CONNACK", "PUBLISH", "PUBACK", "PUBREC", "PUBREL", "PUBCOMP",
	"SUBSCRIBE", "SUBACK", "UNSUBSCRIBE", "UNSUBACK", "PINGREQ", "PINGRESP", "DISCONNECT", "AUTH"}

// wirePacket is an MQTT packet as the proxy sees it. The decoder shares no code with edged, which it checks.
type wirePacket struct {
	raw            []byte
	kind, qos      byte
	code           byte // the reason code
	id             uint16
	retain         bool
	sessionPresent bool
	topic, payload string
}

func readWirePacket(r *bufio.Reader, v5 bool) (wirePacket, error) {
	first, err := r.ReadByte()
	if err != nil {
		return wirePacket{}, err
	}
	length, err := binary.ReadUvarint(r)
	if err != nil {
		return wirePacket{}, err
	}
	body := make([]byte, length)
	if _, err := io.ReadFull(r, body); err != nil {
		return wirePacket{}, err
	}
	p := wirePacket{raw: append(binary.AppendUvarint([]byte{first}, length), body...), kind: first >> 4}
	switch p.kind {
	case typeConnack:
		p.sessionPresent, p.code = body[0]&1 == 1, body[1]
	case typePublish:
		p.qos, p.retain = first>>1&3, first&1 == 1
		end := 2 + int(binary.BigEndian.Uint16(body))
		p.topic, body = string(body[2:end]), body[end:]
		if p.qos > 0 {
			p.id, body = binary.BigEndian.Uint16(body), body[2:]
		}
		if v5 {
			properties, n := binary.Uvarint(body)
			body = body[n+int(properties):]
		}
		p.payload = string(body)
	case typePuback, typePubrec, typePubrel, typePubcomp:
		if p.id = binary.BigEndian.Uint16(body); len(body) > 2 {
			p.code = body[2]
		}
	case typeDisconnect:
		if len(body) > 0 {
			p.code = body[0]
		}
	}
	return p, nil
}

func (p wirePacket) String() string {
	switch p.kind {
	case typePublish:
		return fmt.Sprintf("PUBLISH id=%d qos=%d dup=%d retain=%t %s %s.", p.id, p.qos, p.raw[0]>>3&1, p.retain, p.topic, p.payload)
	case typeConnack:
		return fmt.Sprintf("CONNACK code=%#x present=%t", p.code, p.sessionPresent)
	}
	return fmt.Sprintf("%s id=%d code=%#x", packetNames[p.kind], p.id, p.code)
}

// dropKind is how a link drops.
type dropKind int

const (
	dropReset     dropKind = iota // both sides get RST
	dropClose                     // both sides get FIN
	dropHalfOpen                  // the client gets RST, the node nothing
	dropBlackHole                 // neither side gets anything
	dropKinds
)

func (k dropKind) String() string { return [...]string{"reset", "close", "half-open", "black hole"}[k] }

// drop ends a connection after some more bytes in one direction.
type drop struct {
	kind   dropKind
	toNode bool
	after  int
}

func randomDrop(maxBytes int) *drop {
	return &drop{kind: rand.N(dropKinds), toNode: rand.IntN(2) == 0, after: rand.IntN(maxBytes)}
}

// flakyLink is the proxy of one client. It passes each connection to a random node and drops it on demand.
// One goroutine accepts, and two for each connection copy. The end of the test ends them.
type flakyLink struct {
	ln    net.Listener
	nodes []string
	v5    bool
	// hideDisconnects closes the connection in place of a node's DISCONNECT, which a takeover still sends. Mosquitto's
	// tools exit on that packet, and their half of the session is in memory.
	hideDisconnects bool
	running         sync.WaitGroup

	mu      sync.Mutex
	ledger  *ledger
	trace   *bufio.Writer // a line for each packet; Flush returns the error of any write
	current *proxied
	open    map[*proxied]bool // the connections whose node side is open
	pending *drop
	down    bool // it refuses connections
	serial  int
	drops   [dropKinds]int
}

// proxied is one connection of a client.
type proxied struct {
	client, node *net.TCPConn
	serial       int
	greeted      bool      // the node has its whole CONNECT
	accepted     time.Time // when CONNACK passed; zero before
	dropped      bool
	wire         *wireState
}

func (l *flakyLink) start(t *testing.T) {
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	l.ln, l.open = ln, map[*proxied]bool{}
	l.running.Go(func() {
		for {
			client, err := ln.Accept()
			if err != nil {
				return
			}
			l.connect(client.(*net.TCPConn))
		}
	})
	t.Cleanup(func() {
		_ = ln.Close() // only ends Accept
		l.mu.Lock()
		l.down = true
		for c := range l.open {
			hangUp(c.node, c.client)
		}
		l.mu.Unlock()
		l.running.Wait()
		if err := l.trace.Flush(); err != nil {
			t.Error(err)
		}
	})
}

func hangUp(conns ...*net.TCPConn) {
	for _, c := range conns {
		_ = c.Close() // it may be closed already
	}
}

func sendReset(conns ...*net.TCPConn) {
	for _, c := range conns {
		_ = c.SetLinger(0) // it may be closed already
	}
	hangUp(conns...)
}

func (l *flakyLink) log(c *proxied, format string, a ...any) {
	_, _ = fmt.Fprintf(l.trace, "%s #%d %s\n", time.Now().UTC().Format("15:04:05.000"), c.serial, fmt.Sprintf(format, a...))
}

func (l *flakyLink) connect(client *net.TCPConn) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.down {
		hangUp(client)
		return
	}
	if l.current != nil {
		l.sever(l.current, dropClose)
	}
	i := rand.IntN(len(l.nodes))
	node, err := net.DialTimeout("tcp", l.nodes[i], time.Second)
	if err != nil { // it is the one that was killed
		hangUp(client)
		return
	}
	l.serial++
	c := &proxied{client: client, node: node.(*net.TCPConn), serial: l.serial, wire: newWireState()}
	l.current, l.open[c] = c, true
	l.log(c, "connects to n%d", i+1)
	l.running.Go(func() { l.copy(c, c.client, c.node) })
	l.running.Go(func() { l.copy(c, c.node, c.client) })
}

// copy passes packets on until their source closes. After a drop it discards them.
func (l *flakyLink) copy(c *proxied, from, to *net.TCPConn) {
	toNode := to == c.node
	for r := bufio.NewReader(from); ; {
		p, err := readWirePacket(r, l.v5)
		if err != nil {
			break
		}
		l.pass(c, p, to, toNode)
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.log(c, "the side of the %s ends", map[bool]string{true: "client", false: "node"}[toNode])
	l.sever(c, dropClose)
	hangUp(from)
	if !toNode {
		delete(l.open, c)
	}
}

func (l *flakyLink) pass(c *proxied, p wirePacket, to *net.TCPConn, toNode bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if !toNode {
		l.ledger.nodeSent(c.wire, p)
	}
	nodeDisconnects := !toNode && p.kind == typeDisconnect
	switch d := l.pending; {
	case c.dropped:
	case nodeDisconnects && l.hideDisconnects:
		l.sever(c, dropClose)
	case d == nil || d.toNode != toNode:
	case d.after >= len(p.raw):
		d.after -= len(p.raw)
	default:
		_, _ = to.Write(p.raw[:d.after]) // the connection ends in any case
		l.drops[d.kind]++
		l.sever(c, d.kind)
		if l.pending = nil; rand.IntN(3) == 0 { // the next handshake fails too
			l.pending = randomDrop(150)
		}
	}
	arrow := map[bool]string{true: "client>", false: "node>"}[toNode]
	if c.dropped {
		l.log(c, "%s (lost) %v", arrow, p)
		return
	}
	l.log(c, "%s %v", arrow, p)
	if toNode {
		c.greeted = true
		l.ledger.nodeGot(c.wire, p)
	} else {
		l.ledger.clientGot(p)
	}
	if p.kind == typeConnack && p.code == 0 {
		c.accepted = time.Now()
	}
	// The deadline keeps a peer that does not read from blocking the lock.
	if to.SetWriteDeadline(time.Now().Add(time.Second)) != nil {
		l.sever(c, dropClose)
	} else if _, err := to.Write(p.raw); err != nil {
		l.sever(c, dropClose)
	}
}

// sever drops a connection, once. The caller holds mu.
func (l *flakyLink) sever(c *proxied, kind dropKind) {
	if c.dropped {
		return
	}
	c.dropped = true
	l.log(c, "drops: %v", kind)
	switch kind {
	case dropReset:
		sendReset(c.client, c.node)
	case dropClose:
		hangUp(c.client, c.node)
	case dropHalfOpen:
		sendReset(c.client)
	}
}

// schedule sets the next drop. nil cancels it.
func (l *flakyLink) schedule(d *drop) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.pending = d
}

// setDown drops the connection and refuses new ones, or takes them again.
func (l *flakyLink) setDown(down bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.down = down; down {
		l.sever(l.current, rand.N(dropKinds))
	} else {
		hangUp(l.current.client) // a client in a black hole need not wait for its keep-alive
	}
}

// connectedFor returns the number and the age of the client's accepted connection, or zeros.
func (l *flakyLink) connectedFor() (serial int, age time.Duration) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if c := l.current; c != nil && !c.dropped && !c.accepted.IsZero() {
		return c.serial, time.Since(c.accepted)
	}
	return 0, 0
}

// halfOpen reports whether a node still holds a dropped connection, whose will may yet come.
func (l *flakyLink) halfOpen() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	for c := range l.open {
		if c.dropped && c.greeted {
			return true
		}
	}
	return false
}
