// Package transport accepts connections for the protocols below it.
package transport

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"sync"
	"sync/atomic"
	"time"
)

// Defaults of Config.
const (
	DefaultMaxConns         = 2048
	DefaultFirstByteTimeout = 10 * time.Second
)

// How long Serve waits after an accept that failed, for instance because the process is
// out of file descriptors: doubling from the first to the second.
const (
	minAcceptPause = 5 * time.Millisecond
	maxAcceptPause = time.Second
)

// handshakeBytes is what Secure may read of a connection: several times what clients say, chains of long
// certificates included. crypto/tls alone would keep 64 KiB of every stranger, and 256 KiB of their certificates.
const handshakeBytes = 16 << 10

var errHandshake = fmt.Errorf("the handshake is longer than %d KiB", handshakeBytes>>10)

// Handler serves one connection and closes it. It may return before that and leave the
// connection to goroutines of its own, which the server then does not wait for.
type Handler func(net.Conn)

// Config says how a Server treats what knocks.
type Config struct {
	// MaxConns bounds the connections that are being served or waited for, over all protocols. What comes above it is closed
	// at once, unless another one has shown nothing for long and makes room. Protocols may keep lower bounds of their own, so
	// that clients cannot lock out peers. 0: DefaultMaxConns.
	MaxConns int
	// FirstByteTimeout is how long a connection may take to show its first four bytes.
	// 0: DefaultFirstByteTimeout.
	FirstByteTimeout time.Duration
	// Secure, if set, sees each connection with its first four bytes before Route does, and returns what to go on
	// with: nc, or what it decrypts it to. An error closes it. ctx ends after DefaultFirstByteTimeout: a client that has begun
	// has no reason to pause.
	Secure func(ctx context.Context, first [4]byte, nc net.Conn) (net.Conn, error)
	// Route chooses by the first four bytes, which the handler will read again. nil is
	// nobody: the connection is closed.
	Route func(first [4]byte) Handler
	// Logger gets what an operator should see. nil: slog.Default().
	Logger *slog.Logger
}

// Server accepts connections on any number of listeners and hands them to a protocol.
//
// Goroutines: one per connection, from accept until its handler returns. Serve runs in
// the caller's. Close ends all of them and waits.
type Server struct {
	cfg Config

	mu struct {
		sync.Mutex
		closed    bool
		listeners map[net.Listener]struct{}
		conns     map[net.Conn]time.Time // since when its first bytes are waited for; the zero time: they are not
	}
	running sync.WaitGroup // added to only under mu and only while not closed
	done    chan struct{}  // closed by Close

	accepted, refused, silent atomic.Int64
}

// Stats counts since the start, except Open.
type Stats struct {
	Open     int64 // connections now
	Accepted int64
	Refused  int64 // over MaxConns
	Silent   int64 // closed before four bytes, or by Route
}

// New makes a server that accepts nothing until Serve.
func New(cfg Config) *Server {
	if cfg.MaxConns <= 0 {
		cfg.MaxConns = DefaultMaxConns
	}
	if cfg.FirstByteTimeout <= 0 {
		cfg.FirstByteTimeout = DefaultFirstByteTimeout
	}
	if cfg.Logger == nil {
		cfg.Logger = slog.Default()
	}
	s := &Server{cfg: cfg, done: make(chan struct{})}
	s.mu.listeners = map[net.Listener]struct{}{}
	s.mu.conns = map[net.Conn]time.Time{}
	return s
}

// Serve accepts until Close or until the listener fails for good. It closes the listener.
// After Close it returns nil. For TLS pass a listener of crypto/tls.
func (s *Server) Serve(ln net.Listener) error {
	if !s.addListener(ln) {
		return ln.Close()
	}
	defer s.dropListener(ln)
	pause := minAcceptPause
	for {
		conn, err := ln.Accept()
		switch {
		case err == nil:
			pause = minAcceptPause
			s.admit(conn)
		case s.isClosed():
			return nil
		case errors.Is(err, net.ErrClosed):
			return fmt.Errorf("accept on %v: %w", ln.Addr(), err)
		default:
			s.cfg.Logger.Warn("accepting a connection failed", "listener", ln.Addr(), "err", err, "retry_in", pause)
			select {
			case <-time.After(pause):
			case <-s.done:
			}
			pause = min(2*pause, maxAcceptPause)
		}
	}
}

// Close stops accepting, closes all connections and waits until their handlers have
// returned. It may be called again.
func (s *Server) Close() error {
	s.mu.Lock()
	if !s.mu.closed {
		s.mu.closed = true
		close(s.done)
	}
	var errs []error
	for ln := range s.mu.listeners {
		errs = append(errs, ln.Close())
	}
	clear(s.mu.listeners)
	for conn := range s.mu.conns {
		_ = reset(conn) // it ends the handler; how it went is the handler's to tell
	}
	s.mu.Unlock()
	s.running.Wait()
	return errors.Join(errs...)
}

