package peer

import (
	"errors"
	"fmt"
	"net"
)

var (
	errReplaced      = errors.New("a newer connection took its place")
	errHandshakeOnly = errors.New("the connection was only for its handshake")
	errServed        = errors.New("the request has been answered")
)

// Accept takes over a connection that another node opened, from the magic on. It returns when the handshake has failed,
// the request is answered, or the connection belongs to its link. Links outlive the listener, so that peers stay
// connected for leadership transfers during a planned stop. Before the handshake is done, a connection can hold
// maxHello bytes for Limits.Handshake. The listener has to bound their number.
func (t *Transport) Accept(nc net.Conn) { t.accept(nc, nil) }

// Refuse is Accept for a connection that is not allowed. It sends why to the other node.
func (t *Transport) Refuse(nc net.Conn, why error) { t.accept(nc, why) }

func (t *Transport) accept(nc net.Conn, why error) {
	t.mu.Lock()
	if t.mu.closing {
		t.mu.Unlock()
		_ = nc.Close()
		return
	}
	t.wg.Add(1)
	t.mu.Unlock()
	defer t.wg.Done()

	c, err := t.open(nc)
	if err != nil {
		return
	}
	p, err := t.acceptHandshake(c, why)
	if err == nil {
		err = t.assign(c, p)
	}
	if err != nil {
		c.close(err)
		t.log.Debug("connection not taken", "addr", nc.RemoteAddr().String(), "err", err)
		if refusal(err) && t.ctx.Err() == nil {
			t.handler.PeerRefused(c.remote.Node, nc.RemoteAddr().String(), err)
		}
	}
}

// assign hands a connection to its owner after the handshake.
func (t *Transport) assign(c *conn, p purpose) error {
	switch p {
	case forControl:
		return t.assignControl(c)
	case forData:
		return t.assignData(c)
	case forKnock:
		t.mu.Lock()
		if l := t.mu.links[c.remote.Node]; l != nil {
			l.knockedFrom(c.nc.RemoteAddr())
		}
		t.mu.Unlock()
		c.close(errHandshakeOnly)
	case forCall:
		c.close(t.serveShort(c))
	}
	return nil
}

// assignControl gives c to its link. The dialer dials only when it has no connection, so an existing session has lost
// its other end.
func (t *Transport) assignControl(c *conn) error {
	t.mu.Lock()
	l, err := t.linkLocked(c.remote.Node)
	if err != nil {
		t.mu.Unlock()
		return err
	}
	old := l.shared.session
	passed := putLocked(l.next, c)
	t.mu.Unlock()
	if old != nil {
		old.control.close(errReplaced)
	}
	passed.close(errReplaced)
	return nil
}

func (t *Transport) assignData(c *conn) error {
	t.mu.Lock()
	l := t.mu.links[c.remote.Node]
	if l == nil || l.shared.session == nil || l.shared.session.remote.Boot != c.remote.Boot {
		t.mu.Unlock()
		return fmt.Errorf("%w: the control connection comes first", ErrNotConnected)
	}
	s := l.shared.session
	old := s.dataConn.Load()
	passed := putLocked(s.nextData, c)
	t.mu.Unlock()
	old.close(errReplaced)
	passed.close(errReplaced)
	return nil
}

// putLocked puts c in a channel of capacity 1, and returns the connection that it replaces, for the caller to close.
// Every sender holds Transport.mu, so the send cannot block.
func putLocked(slot chan *conn, c *conn) (passed *conn) {
	select {
	case passed = <-slot:
	default:
	}
	slot <- c
	return passed
}
