package peer

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"net"
	"slices"
	"syscall"
	"time"

	"edged/internal/progress"
	"edged/record"
)

// link is one node that we are, or want to be, connected with.
type link struct {
	t       *Transport
	node    record.NodeID
	next    chan *conn    // from Accept to run: a control connection that counts; the newest one only, put under Transport.mu
	wake    chan struct{} // holds a token when shared has changed or the peer has knocked
	backoff backoff       // of the dials; run's own
	at      string        // the address at which the last dial succeeded; only run uses it

	shared struct { // guarded by Transport.mu
		wanted  bool
		addr    string // not empty if wanted
		knocked string // the host that the peer last knocked from
		session *session
		lastErr string
		logged  map[string]string // the last error at each address, for the log; at most maxLoggedAddrs
	}
}

func newLink(t *Transport, node record.NodeID) *link {
	return &link{t: t, node: node, next: make(chan *conn, 1), wake: make(chan struct{}, 1), backoff: newBackoff(t.limits)}
}

func (l *link) wakeUp() {
	select {
	case l.wake <- struct{}{}:
	default:
	}
}

// dials reports whether this node is the side that dials.
func (l *link) dials() bool { return l.t.self < l.node }

func (l *link) target() string {
	l.t.mu.Lock()
	defer l.t.mu.Unlock()
	return l.shared.addr
}

// candidateAddrs returns the addresses to dial, or "" if the peer is not wanted: the configured address, and the host
// that the peer last knocked from. The configured address is second-hand, and may be that of a clone which is gone. A
// knock comes from the peer itself.
func (l *link) candidateAddrs() []string {
	l.t.mu.Lock()
	defer l.t.mu.Unlock()
	given := l.shared.addr
	if host, port, err := net.SplitHostPort(given); err == nil && l.shared.knocked != "" && l.shared.knocked != host {
		return []string{given, net.JoinHostPort(l.shared.knocked, port)}
	}
	return []string{given}
}

// knockedFrom records a knock, so that the peer is dialed at once. The caller holds Transport.mu.
func (l *link) knockedFrom(remote net.Addr) {
	if host, _, err := net.SplitHostPort(remote.String()); err == nil {
		l.shared.knocked = host
	}
	l.wakeUp()
}

// run takes the link through its sessions until the transport closes or the link is retired.
func (l *link) run() {
	h := l.t.handler
	var c *conn
	for {
		if c == nil {
			if c = l.connect(); c == nil {
				return
			}
		}
		s := l.begin(c)
		if s == nil {
			c.close(errRemoved)
			c = nil
			continue
		}
		l.t.log.Info("peer connected", "node", l.node, "boot", s.remote.BootCounter, "addr", c.nc.RemoteAddr().String())
		h.PeerUp(s.remote)
		why := s.serve()
		if l.t.ctx.Err() != nil {
			return
		}
		l.backoff.measure(time.Since(s.since))
		var refused bool
		c, refused = l.afterLoss()
		if l.t.ctx.Err() != nil {
			return
		}
		l.t.log.Info("peer lost", "node", l.node, "boot", s.remote.BootCounter, "why", why, "refused", refused)
		h.PeerDown(l.node, s.remote.Boot, refused)
	}
}

// begin makes a session of a control connection, so that Send works, unless the peer was
// removed while we dialed it.
func (l *link) begin(c *conn) *session {
	s := newSession(l, c)
	l.t.mu.Lock()
	defer l.t.mu.Unlock()
	if l.dials() && !l.shared.wanted {
		return nil
	}
	l.shared.session, l.shared.lastErr, l.shared.logged = s, "", nil
	return s
}

// forget takes a lost session away. From here on Send fails and Accept brings nothing to it.
func (l *link) forget(s *session) {
	l.t.mu.Lock()
	defer l.t.mu.Unlock()
	l.shared.session, l.shared.lastErr = nil, s.control.why.Error()
}

// connect returns a control connection that counts on both sides, and nil when the link has ended.
func (l *link) connect() *conn {
	if l.dials() {
		return l.dialUntilUp()
	}
	return l.waitUntilUp()
}

func (l *link) dialUntilUp() *conn {
	for try := 0; ; try++ {
		if !l.backoff.wait(l.t.ctx, l.wake) {
			return nil
		}
		addrs := l.candidateAddrs()
		addr := addrs[try%len(addrs)]
		if addr == "" {
			if l.retire() {
				return nil
			}
			continue
		}
		c, err := l.t.dial(l.t.ctx, addr, forControl, l.node)
		if err == nil {
			l.at = addr
			return c
		}
		l.failed(addr, err)
		l.backoff.slower()
		if refusal(err) {
			l.backoff.slowest()
		}
	}
}

