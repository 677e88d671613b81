package trust

import (
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"slices"

	"edged/internal/login"
	"edged/internal/rights"
	"edged/internal/witness"
	"edged/node/metadata"
	"edged/transport"
	"edged/transport/peer"
	"edged/transport/secure"
)

var errWitnessRelay = errors.New("a witness may not forward clients; connect them to another node")

// identify decides who is a node, for every port and protocol. It returns rights.Node, rights.Witness, or why the other
// end is neither. rights.Nothing without an error means that the cluster asks nodes for no credential.
func (tr *Trust) identify(nc net.Conn) (rights.Proof, error) {
	c := tr.find(nc)
	r := tr.rules()
	r.hasUsers = tr.Closed() // While the users are not known, nobody new comes in without a proof.
	c.mu.Lock()
	tr.examine(c, r)
	by, err := r.identify(c.facts)
	c.mu.Unlock()
	if by != rights.Node || c.tls == nil {
		return by, err
	}
	var own *x509.Certificate
	if keys := tr.keys.Load(); keys != nil {
		own = keys.Own()
	}
	if isWitness(c.tls.ConnectionState().PeerCertificates[0], own, tr.View.Picture().NodesSorted()) {
		return rights.Witness, nil
	}
	return rights.Node, nil
}

// admitNode is identify for a connection that only nodes may use. The connection is held to that from now on.
func (tr *Trust) admitNode(nc net.Conn) (rights.Proof, error) {
	by, err := tr.identify(nc)
	if err != nil {
		return by, err
	}
	return by, tr.useFor(nc, forNodes)
}

// isWitness reports whether a node certificate is that of a witness: it has the mark, or a name that only witnesses have.
// The name of this node's own certificate says nothing, because nodes may share one.
func isWitness(c, own *x509.Certificate, nodes []*metadata.Node) bool {
	name := c.Subject.CommonName
	named := func(witness bool) bool {
		return slices.ContainsFunc(nodes, func(n *metadata.Node) bool { return n.Name == name && n.Witness == witness })
	}
	hasOwnName := own != nil && own.Subject.CommonName == name
	namesOnlyWitness := named(true) && !named(false) && !hasOwnName
	return witness.Marked(c) || namesOnlyWitness
}

// needsCertificates reports whether only a certificate makes a node. That holds once this node has one, except during the
// switch of a running cluster to TLS.
func (tr *Trust) needsCertificates() bool {
	return tr.nodeKeys() != nil && (!tr.nodesMayBePlain() || tr.switched.Load())
}

// nodesMayBePlain reports whether the settings and the cluster allow the switch of a running cluster to TLS.
func (tr *Trust) nodesMayBePlain() bool {
	return tr.Settings().NodesMayBePlain() && tr.clusterRequirement() == metadata.RequireNothing
}

// allSpeakTLS reports whether the cluster is complete, and every other node is connected by TLS.
func (tr *Trust) allSpeakTLS() bool {
	nodes := tr.View.Members(tr.View.Picture())
	return tr.View.CaughtUp() && len(nodes) >= tr.Settings().BootstrapExpect && !slices.ContainsFunc(nodes, func(n *metadata.Node) bool {
		return n.ID != tr.View.Self() && encrypted(tr.peers.Conn(n.ID)) == nil
	})
}

// IsProven reports whether the other end of a connection has authenticated as a node with every right. The certificate
// of a witness does not do that.
func (tr *Trust) IsProven(nc net.Conn) bool {
	by, _ := tr.identify(nc)
	return by == rights.Node
}

// Caller returns what the connection itself reveals about its peer.
func (tr *Trust) Caller(nc net.Conn) login.Caller {
	c := login.Caller{Private: encrypted(nc) != nil}
	if c.Who.By, _ = tr.identify(nc); c.Who.By == rights.Nothing && c.Private {
		if name := encrypted(nc).Name(); rights.CheckName(name) == nil {
			c.Who = tr.Policy().Bind(rights.Who{Name: name, By: rights.Certificate})
		}
	}
	c.Who.From = tr.find(nc).place
	return c
}

// AcceptPeer authenticates and accepts the connection of another node.
func (tr *Trust) AcceptPeer(nc net.Conn) {
	switch _, err := tr.admitNode(nc); {
	case err == nil:
		tr.peers.Accept(nc)
	case errors.Is(err, errUnwelcome):
		tr.peers.Refuse(nc, err)
	default:
		tr.peers.Refuse(nc, fmt.Errorf("%w (%v)", peer.ErrUnproven, err))
	}
}

// ForNodes returns a handler for connections on which another node forwards its clients' requests. That node is trusted
// to have authenticated them.
func (tr *Trust) ForNodes(handle transport.Handler) transport.Handler {
	return func(nc net.Conn) {
		by, err := tr.admitNode(nc)
		if by == rights.Witness {
			err = errWitnessRelay
		}
		if err != nil {
			tr.Logger.Warn("a connection for the clients of another node is refused", "from", nc.RemoteAddr(), "err", err)
			_ = nc.Close()
			return
		}
		handle(nc)
	}
}

// DialNode connects with another node. With tls-require = "none", a node that does not speak TLS yet gets a plain
// connection.
func (tr *Trust) DialNode(ctx context.Context, addr string) (net.Conn, error) {
	nc, err := tr.dialNode(ctx, addr)
	if err != nil {
		return nil, err
	}
	return tr.enter(nc, entrance{use: forNodes, dialed: true})
}

// dial opens a tracked connection.
func (tr *Trust) dial(ctx context.Context, addr string) (net.Conn, error) {
	nc, err := tr.Dial(ctx, addr)
	if err != nil {
		return nil, err
	}
	return tr.track(nc), nil
}

// dialNode is the handshake of DialNode.
func (tr *Trust) dialNode(ctx context.Context, addr string) (net.Conn, error) {
	keys := tr.nodeKeys()
	if keys == nil {
		return tr.dialPlain(ctx, addr)
	}
	nc, err := tr.dial(ctx, addr)
	if err != nil {
		return nil, err
	}
	t, err := keys.DialNode(ctx, nc)
	if err == nil {
		return t, nil
	}
	if !tr.needsCertificates() && ctx.Err() == nil && !errors.Is(err, secure.ErrRevoked) {
		tr.Logger.Warn("a connection to another node is not encrypted", "addr", addr, "err", err) // with tls-require = "tls" it would be unreachable
		return tr.dialPlain(ctx, addr)
	}
	return nil, err
}
