package transport

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"time"
)

// When hundreds of devices connect at once, a small board needs a minute for their TLS handshakes. If all handshakes
// shared the CPU, none would finish before its device gives up. So the handshakes of a Server take turns for the first
// answer, which has the costly signature. That paces the rest of each handshake too.
//
// Invariants:
//
//   - A connection holds no turn while it reads or writes, so a slow or silent client delays nobody.
//   - The server computes no answer for a client that has left. After the answer a client may send data and leave, so
//     the rest of the handshake always runs.

// ErrGaveUp is the error of a TLS handshake whose client has left, because the server has not answered in time.
var ErrGaveUp = errors.New("the client gave up while it waited for the node's answer to its TLS handshake")

// longWait is the wait for a turn from which that wait explains why a client leaves.
const longWait = time.Second

// A TLS record begins with its type, its version, and the length of the rest (RFC 8446, section 5.1).
const (
	tlsHandshakeRecord = 22
	tlsMajorVersion    = 3
	tlsLengthAt        = 3
	tlsHeaderBytes     = 5
)

// greeting is a TLS handshake up to the server's first answer. It belongs to the goroutine of the handshake.
type greeting struct {
	ctx     context.Context
	turns   chan struct{} // It has a token for each handshake that computes.
	hasTurn bool
	// missing is how many bytes of the client's first record are unread. A client waits for a turn only once, however
	// many reads its record takes.
	missing int
}

// beginGreeting makes the connection wait for a turn, if its client has begun a TLS handshake.
func (c *Conn) beginGreeting(ctx context.Context, turns chan struct{}, timeout time.Duration) {
	if c.first[0] != tlsHandshakeRecord || c.first[1] != tlsMajorVersion {
		return
	}
	c.greeting = &greeting{ctx: ctx, turns: turns}
	if header := Peek(c, tlsHeaderBytes, timeout); len(header) == tlsHeaderBytes {
		c.greeting.missing = int(binary.BigEndian.Uint16(header[tlsLengthAt:]))
	}
}

// readHandshake is Read for Secure. When the client's first record is whole, the read returns only in a turn.
func (c *Conn) readHandshake(b []byte) (int, error) {
	if c.left == 0 {
		return 0, errHandshake
	}
	c.endTurn()
	n, err := c.Conn.Read(b[:min(len(b), c.left)])
	c.left -= n
	switch {
	case err != nil && c.hasWaitedLong:
		return n, fmt.Errorf("%w: %w", ErrGaveUp, err)
	case err != nil, c.greeting == nil:
		return n, err
	}
	c.greeting.missing -= n
	if c.greeting.missing > 0 {
		return n, nil
	}
	if err := c.awaitTurn(); err != nil {
		return 0, err
	}
	return n, nil
}

// awaitTurn returns nil once the connection has a turn, and its client is still there.
func (c *Conn) awaitTurn() error {
	g := c.greeting
	began := time.Now()
	select {
	case g.turns <- struct{}{}:
		g.hasTurn = true
	case <-g.ctx.Done():
		return g.ctx.Err()
	}
	c.hasWaitedLong = time.Since(began) >= longWait
	hasLeft, err := isClosedByPeer(Unwrap(c))
	if hasLeft {
		err = ErrGaveUp
	}
	if err != nil {
		c.endTurn()
	}
	return err
}

// endTurn lets the next handshake compute, if the connection has a turn.
func (c *Conn) endTurn() {
	if g := c.greeting; g != nil && g.hasTurn {
		g.hasTurn = false
		<-g.turns
	}
}

// endGreeting changes nothing in a connection without a greeting, so several goroutines may write after the handshake.
func (c *Conn) endGreeting() {
	if c.greeting != nil {
		c.endTurn()
		c.greeting = nil
	}
}
