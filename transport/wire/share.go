package wire

import (
	"bufio"
	"math"
	"sync/atomic"
	"time"

	"edged/internal/fair"
	"edged/login"
	"edged/rights"
	"edged/transport"
)

const (
	// allowance is how many bytes of requests a connection has outside the shared memory: enough to sign in.
	allowance = 2 * requestCost
	// evictTimeout is how long an evicted connection has to send the reason.
	evictTimeout = 100 * time.Millisecond
	// unmetered is how many bytes of a request or an answer do not count for a quota, unless it carries records.
	unmetered = 4 << 10
	// maxHeader bounds the header of a request, in bytes.
	maxHeader = 32
)

// membership is what a connection needs for its share.
type membership struct {
	seatedAs *rights.Who // of the reader, or of the sign-in that it waits for
	saysNode atomic.Bool // conn.node, for other goroutines
	evicted  atomic.Pointer[error]
}

// Standing is for transport.Member. A node without proof does not share with the clients at its address.
func (c *conn) Standing() transport.Standing {
	who := c.who.Load()
	s := transport.Standing{
		Holder: fair.Holder{User: who.Name, Host: who.Host}, Node: who.By == rights.Node,
		Stranger: who.By == rights.Nothing && c.s.cfg.Desk.Policy().Closed(),
	}
	if s.User == "" && (s.Node || c.saysNode.Load()) {
		s.User = nodeClientName
	}
	return s
}

// Pinned is for transport.Member.
func (c *conn) Pinned() int64 {
	if c.writing.Elapsed() > 0 {
		return math.MaxInt64
	}
	return int64(c.fetches.Load()) * requestCost
}

// Evict is for transport.Member. The reader sends the reason.
func (c *conn) Evict(why error) {
	if c.evicted.CompareAndSwap(nil, &why) {
		_ = c.nc.SetReadDeadline(time.Now()) // if it fails, the timer ends the read
		time.AfterFunc(evictTimeout, c.Abort)
	}
}

// seat counts the connection for its user and address, once they are known. Without room it evicts the connection.
func (c *conn) seat() error {
	if why := c.evicted.Load(); why != nil {
		return *why
	}
	who := c.who.Load()
	if c.seatedAs == who || !c.s.cfg.Desk.Policy().Knows(*who) {
		return nil
	}
	c.seatedAs = who
	err := c.s.clients.Seat(c)
	if err != nil {
		c.Evict(err)
	}
	return err
}

// awaitQuota counts a request for the write quota, and waits as long as that demands. The request has no memory yet.
func (c *conn) awaitQuota(r *bufio.Reader, size int32) {
	who := c.who.Load()
	if p := c.s.cfg.Desk.Policy(); p.QuotaFor(who.Name, "") == nil || !p.Knows(*who) {
		return
	}
	start, _ := r.Peek(min(int(size), maxHeader)) // after an error the frame is cut short, and its read fails too
	if head, _, _ := parseRequest(start); head.api != APIProduce {
		size -= unmetered
	}
	if size > 0 {
		c.s.cfg.Desk.Slow(c.ctx, *who, "", rights.Write, int(size))
	}
}

// meterAnswer counts a large answer without records for the read quota. The next fetch waits for it.
func (c *conn) meterAnswer(a answer, size int64) {
	if _, fetched := a.body.(*FetchResponse); !fetched && size > unmetered {
		c.s.cfg.Desk.Throttle(*c.who.Load(), "", rights.Read, int(size-unmetered))
	}
}

// fetchWithinQuota fetches, and waits as long as the read quota demands. It holds no batches while it waits: it calls
// drop, and reads them again afterwards.
func (c *conn) fetchWithinQuota(may right[FetchRequest], req FetchRequest, drop func()) FetchResponse {
	resp := c.read(may, req)
	size := len(resp.Batches)
	pause := c.s.cfg.Desk.Throttle(*c.who.Load(), "", rights.Read, size)
	if pause <= 0 {
		return resp
	}
	drop()
	resp.Batches = nil
	if login.Wait(c.ctx, pause); size == 0 {
		return resp
	}
	req.MinBytes, req.MaxBytes = 0, int32(size)
	return c.read(may, req)
}
