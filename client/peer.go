package client

import (
	"context"
	"sync"
	"time"
)

// The silence limit is the timeout of a connection: how long no byte may move while a request is pending. A slow link
// would time out again and again, so the limit doubles with each timeout. Each answer lowers it a little.
const (
	DefaultSilence = time.Second
	maxSilence     = 8 * time.Second
)

// redialPause is how long the error of a failed dial is reused. Many partitions dial the same node at once.
const redialPause = 20 * time.Millisecond

// peer is one address that we talk to. It holds at most one connection.
type peer struct {
	c    *Client
	addr string
	// Only the dial goroutine uses these, and one runs at a time; see diagnosePort.
	probed      bool
	resetSince  time.Time     // since when every connection was cut off
	lookupTime  time.Duration // 0, or slowLookup
	relayFailed time.Time

	mu struct {
		sync.Mutex
		conn     *conn
		dial     *dial // under way, or the last one that failed
		silence  time.Duration
		failed   time.Time     // when a dial or a connection last failed
		dialTook time.Duration // of the last dial if it failed, else 0
		wrong    bool          // the last dial found that the address cannot be right
	}
}

// dial is an attempt that any number of callers wait for.
type dial struct {
	done chan struct{}
	conn *conn
	err  error
	at   time.Time // when it ended
}

// connect returns the connection, made if there is none. The dial goes on when ctx ends:
// others may wait for it.
func (p *peer) connect(ctx context.Context) (*conn, error) {
	p.mu.Lock()
	if cn := p.mu.conn; cn != nil {
		p.mu.Unlock()
		return cn, nil
	}
	d := p.mu.dial
	if d == nil || (d.ended() && time.Since(d.at) > d.pause()) {
		d = &dial{done: make(chan struct{})}
		if !p.c.goFunc(func() { p.dial(d) }) {
			p.mu.Unlock()
			return nil, ErrClosed
		}
		p.mu.dial = d
	}
	p.mu.Unlock()
	select {
	case <-d.done:
		return d.conn, d.err
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

// pause returns how long the result of a dial is reused.
func (d *dial) pause() time.Duration {
	if denied(d.err) {
		return deniedPause
	}
	return redialPause
}

func (d *dial) ended() bool {
	select {
	case <-d.done:
		return true
	default:
		return false
	}
}

func (p *peer) dial(d *dial) {
	p.c.stats.dials.Add(1)
	began := time.Now()
	cn, err := p.open()
	if err != nil && p.c.cfg.StopAtWrongNodes {
		err = p.diagnosePort(err)
	}
	p.mu.Lock()
	d.conn, d.err, d.at = cn, err, time.Now()
	p.mu.wrong = err != nil && wrongAddress(err)
	if err == nil && !cn.ended() { // if it ends from here on, lost waits for the lock
		p.mu.conn, p.mu.dial = cn, nil
	}
	if p.mu.dialTook = 0; err != nil {
		p.mu.failed, p.mu.dialTook = d.at, d.at.Sub(began)
	}
	p.mu.Unlock()
	close(d.done)
	if err != nil {
		return
	}
	// The client's Close waits for us: a connection never outlives it.
	select {
	case <-cn.done:
	case <-p.c.ctx.Done():
		cn.fail(ErrClosed)
	}
	cn.running.Wait()
}

// lost is called by a connection that has ended.
func (p *peer) lost(cn *conn) {
	p.mu.Lock()
	if p.mu.conn == cn {
		p.mu.conn = nil
	}
	p.mu.failed = time.Now()
	p.mu.Unlock()
	p.c.stats.lost.Add(1)
}

func (p *peer) wasSilent() {
	p.mu.Lock()
	p.mu.silence = min(2*p.mu.silence, maxSilence)
	p.mu.Unlock()
}

// answered is called for every answer but those to pings.
func (p *peer) answered() {
	p.c.stranger.ownAnswered()
	p.mu.Lock()
	p.mu.silence = max(p.c.cfg.Silence, p.mu.silence-p.mu.silence/8)
	p.mu.Unlock()
}

func (p *peer) silenceLimit() time.Duration {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.mu.silence
}

// A node whose dial failed slowly counts as failed for slowFailureFactor times as long as the dial took, up to
// maxFailurePause. Otherwise a request could alternate between two nodes without power: the pause of one would end
// during the timeout of the other.
const (
	slowFailureFactor = 8
	maxFailurePause   = 30 * time.Second
)

// failedWithin reports whether the node was of no use lately: within d, or longer after a slow failure.
func (p *peer) failedWithin(d time.Duration) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return !p.mu.failed.IsZero() && time.Since(p.mu.failed) < max(d, min(slowFailureFactor*p.mu.dialTook, maxFailurePause))
}

// failedAt returns when a dial or a connection last failed.
func (p *peer) failedAt() time.Time {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.mu.failed
}

func (p *peer) isConnected() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.mu.conn != nil
}

func (p *peer) isWrong() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.mu.wrong
}

// idle reports whether the peer has no connection and no dial in progress.
func (p *peer) idle() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.mu.conn == nil && (p.mu.dial == nil || p.mu.dial.ended())
}
