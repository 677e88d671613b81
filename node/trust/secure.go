package trust

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"time"

	"edged/node/config"
	"edged/transport"
	"edged/transport/peer"
	"edged/transport/secure"
)

// endsSoon is how long before its end a certificate becomes a problem for operators.
const endsSoon = 30 * 24 * time.Hour

// LoadKeys reads the certificates that the settings name.
func (tr *Trust) LoadKeys(cfg config.Config) (*secure.Keys, error) {
	keys, err := cfg.Keys(tr.Clock.Time)
	if keys != nil {
		keys.Under(&tr.guard)
	}
	return keys, err
}

// UseKeys puts certificates in force for new connections. Of the open ones it closes the plain ones between nodes, which
// would otherwise stay for ever.
func (tr *Trust) UseKeys(keys *secure.Keys) {
	tr.keys.Store(keys)
	if keys != nil {
		tr.peers.Renew(func(nc net.Conn) bool { return encrypted(nc) == nil })
	}
}

// encrypted returns the TLS of a connection, nil if it is plain.
func encrypted(nc net.Conn) *secure.Conn {
	if c, ok := nc.(*transport.Conn); ok { // it was accepted
		nc = c.Conn
	}
	t, _ := nc.(*secure.Conn)
	return t
}

// Secure applies the rules for TLS to an incoming connection, by its first bytes, before any protocol sees it.
//
// Connections from this machine may be plain: nobody listens between, and edgectl on a node needs no certificates.
func (tr *Trust) Secure(ctx context.Context, first [4]byte, nc net.Conn) (net.Conn, error) {
	if string(first[:]) == proofMagic {
		return tr.acceptProof(nc)
	}
	keys := tr.keys.Load()
	if keys == nil {
		return nc, nil
	}
	require := tr.Settings().TLSRequire
	if secure.IsTLS(first) {
		return keys.Accept(ctx, nc, require == config.RequireCert)
	}
	if string(first[:]) != peer.Magic && !mayBePlain(nc, require) { // AcceptPeer tells other nodes the reason
		return nil, fmt.Errorf("%w, and this node takes others with TLS only (tls-require = %q)", secure.ErrPlain, require)
	}
	return nc, nil
}

func mayBePlain(nc net.Conn, require string) bool {
	return require == config.RequireNone || fromHere(nc)
}

// AcceptPeer accepts the connection of another node, which has to prove that it is one.
func (tr *Trust) AcceptPeer(nc net.Conn) {
	if err := tr.provenNode(nc); err != nil {
		tr.peers.Refuse(nc, fmt.Errorf("%w (%v)", peer.ErrUnproven, err))
		return
	}
	tr.peers.Accept(nc)
}

func (tr *Trust) provenNode(nc net.Conn) error {
	keys, t := tr.keys.Load(), encrypted(nc)
	switch {
	case tr.IsProven(nc):
		return nil
	case tr.Closed():
		return errNoProof
	case keys == nil:
		return nil
	case t != nil:
		return keys.IsNode(t)
	case !mayBePlain(nc, tr.Settings().TLSRequire):
		return secure.ErrPlain
	}
	return nil
}

// fromHere reports whether the other end is on this machine, whichever of its addresses it used.
func fromHere(nc net.Conn) bool {
	from, err := netip.ParseAddrPort(nc.RemoteAddr().String())
	if err != nil {
		return false
	}
	to, err := netip.ParseAddrPort(nc.LocalAddr().String())
	return from.Addr().Unmap().IsLoopback() || err == nil && from.Addr() == to.Addr()
}

// DialNode connects with another node. With tls-require = "none", a node that does not speak TLS yet gets a plain
// connection.
func (tr *Trust) DialNode(ctx context.Context, addr string) (net.Conn, error) {
	keys := tr.keys.Load()
	if keys == nil {
		return tr.dialPlain(ctx, addr)
	}
	nc, err := tr.Dial(ctx, addr)
	if err != nil {
		return nil, err
	}
	t, err := keys.Dial(ctx, nc)
	if err == nil {
		return t, nil
	}
	if tr.Settings().TLSRequire == config.RequireNone && ctx.Err() == nil && !errors.Is(err, secure.ErrRevoked) {
		tr.Logger.Warn("a connection to another node is not encrypted", "addr", addr, "err", err) // with tls-require = "tls" it would be unreachable
		return tr.dialPlain(ctx, addr)
	}
	return nil, err
}

// Problems returns what is wrong with the certificate of this node, or will be soon, and with the file of the secret. Kafka
// clients are told to connect to kafkaAddr.
func (tr *Trust) Problems(kafkaAddr string) []string {
	return append(tr.troubleWithKeys(kafkaAddr), tr.troubleWithSecret()...)
}

func (tr *Trust) troubleWithKeys(kafkaAddr string) (out []string) {
	keys, now := tr.keys.Load(), tr.Clock.Time()
	if keys == nil {
		return nil
	}
	if host, _, err := net.SplitHostPort(kafkaAddr); err == nil && keys.Covers(host) != nil {
		out = append(out, fmt.Sprintf("the certificate of this node is not for %s, which Kafka clients are told to connect to, and most will refuse it: make one for it (edgectl cert NAME %s), or set kafka-advertise to what it is for", host, host))
	}
	const do = "make a new one and reload (systemctl reload edged)"
	switch left := keys.Until().Sub(now); {
	case now.IsZero():
	case left <= 0:
		out = append(out, fmt.Sprintf("the certificate of this node has ended on %s, and others refuse it: %s", keys.Until().Format(time.DateOnly), do))
	case left < endsSoon:
		out = append(out, fmt.Sprintf("the certificate of this node ends on %s: %s", keys.Until().Format(time.DateOnly), do))
	}
	return out
}
