package peer

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"edged/transport"
)

const (
	writeChunk = 128 << 10 // bytes given to the kernel under one write deadline
	flushBytes = 1 << 20   // bytes taken from a queue for one flush, or one frame
	readBuffer = 4 << 10   // per connection; longer payloads are read past it
)

// conn is one connection with frames on it. Its reader and its writer are one goroutine each;
// during the handshake both are the same one.
type conn struct {
	t       *Transport
	nc      net.Conn
	in      timeoutReader
	r       *bufio.Reader
	remote  Identity    // set by the handshake
	witness func() bool // likewise; nil without Config.Screen

	once  sync.Once
	ended chan struct{} // closed by close
	why   error         // the argument of close; read it after ended

	closedBlocked atomic.Bool // close sets it, because a closed socket no longer tells its retransmissions
}

// open takes nc over. It fails when the transport is closing, and closes nc then.
func (t *Transport) open(nc net.Conn) (*conn, error) {
	c := &conn{t: t, nc: nc, in: timeoutReader{nc: nc}, ended: make(chan struct{})}
	c.r = bufio.NewReaderSize(&c.in, readBuffer)
	t.mu.Lock()
	closing := t.mu.closing
	if !closing {
		t.mu.conns[c] = struct{}{}
	}
	t.mu.Unlock()
	if closing {
		_ = nc.Close()
		return nil, errClosing
	}
	tune(nc)
	return c, nil
}

// close ends the connection, if there is one; the first reason stays. It does not wait for
// reader and writer. Not to be called under Transport.mu.
func (c *conn) close(why error) {
	if c == nil {
		return
	}
	c.once.Do(func() {
		c.why = why
		c.closedBlocked.Store(c.isBlocked())
		close(c.ended)
		_ = c.nc.Close()
		c.t.mu.Lock()
		delete(c.t.mu.conns, c)
		c.t.mu.Unlock()
	})
}

// timeoutReader sets a deadline for each read. So a large frame on a slow link does not time out while it makes
// progress.
type timeoutReader struct {
	nc      net.Conn
	timeout time.Duration // 0: wait for ever
	armed   bool          // a deadline is set
}

func (p *timeoutReader) Read(b []byte) (int, error) {
	if p.timeout > 0 || p.armed {
		var deadline time.Time
		if p.timeout > 0 {
			deadline = time.Now().Add(p.timeout)
		}
		p.armed = p.timeout > 0
		if err := p.nc.SetReadDeadline(deadline); err != nil {
			return 0, err
		}
	}
	return p.nc.Read(b)
}

// next reads one frame of at most limit bytes. The payload is the caller's. The frame must
// begin within twice idle (0: may take for ever); when the first half has passed with nothing,
// quiet is called. From then on each read must bring something within Limits.Silence.
func (c *conn) next(limit int, idle time.Duration, quiet func()) (byte, []byte, error) {
	head, err := c.await(idle, quiet)
	if err != nil {
		return 0, nil, err
	}
	h, err := parseHeader(head, limit)
	if err != nil {
		return 0, nil, err
	}
	_, _ = c.r.Discard(headerSize)
	if h.length == 0 {
		return h.typ, nil, h.check(nil)
	}
	c.in.timeout = c.t.limits.Silence
	payload := make([]byte, h.length)
	if _, err := io.ReadFull(c.r, payload); err != nil {
		return 0, nil, fmt.Errorf("in the middle of a frame: %w", err)
	}
	return h.typ, payload, h.check(payload)
}

func (c *conn) await(idle time.Duration, quiet func()) ([]byte, error) {
	c.in.timeout = idle
	for warned := false; ; warned = true {
		before := c.r.Buffered()
		head, err := c.r.Peek(headerSize)
		var ne net.Error
		switch {
		case err == nil:
			return head, nil
		case !errors.As(err, &ne) || !ne.Timeout():
			return nil, err
		case warned && c.r.Buffered() == before:
			return nil, fmt.Errorf("nothing heard for %v: %w", 2*idle, err)
		case quiet != nil:
			quiet()
		}
	}
}

// write sends frames now: one write to the kernel where it fits, otherwise one for each chunk,
// each with its own deadline, so that a large flush on a slow link is not taken for a dead one.
func (c *conn) write(frames ...frame) error {
	heads := make([]byte, 0, headerSize*len(frames))
	var bufs net.Buffers
	for _, f := range frames {
		from := len(heads)
		heads = f.appendHeader(heads)
		bufs = append(bufs, heads[from:])
		bufs = append(bufs, f.body...)
	}
	for len(bufs) > 0 {
		var chunk net.Buffers
		for room := writeChunk; room > 0 && len(bufs) > 0; {
			n := min(room, len(bufs[0]))
			if n > 0 { // an empty write could fail: the peer may have answered and closed already
				chunk = append(chunk, bufs[0][:n])
			}
			room -= n
			if bufs[0] = bufs[0][n:]; len(bufs[0]) == 0 {
				bufs = bufs[1:]
			}
		}
		if err := c.nc.SetWriteDeadline(time.Now().Add(c.t.limits.Write)); err != nil {
			return err
		}
		if _, err := transport.Gather(c.nc, &chunk); err != nil {
			return err
		}
	}
	return nil
}

// drain writes what is queued until the connection ends, and ends it on an error.
func (c *conn) drain(q *queue) {
	for {
		frames := q.take(flushBytes)
		if len(frames) == 0 {
			select {
			case <-q.ready:
				continue
			case <-c.ended:
				return
			}
		}
		err := c.write(frames...)
		q.done(frames)
		if err != nil {
			c.close(fmt.Errorf("write: %w", err))
			return
		}
	}
}