func (l *link) waitUntilUp() *conn {
	ctx, cancel := context.WithCancel(l.t.ctx)
	defer cancel()
	var result chan error // of the knock that is under way
	for due := true; ; {
		addr := l.target()
		if addr == "" && l.retire() {
			return nil
		}
		if due && addr != "" && result == nil {
			due, result = false, l.knock(ctx, addr)
		}
		select {
		case c := <-l.next:
			return c
		case err := <-result:
			result = nil
			l.failed(addr, err)
		case <-l.wake:
			due = true
		case <-l.t.ctx.Done():
			return nil
		}
	}
}

// afterLoss finds out within Limits.Probe whether the peer's process is gone. It returns a new connection if the probe
// made one. A process that is being killed loses its connections before its listener, so for a moment its address
// accepts and then resets. Such a probe is repeated.
func (l *link) afterLoss() (c *conn, refused bool) {
	addr := l.target()
	if addr == "" {
		return nil, false
	}
	if slices.Contains(l.candidateAddrs(), l.at) {
		addr = l.at
	}
	ctx, cancel := context.WithTimeout(l.t.ctx, l.t.limits.Probe)
	defer cancel()
	dials := l.dials() && l.backoff.ready()
	for pause := minProbePause; ; pause *= 2 {
		c, err := l.probe(ctx, addr, dials)
		if !cutOff(err) || !progress.Sleep(ctx, pause) {
			l.failed(addr, err)
			return c, isRefused(err)
		}
	}
}

// minProbePause is the pause before a peer that cut us off is probed again; it doubles.
const minProbePause = time.Millisecond

func (l *link) probe(ctx context.Context, addr string, dials bool) (*conn, error) {
	if dials {
		return l.t.dial(ctx, addr, forControl, l.node)
	}
	select {
	case c := <-l.next:
		return c, nil
	case err := <-l.knock(ctx, addr):
		return nil, err
	}
}

// cutOff reports whether the peer accepted the connection and closed it without an answer.
func cutOff(err error) bool {
	return errors.Is(err, io.EOF) || errors.Is(err, syscall.ECONNRESET) || errors.Is(err, syscall.EPIPE)
}

// knock announces this node to the dialing side, and so probes it. The channel delivers the result, at the latest when
// the context ends.
func (l *link) knock(ctx context.Context, addr string) chan error {
	result := make(chan error, 1)
	started := l.t.goIfOpen(func() {
		c, err := l.t.dial(ctx, addr, forKnock, l.node)
		if err == nil {
			c.close(errHandshakeOnly)
		}
		result <- err
	})
	if !started {
		result <- errClosing
	}
	return result
}

// retire ends the link if it is not wanted and no accepted connection waits in it.
func (l *link) retire() bool {
	l.t.mu.Lock()
	defer l.t.mu.Unlock()
	if l.shared.wanted || len(l.next) > 0 {
		return false
	}
	delete(l.t.mu.links, l.node)
	return true
}

// failed records why there is no connection, and logs it if the reason has changed. It ignores nil.
func (l *link) failed(addr string, err error) {
	if err == nil || l.t.ctx.Err() != nil || errors.Is(err, context.Canceled) {
		return
	}
	text := err.Error()
	l.t.mu.Lock()
	changed := l.shared.logged[addr] != text
	if l.shared.logged == nil || len(l.shared.logged) >= maxLoggedAddrs {
		l.shared.logged = map[string]string{}
	}
	l.shared.logged[addr], l.shared.lastErr = text, text
	l.t.mu.Unlock()
	if changed && !errors.Is(err, ErrNotConnected) { // data was faster than control; it comes again
		level := slog.LevelWarn
		if errors.Is(err, record.ErrNotReady) { // as every cluster is while it forms
			level = slog.LevelInfo
		}
		l.t.log.Log(context.Background(), level, "no connection with peer", "node", l.node, "addr", addr, "err", err)
	}
	if refusal(err) {
		l.t.handler.PeerRefused(l.node, addr, err)
	}
}

// maxLoggedAddrs bounds the addresses of a peer whose last error is remembered.
const maxLoggedAddrs = 8

// isRefused reports whether the machine answered, and no process listens on the port.
func isRefused(err error) bool { return errors.Is(err, syscall.ECONNREFUSED) }
