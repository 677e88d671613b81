package trust

import (
	"context"
	"errors"
	"fmt"
	"net"

	"edged/transport/peer"
	"edged/transport/secure"
)

// AcceptPeer authenticates and accepts the connection of another node.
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
	case keys != nil && t != nil && (!tr.Closed() || errors.Is(keys.IsNode(t), secure.ErrNotNode)):
		return keys.IsNode(t)
	case tr.Closed():
		return errNoProof
	case keys == nil:
		return nil
	case !tr.Settings().NodesMayBePlain() && !isLocal(nc):
		return secure.ErrPlain
	}
	return nil
}

// DialNode connects with another node. With tls-require = "none", a node that does not speak TLS yet gets a plain
// connection.
func (tr *Trust) DialNode(ctx context.Context, addr string) (net.Conn, error) {
	keys := tr.nodeKeys()
	if keys == nil {
		return tr.dialPlain(ctx, addr)
	}
	nc, err := tr.Dial(ctx, addr)
	if err != nil {
		return nil, err
	}
	t, err := keys.DialNode(ctx, nc)
	if err == nil {
		return t, nil
	}
	if tr.Settings().NodesMayBePlain() && ctx.Err() == nil && !errors.Is(err, secure.ErrRevoked) {
		tr.Logger.Warn("a connection to another node is not encrypted", "addr", addr, "err", err) // with tls-require = "tls" it would be unreachable
		return tr.dialPlain(ctx, addr)
	}
	return nil, err
}