// Stats may be called at any time.
func (s *Server) Stats() Stats {
	s.mu.Lock()
	open := len(s.mu.conns)
	s.mu.Unlock()
	return Stats{Open: int64(open), Accepted: s.accepted.Load(), Refused: s.refused.Load(), Silent: s.silent.Load()}
}

// admit starts the goroutine of a connection, if there is room.
func (s *Server) admit(conn net.Conn) {
	s.accepted.Add(1)
	s.mu.Lock()
	ok := !s.mu.closed && (len(s.mu.conns) < s.cfg.MaxConns || s.endSilentLocked())
	if ok {
		s.mu.conns[conn] = time.Time{}
		s.running.Go(func() { s.serve(conn) })
	}
	s.mu.Unlock()
	if !ok {
		s.refused.Add(1)
		_ = conn.Close()
	}
}

// endSilentLocked ends the connection that has shown nothing for longest. It reports whether there was one.
func (s *Server) endSilentLocked() bool {
	var silent net.Conn
	before := time.Now().Add(-strangerTime)
	for conn, since := range s.mu.conns {
		if !since.IsZero() && since.Before(before) {
			silent, before = conn, since
		}
	}
	if silent == nil {
		return false
	}
	delete(s.mu.conns, silent)
	_ = reset(silent)
	return true
}

// peek waits for the first bytes of a connection, or of what it is decrypted to.
func (s *Server) peek(conn net.Conn, c *Conn) error {
	s.wait(conn, time.Now())
	defer s.wait(conn, time.Time{})
	return c.peek(s.cfg.FirstByteTimeout)
}

func (s *Server) wait(conn net.Conn, since time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if _, there := s.mu.conns[conn]; there {
		s.mu.conns[conn] = since
	}
}

// serve shows the first bytes to Route and runs the handler.
func (s *Server) serve(conn net.Conn) {
	defer s.forget(conn)
	if handle, peeked := s.route(conn); handle != nil {
		handle(peeked)
	}
}

// route finds out who serves a connection. If that is nobody, it closes it. It leaves nothing on the stack of serve, which
// lasts as long as the connection.
func (s *Server) route(conn net.Conn) (Handler, *Conn) {
	peeked := &Conn{Conn: conn, socket: socketOf(conn)}
	if err := s.peek(conn, peeked); err != nil {
		s.silent.Add(1)
		_ = conn.Close()
		return nil, nil
	}
	if s.cfg.Secure != nil {
		secured, err := s.secure(peeked)
		if err != nil {
			s.cfg.Logger.Warn("a connection is refused", "from", conn.RemoteAddr(), "at", conn.LocalAddr(), "err", err)
		} else if secured != peeked {
			err = s.peek(conn, secured) // many connect and leave, or wait; that is no news
		}
		if err != nil {
			s.silent.Add(1)
			_ = secured.Close()
			return nil, nil
		}
		peeked = secured
	}
	handle := s.cfg.Route(peeked.first)
	if handle == nil {
		s.silent.Add(1)
		s.cfg.Logger.Debug("connection of no known protocol", "from", conn.RemoteAddr(), "first_bytes", fmt.Sprintf("%q", peeked.first[:]))
		_ = peeked.Close()
		return nil, nil
	}
	return handle, peeked
}

func (s *Server) secure(plain *Conn) (*Conn, error) {
	ctx, cancel := context.WithTimeout(context.Background(), DefaultFirstByteTimeout)
	defer cancel()
	plain.bounded, plain.left = true, handshakeBytes
	nc, err := s.cfg.Secure(ctx, plain.first, plain)
	plain.bounded = false
	if err != nil || nc == net.Conn(plain) {
		return plain, err
	}
	return &Conn{Conn: nc}, nil
}

func (s *Server) forget(conn net.Conn) {
	s.mu.Lock()
	delete(s.mu.conns, conn)
	s.mu.Unlock()
}

func (s *Server) addListener(ln net.Listener) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.mu.closed {
		return false
	}
	s.mu.listeners[ln] = struct{}{}
	return true
}

func (s *Server) dropListener(ln net.Listener) {
	s.mu.Lock()
	_, mine := s.mu.listeners[ln]
	delete(s.mu.listeners, ln)
	s.mu.Unlock()
	if mine {
		_ = ln.Close()
	}
}

func (s *Server) isClosed() bool {
	select {
	case <-s.done:
		return true
	default:
		return false
	}
}
