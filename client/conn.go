package client

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"edged/transport/wire"
)

// Bounds of a connection.
const (
	// writeChunk is what has to leave within the silence limit, in bytes.
	writeChunk = 32 << 10
	// readBuffer is how much one read takes at most, in bytes, while frames are small.
	readBuffer = 32 << 10
)

// ConnError means that a connection could not be made or was lost. Whether the node did
// what it was asked for is not known then.
type ConnError struct {
	Addr string
	Err  error
}

// Error leaves out what package net says of the address a second time.
func (e *ConnError) Error() string {
	cause := e.Err
	var op *net.OpError
	if errors.As(cause, &op) {
		cause = op.Err
	}
	var call *os.SyscallError
	if errors.As(cause, &call) {
		cause = call.Err
	}
	return fmt.Sprintf("connection to %s: %v%s", e.Addr, cause, portHint(e.Addr, e.Err))
}

// Unwrap gives the cause.
func (e *ConnError) Unwrap() error { return e.Err }

// ErrNotNative means that the server at an address speaks another protocol.
var ErrNotNative = errors.New("what answers there does not speak edged's native protocol")

// ErrEncrypted means that the node requires TLS and the client does not use it.
var ErrEncrypted = errors.New("the node takes encrypted connections only")

// ErrCertificate means that the client or the node refused the other's certificate.
var ErrCertificate = errors.New("the certificate is not taken")

// wrongAddress reports whether an error shows that a retry at this address is useless.
func wrongAddress(err error) bool {
	var lookup *net.DNSError
	return errors.Is(err, ErrNotNative) || errors.Is(err, ErrEncrypted) || errors.Is(err, ErrCertificate) ||
		errors.As(err, &lookup) && lookup.IsNotFound && !lookup.IsTemporary
}

var errSilent = errors.New("the node does not answer")

// reply takes the answer of a request, or the error with which its connection ended. It
// is called once and must not block.
type reply func(*wire.Response, error)

// pendingRequest is a request that has no answer yet.
type pendingRequest struct {
	done     reply
	throttle *throttle // gets the quota notices about the request; may be nil
}

// conn is a connection to a node on which any number of requests are under way.
//
// Goroutines: a reader, which calls the replies, and a writer. If requests are pending and no byte moves for half the
// silence limit, the connection sends a ping. After the whole limit it fails. So a node that is stopped or cut off is
// noticed within about a second, but one with a slow disk is waited for.
type conn struct {
	peer         *peer
	nc           net.Conn
	info         wire.HelloInfo
	isRelayed    bool // Another node stands between; see relay.go.
	opened       time.Time
	lastActivity atomic.Int64 // when bytes last moved, in ns since born
	wake         chan struct{}
	done         chan struct{}
	running      sync.WaitGroup

	mu struct {
		sync.Mutex
		err     error // set once, by fail
		last    uint32
		pending map[uint32]pendingRequest
		queue   []outgoing
		watch   *time.Timer // runs check; nil while nothing is pending
		due     time.Time   // due is when watch should fire.
		pinged  bool
	}
}

// outgoing is a frame to be written. Sending a ping does not show that the node is alive.
type outgoing struct {
	frame wire.Frame
	ping  bool
}

// slowLookup is the extra time of a dial whose name did not resolve within the silence limit. A name in .local can take
// 5 s on macOS and Windows, and so can any name when the first DNS server is down.
const slowLookup = 6 * time.Second

// openConn dials and says hello, within the peer's silence limit. If via is not the peer's address, the node there relays
// the connection.
func openConn(ctx context.Context, p *peer, via string) (*conn, error) {
	cfg := &p.c.cfg
	whole := ctx
	ctx, cancel := context.WithTimeout(ctx, p.silenceLimit()+p.lookupTime)
	defer cancel()
	nc, err := cfg.Dial(ctx, via)
	if lookup := (*net.DNSError)(nil); errors.As(err, &lookup) && lookup.IsTimeout {
		p.lookupTime = slowLookup
	}
	if err != nil {
		return nil, dialError{&ConnError{p.addr, err}}
	}
	cn := &conn{peer: p, nc: nc, opened: time.Now(), wake: make(chan struct{}, 1), done: make(chan struct{})}
	cn.mu.pending = map[uint32]pendingRequest{}
	r := bufio.NewReaderSize(activityReader{cn}, readBuffer)
	err = cn.hello(ctx, r, cfg.Name)
	if err == nil {
		err = p.c.checkCluster(cn.info.ClusterID)
	}
	if err == nil {
		err = cn.signIn(whole, r, cfg)
	}
	if err == nil && via != p.addr {
		err = cn.relay(whole, r)
	}
	if err != nil {
		_ = nc.Close() // the hello's error is the one that tells something
		return nil, &ConnError{p.addr, err}
	}
	cn.running.Go(func() { cn.readLoop(r) })
	cn.running.Go(cn.writeLoop)
	return cn, nil
}

