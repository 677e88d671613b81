package upstream

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"slices"
	"sync"
	"syscall"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

const (
	// dialTimeout is short because TCP repeats a lost SYN only after 1, 3 and 7 s. A new dial is sooner.
	dialTimeout = 4 * time.Second
	// idleTimeout is how long an idle connection is reused. NAT gateways drop silent connections.
	idleTimeout = time.Minute
	// maxResponse bounds a response in bytes. The largest is a batch that is read.
	maxResponse = 32 << 20
)

// client sends requests to brokers: one at a time on each connection, and connections are used again.
type client struct {
	cfg       *Config
	limiter   rateLimiter
	mu        sync.Mutex
	idle      map[string][]*brokerConn // by address
	mechanism int                      // index in Config.mechanisms of the one to try first
}

// errLoginRefused means that the password was refused. The cluster may still accept it with another mechanism.
var errLoginRefused = &refusal{"the upstream cluster does not accept the user or the password; correct upstream-user or upstream-password-file"}

// brokerConn is a connection with a broker.
type brokerConn struct {
	net.Conn
	c        *client
	versions map[int16][2]int16 // of each request: the least and the greatest
	count    int32              // requests so far
	used     time.Time
}

// Write obeys the client's rate limit.
func (s *brokerConn) Write(b []byte) (written int, err error) {
	for err == nil && written < len(b) {
		n := s.c.limiter.chunk(len(b) - written)
		s.c.limiter.wait(n)
		n, err = s.Conn.Write(b[written : written+n])
		written += n
	}
	return written, err
}

// request sends a request to a broker and waits for the response, up to timeout.
func (c *client) request(ctx context.Context, addr string, req kmsg.Request, timeout time.Duration) (kmsg.Response, error) {
	s := c.take(addr)
	if s == nil {
		var err error
		if s, err = c.connect(ctx, addr); err != nil {
			return nil, err
		}
	}
	resp, err := s.ask(ctx, req, timeout)
	if err != nil {
		_ = s.Close()
		if errors.Is(err, io.EOF) || errors.Is(err, syscall.ECONNRESET) || errors.Is(err, syscall.EPIPE) || errors.Is(err, io.ErrClosedPipe) {
			err = errDropped
		}
		return nil, err
	}
	s.used = time.Now()
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.idle == nil {
		c.idle = map[string][]*brokerConn{}
	}
	c.idle[addr] = append(c.idle[addr], s)
	return resp, nil
}

// take returns an idle connection, nil if there is none.
func (c *client) take(addr string) *brokerConn {
	c.mu.Lock()
	defer c.mu.Unlock()
	for all := c.idle[addr]; len(all) > 0; all = c.idle[addr] {
		s := all[len(all)-1]
		c.idle[addr] = all[:len(all)-1]
		if time.Since(s.used) < idleTimeout {
			return s
		}
		_ = s.Close()
	}
	return nil
}

// closeIdle closes all idle connections.
func (c *client) closeIdle() {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, all := range c.idle {
		for _, s := range all {
			_ = s.Close()
		}
	}
	c.idle = nil
}

// connect connects and signs in. After a refusal it tries the other mechanisms, each on a new connection.
func (c *client) connect(ctx context.Context, addr string) (s *brokerConn, err error) {
	mechanisms := len(c.cfg.mechanisms())
	for range max(mechanisms, 1) {
		if s, err = c.connectOnce(ctx, addr); err != errLoginRefused {
			break
		}
		c.mu.Lock()
		c.mechanism = (c.mechanism + 1) % mechanisms
		c.mu.Unlock()
	}
	return s, err
}

func (c *client) connectOnce(whole context.Context, addr string) (*brokerConn, error) {
	ctx, cancel := context.WithTimeout(whole, dialTimeout)
	defer cancel()
	conn, err := c.cfg.Dial(ctx, addr)
	if err != nil {
		return nil, err
	}
	ctx, cancel = context.WithTimeout(whole, requestTimeout)
	defer cancel()
	s := &brokerConn{Conn: conn, c: c}
	if s.Conn, err = c.cfg.encrypt(ctx, conn, addr); err != nil {
		return nil, err
	}
	if err := s.handshake(ctx, addr); err != nil {
		_ = s.Close()
		return nil, err
	}
	return s, nil
}

