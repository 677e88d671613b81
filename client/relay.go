package client

import (
	"bufio"
	"context"
	"errors"
	"io"
	"slices"
	"time"

	"edged/transport/wire"
)

// A node names its peers by addresses that a client behind NAT or a tunnel may not reach. If the dial of such an
// address fails, the client asks a node that it is connected to for a relay; see wire.RelayRequest. So does a
// program without TLS on a node's own machine, which the other nodes refuse.

// relayPause is the time after a failed relay during which no other is tried for that address. The node is probably down.
const relayPause = time.Second

// dialError is the failure to make a TCP connection, as opposed to a failure of what follows.
type dialError struct{ error }

func (e dialError) Unwrap() error { return e.error }

// open connects with the peer: directly, or else through another node. After two failures it returns the first error.
func (p *peer) open() (*conn, error) {
	cn, err := openConn(p.c.ctx, p, p.addr)
	failed, isUnreachable := errors.AsType[dialError](err)
	if isUnreachable {
		err = failed.error
	}
	isCut := errors.Is(err, io.EOF) || wasReset(err)
	refusesTLS := errors.Is(err, ErrCertificate) || errors.Is(err, ErrEncrypted)
	if (!isUnreachable && !isCut) || refusesTLS || time.Since(p.relayFailed) < relayPause {
		return cn, err
	}
	via := p.c.relayingNode()
	if via == "" || (!isUnreachable && !p.speaksTLS()) {
		return nil, err
	}
	cn, relayErr := openConn(p.c.ctx, p, via)
	if relayErr != nil {
		p.relayFailed = time.Now()
		p.c.cfg.Logger.Debug("a node is out of reach, also through another", "node", p.addr, "through", via, "err",
			relayErr)
		return nil, err
	}
	return cn, nil
}

// relayingNode returns the address of a node that can relay, and with which the client has a direct connection. It
// returns "" if there is none. The client inside a node uses no relay, because nodes do not relay for each other.
func (c *Client) relayingNode() string {
	if c.cfg.Local != nil {
		return ""
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, addr := range c.mu.addrs {
		if p := c.mu.peers[addr]; p != nil && p.canRelay() {
			return addr
		}
	}
	return ""
}

func (p *peer) canRelay() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	cn := p.mu.conn
	isRelay := func(v wire.APIVersion) bool { return v.API == wire.APIRelay }
	return cn != nil && !cn.isRelayed && slices.ContainsFunc(cn.info.APIs, isRelay)
}

// relay turns a connection that has signed in at another node into one with its peer.
func (cn *conn) relay(ctx context.Context, r *bufio.Reader) error {
	ctx, cancel := context.WithTimeout(ctx, cn.peer.silenceLimit())
	defer cancel()
	stop := context.AfterFunc(ctx, func() { _ = cn.nc.SetDeadline(time.Unix(1, 0)) })
	defer stop()
	cn.isRelayed = true
	if err := cn.exchange(ctx, r, wire.APIRelay, &wire.RelayRequest{Addr: cn.peer.addr}, &wire.Empty{}); err != nil {
		return err
	}
	cn.info = wire.HelloInfo{}
	if err := cn.hello(ctx, r, cn.peer.c.cfg.Name); err != nil {
		return err
	}
	return cn.peer.c.checkCluster(cn.info.ClusterID)
}