func (cn *conn) hello(ctx context.Context, r *bufio.Reader, name string) error {
	stop := context.AfterFunc(ctx, func() { _ = cn.nc.SetDeadline(time.Unix(1, 0)) })
	defer stop()
	noticeInterval := min(cn.peer.c.cfg.Silence, DefaultSilence) / noticesPerSilence
	req := &wire.HelloRequest{Client: name, NoticeMs: int32(max(noticeInterval.Milliseconds(), 1))}
	err := cn.exchange(ctx, r, wire.APIHello, req, &cn.info)
	if err == nil && (cn.info.MaxFrame <= 0 || cn.info.MaxFrame > wire.MaxFrameLimit) {
		err = fmt.Errorf("the node claims frames of %d bytes, the most is %d", cn.info.MaxFrame, wire.MaxFrameLimit)
	}
	return err
}

// exchange makes one request during the handshake, before the reader and the writer run.
func (cn *conn) exchange(ctx context.Context, r *bufio.Reader, api wire.API, req, into wire.Message) error {
	cn.mu.last++
	f, err := wire.EncodeRequest(api, cn.mu.last, req)
	if err != nil {
		return err
	}
	if _, err := f.Pieces.WriteTo(cn.nc); err != nil {
		return helloError(ctx, err)
	}
	frame, err := wire.ReadFrame(r, wire.DefaultMaxFrame)
	var size *wire.FrameSizeError
	if errors.As(err, &size) {
		return ErrNotNative
	}
	if err != nil {
		return helloError(ctx, err)
	}
	resp, err := wire.ParseResponse(frame)
	if err == nil {
		err = resp.Err
	}
	if err == nil && resp.Correlation != cn.mu.last {
		err = fmt.Errorf("%s was answered as request %d", api, resp.Correlation)
	}
	if err == nil {
		err = resp.Decode(into)
	}
	return err
}

func helloError(ctx context.Context, err error) error {
	if ctx.Err() != nil {
		return errSilent
	}
	return err
}

// send queues a request. If it returns an error the reply is not called.
func (cn *conn) send(api wire.API, body wire.Message, t *throttle, done reply) (id uint32, err error) {
	if err := cn.checkNamed(); err != nil {
		return 0, err
	}
	cn.mu.Lock()
	defer cn.mu.Unlock()
	return cn.sendLocked(api, body, pendingRequest{done, t})
}

func (cn *conn) sendLocked(api wire.API, body wire.Message, request pendingRequest) (uint32, error) {
	if cn.mu.err != nil {
		return 0, cn.mu.err
	}
	cn.mu.last++
	if cn.mu.last == 0 { // 0 is reserved for notices, and for errors of the whole connection
		cn.mu.last++
	}
	id := cn.mu.last
	f, err := wire.EncodeRequest(api, id, body)
	if err != nil {
		return 0, err
	}
	if len(cn.mu.pending) == 0 {
		cn.progress()
	}
	cn.mu.pending[id] = request
	cn.mu.queue = append(cn.mu.queue, outgoing{f, api == wire.APIHello})
	if cn.mu.watch == nil {
		wait := cn.peer.silenceLimit() / 2
		cn.mu.due = time.Now().Add(wait)
		cn.mu.watch = time.AfterFunc(wait, cn.checkAlive)
	}
	select {
	case cn.wake <- struct{}{}:
	default:
	}
	return id, nil
}

// call sends a request and waits for its answer. Errors of the node come as they are,
// those of the connection as *ConnError, ctx's as ctx.Err.
func (cn *conn) call(ctx context.Context, api wire.API, req, resp wire.Message) error {
	type result struct {
		resp *wire.Response
		err  error
	}
	got := make(chan result, 1)
	id, err := cn.send(api, req, throttleOf(ctx), func(r *wire.Response, err error) { got <- result{r, err} })
	if err != nil {
		return err
	}
	select {
	case r := <-got:
		if r.err != nil {
			return r.err
		}
		if err := r.resp.Decode(resp); err != nil {
			return &ConnError{cn.peer.addr, err}
		}
		return r.resp.Err
	case <-ctx.Done():
		cn.forget(id)
		return ctx.Err()
	}
}