// handshake asks for the broker's API versions, and signs in.
func (s *brokerConn) handshake(ctx context.Context, addr string) error {
	resp, err := s.ask(ctx, kmsg.NewPtrApiVersionsRequest(), requestTimeout)
	if errors.Is(err, io.EOF) {
		return errors.New(addr + " closes the connection at once, as brokers do that want TLS or a password; look at upstream-tls and upstream-user")
	}
	if err != nil {
		return err
	}
	s.versions = map[int16][2]int16{}
	for _, k := range resp.(*kmsg.ApiVersionsResponse).ApiKeys {
		s.versions[k.ApiKey] = [2]int16{k.MinVersion, k.MaxVersion}
	}
	return s.signIn(ctx, addr)
}

// ask sends a request and reads the response.
func (s *brokerConn) ask(ctx context.Context, req kmsg.Request, timeout time.Duration) (kmsg.Response, error) {
	if s.versions != nil {
		v, ok := s.versions[req.Key()]
		if !ok || v[0] > req.MaxVersion() {
			return nil, &refusal{"the upstream cluster does not know the request " + kmsg.NameForKey(req.Key())}
		}
		req.SetVersion(min(v[1], req.MaxVersion()))
	}
	if err := s.SetDeadline(time.Now().Add(timeout)); err != nil {
		return nil, err
	}
	stop := context.AfterFunc(ctx, func() { _ = s.Close() })
	resp, err := s.exchange(req)
	if !stop() {
		return nil, ctx.Err()
	}
	return resp, err
}

func (s *brokerConn) exchange(req kmsg.Request) (kmsg.Response, error) {
	s.count++
	if _, err := s.Write(kmsg.NewRequestFormatter(kmsg.FormatterClientID("edged")).AppendRequest(nil, req, s.count)); err != nil {
		return nil, err
	}
	var head [8]byte // size and number of the request
	if _, err := io.ReadFull(s, head[:]); err != nil {
		return nil, err
	}
	size := int64(int32(binary.BigEndian.Uint32(head[:]))) - 4
	if size < 0 || size > maxResponse || binary.BigEndian.Uint32(head[4:]) != uint32(s.count) {
		return nil, fmt.Errorf("%v does not speak Kafka's protocol", s.RemoteAddr())
	}
	body := make([]byte, size)
	if _, err := io.ReadFull(s, body); err != nil {
		return nil, err
	}
	resp := req.ResponseKind()
	if resp.IsFlexible() && resp.Key() != int16(kmsg.ApiVersions) {
		if len(body) == 0 || body[0] != 0 {
			return nil, fmt.Errorf("%v sends a header that nobody has asked for", s.RemoteAddr())
		}
		body = body[1:]
	}
	return resp, resp.ReadFrom(body)
}

// signIn authenticates the user, if there is one, with the first SASL mechanism that the broker offers.
func (s *brokerConn) signIn(ctx context.Context, addr string) error {
	mechanisms := s.c.cfg.mechanisms()
	s.c.mu.Lock()
	mechanisms = slices.Concat(mechanisms[s.c.mechanism:], mechanisms[:s.c.mechanism])
	s.c.mu.Unlock()
	for i, mechanism := range mechanisms {
		hello := kmsg.NewPtrSASLHandshakeRequest()
		hello.Mechanism = mechanism.Name()
		resp, err := s.ask(ctx, hello, requestTimeout)
		if err != nil {
			return err
		}
		switch err := kerr.ErrorForCode(resp.(*kmsg.SASLHandshakeResponse).ErrorCode); {
		case errors.Is(err, kerr.UnsupportedSaslMechanism) && i < len(mechanisms)-1:
			continue
		case errors.Is(err, kerr.UnsupportedSaslMechanism):
			return &refusal{"the upstream cluster offers no way to sign in that this node has: SCRAM-SHA-512, SCRAM-SHA-256 and, with upstream-tls, PLAIN"}
		case err != nil:
			return err
		}
		talk, say, err := mechanism.Authenticate(ctx, addr)
		for done := false; err == nil && (!done || len(say) > 0); {
			req := kmsg.NewPtrSASLAuthenticateRequest()
			req.SASLAuthBytes = say
			resp, e := s.ask(ctx, req, requestTimeout)
			if errors.Is(e, io.EOF) { // some brokers refuse by closing the connection
				return errLoginRefused
			}
			if e != nil {
				return e
			}
			answer := resp.(*kmsg.SASLAuthenticateResponse)
			if answer.ErrorCode != 0 {
				return errLoginRefused
			}
			if done {
				break
			}
			done, say, err = talk.Challenge(answer.SASLAuthBytes)
		}
		if err != nil {
			return &refusal{"signing in to the upstream cluster: " + err.Error()}
		}
		return nil
	}
	return nil
}
