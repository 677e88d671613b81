package node

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"sync"
	"sync/atomic"
	"time"

	"edged/internal/fair"
	"edged/login"
	"edged/rights"
	"edged/transport"
	"edged/web"
)

// httpConns bounds the connections of an http.Server. A connection counts for a user and an address while it has a
// request that is signed in. Between requests it waits in the lobby, and makes room for new ones.
type httpConns struct {
	clients *transport.Clients[*httpConn]
	open    sync.Map // net.Conn to *httpConn
	// refuses reports whether the node serves no new request at a local address for now.
	refuses func(local string) bool
}

func newHTTPConns(most int, limited func(rights.Who, error), refuses func(local string) bool) *httpConns {
	h := &httpConns{clients: transport.NewClients(most, 0, func(*httpConn) {})} // package web bounds the memory
	h.refuses = refuses
	h.clients.Divide("HTTP", 0, func(c *httpConn, err error) { limited(*c.who.Load(), err) })
	return h
}

// admit is for http.Server.ConnContext. It answers and closes a connection for which there is no room.
func (h *httpConns) admit(ctx context.Context, nc net.Conn) context.Context {
	c := &httpConn{nc: nc}
	c.who.Store(&rights.Who{Host: login.HostOf(nc.RemoteAddr())})
	if err := h.clients.Admit(c); err != nil {
		_ = nc.SetDeadline(time.Now().Add(time.Second))
		_, _ = fmt.Fprintf(nc, "HTTP/1.1 503 Service Unavailable\r\nRetry-After: 10\r\nConnection: close\r\n\r\n%v\n", err)
		c.Abort()
		return ctx
	}
	h.open.Store(nc, c)
	return web.WithSeat(ctx, func(who rights.Who) error {
		c.who.Store(&who)
		return h.clients.Seat(c)
	})
}

// track is for http.Server.ConnState.
func (h *httpConns) track(nc net.Conn, state http.ConnState) {
	if c, ok := h.open.Load(nc); ok {
		c.(*httpConn).isActive.Store(state == http.StateActive)
	}
	isBetweenRequests := state == http.StateNew || state == http.StateIdle
	if isBetweenRequests && h.refuses(nc.LocalAddr().String()) {
		_ = nc.Close() // The client connects again.
	}
	switch state {
	case http.StateIdle:
		if c, ok := h.open.Load(nc); ok {
			h.clients.Unseat(c.(*httpConn))
		}
	case http.StateClosed, http.StateHijacked:
		if c, ok := h.open.LoadAndDelete(nc); ok {
			h.clients.Dismiss(c.(*httpConn))
		}
	default:
	}
}

// closeRefused closes the connections at a refused address that have no request, or all of them.
func (h *httpConns) closeRefused(alsoActive bool) {
	for _, value := range h.open.Range {
		c := value.(*httpConn)
		if h.refuses(c.nc.LocalAddr().String()) && (alsoActive || !c.isActive.Load()) {
			c.Abort()
		}
	}
}

// httpConn is a transport.Member without request memory.
type httpConn struct {
	nc       net.Conn
	who      atomic.Pointer[rights.Who]
	isActive atomic.Bool // It is true while a request is being served.
}

func (c *httpConn) Abort()                 { _ = c.nc.Close() } // the client may connect again
func (c *httpConn) Evict(error)            { c.Abort() }
func (c *httpConn) Stalled() time.Duration { return 0 }
func (c *httpConn) Stranger() bool         { return false }
func (c *httpConn) Pinned() int64          { return 0 }

func (c *httpConn) Standing() transport.Standing {
	who := c.who.Load()
	return transport.Standing{Holder: fair.Holder{User: who.Name, Host: who.Host}}
}