// forget drops a request whose caller has stopped waiting.
func (cn *conn) forget(id uint32) {
	cn.mu.Lock()
	delete(cn.mu.pending, id)
	cn.mu.Unlock()
}

// fail ends the connection; every request under way gets err.
func (cn *conn) fail(err error) {
	cn.mu.Lock()
	if cn.mu.err != nil {
		cn.mu.Unlock()
		return
	}
	cn.mu.err = err
	pending := cn.mu.pending
	cn.mu.pending, cn.mu.queue = nil, nil
	if cn.mu.watch != nil {
		cn.mu.watch.Stop()
	}
	cn.mu.Unlock()
	_ = cn.nc.Close() // nothing that it could report is still wanted
	close(cn.done)
	cn.peer.lost(cn)
	for _, request := range pending {
		request.done(nil, err)
	}
}

func (cn *conn) ended() bool {
	select {
	case <-cn.done:
		return true
	default:
		return false
	}
}

func (cn *conn) readLoop(r *bufio.Reader) {
	for {
		frame, err := cn.readFrame(r)
		if err != nil {
			cn.fail(&ConnError{cn.peer.addr, err})
			return
		}
		resp, err := wire.ParseResponse(frame)
		if err == nil && resp.Correlation == 0 {
			err = cn.handleNotice(resp)
		}
		if err != nil {
			cn.fail(&ConnError{cn.peer.addr, err})
			return
		}
		cn.mu.Lock()
		request, ok := cn.mu.pending[resp.Correlation]
		delete(cn.mu.pending, resp.Correlation)
		cn.mu.Unlock()
		if ok {
			cn.peer.answered()
			request.done(resp, nil)
		}
		if cn.hasLostAddress(resp.Err) {
			cn.fail(&ConnError{cn.peer.addr, errAddressMoved})
			return
		}
	}
}

func (cn *conn) writeLoop() {
	for {
		select {
		case <-cn.wake:
		case <-cn.done:
			return
		}
		cn.mu.Lock()
		queue := cn.mu.queue
		cn.mu.queue = nil
		cn.mu.Unlock()
		var pieces net.Buffers
		moved := func(int64) {}
		for _, o := range queue {
			pieces = append(pieces, o.frame.Pieces...)
			if !o.ping {
				moved = func(int64) { cn.progress() }
			}
		}
		err := wire.WritePieces(cn.nc, pieces, writeChunk, cn.peer.silenceLimit(), moved)
		if errors.Is(err, os.ErrDeadlineExceeded) {
			cn.peer.wasSilent()
			err = errSilent
		}
		if err != nil {
			cn.fail(&ConnError{cn.peer.addr, err})
			return
		}
	}
}

// checkAlive pings a silent node, and fails the connection at the silence limit. Its timer runs while requests are
// pending.
func (cn *conn) checkAlive() {
	limit := cn.peer.silenceLimit()
	cn.mu.Lock()
	if cn.mu.err != nil || len(cn.mu.pending) == 0 {
		cn.mu.watch, cn.mu.pinged = nil, false
		cn.mu.Unlock()
		return
	}
	// After a pause of this process the answers wait in the socket, and the node was not the silent side.
	if wasPaused := time.Since(cn.mu.due) > limit/4; wasPaused {
		cn.progress()
	}
	quiet := time.Since(cn.opened) - time.Duration(cn.lastActivity.Load())
	if quiet >= limit {
		cn.mu.Unlock()
		cn.peer.wasSilent()
		cn.fail(&ConnError{cn.peer.addr, errSilent})
		return
	}
	next := limit - quiet
	if quiet >= limit/2 {
		if !cn.mu.pinged {
			cn.mu.pinged = true
			ping := pendingRequest{done: cn.pong}
			_, _ = cn.sendLocked(wire.APIHello, &wire.HelloRequest{}, ping) // fails only if the connection has
		}
	} else {
		next = limit/2 - quiet
	}
	cn.mu.due = time.Now().Add(next)
	cn.mu.watch.Reset(next)
	cn.mu.Unlock()
}

func (cn *conn) pong(*wire.Response, error) {
	cn.mu.Lock()
	cn.mu.pinged = false
	cn.mu.Unlock()
}

// progress notes that bytes moved.
func (cn *conn) progress() { cn.lastActivity.Store(int64(time.Since(cn.opened))) }

// activityReader notes that bytes moved.
type activityReader struct{ cn *conn }

func (m activityReader) Read(b []byte) (int, error) {
	n, err := m.cn.nc.Read(b)
	if n > 0 {
		m.cn.progress()
	}
	return n, err
}
