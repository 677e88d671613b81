package trust

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"time"

	"edged/node/config"
	"edged/record"
	"edged/transport"
	"edged/transport/peer"
	"edged/transport/secure"
)

// LoadKeys reads the certificates that the settings name.
func (tr *Trust) LoadKeys(cfg config.Config) (*secure.Keys, error) {
	keys, err := cfg.Keys(tr.certs.Now)
	if keys != nil {
		keys.Under(&tr.guard)
	}
	return keys, err
}

// UseKeys sets the certificates for new connections. It also closes the open plaintext connections between nodes, which
// would otherwise never be upgraded.
func (tr *Trust) UseKeys(keys *secure.Keys) {
	tr.keys.Store(keys)
	if tr.KeysChanged != nil {
		tr.KeysChanged()
	}
	tr.logCertificate()
	if tr.nodeKeys() != nil && tr.peers != nil {
		for _, s := range tr.peers.Peers() {
			if !s.Up {
				tr.unlinked.Store(s.Node, time.Now())
			}
		}
		tr.peers.Renew(func(nc net.Conn) bool { return encrypted(nc) == nil })
	}
}

// maxHandshake is longer than any handshake between nodes.
const maxHandshake = 30 * time.Second

// renewMissed closes a new plaintext session once if its handshake may have begun before UseKeys, which missed it then.
func (tr *Trust) renewMissed(id record.NodeID) {
	v, _ := tr.unlinked.LoadAndDelete(id)
	if at, ok := v.(time.Time); ok && time.Since(at) < maxHandshake {
		missed := tr.peers.Conn(id)
		tr.peers.Renew(func(nc net.Conn) bool { return nc == missed && encrypted(nc) == nil })
	}
}

// endUnproven closes the sessions without any proof if the cluster has users. The first user ends the open sessions, but
// not one whose handshake is under way.
func (tr *Trust) endUnproven() {
	if !tr.View.Picture().Policy().Closed() {
		return
	}
	tr.peers.Renew(func(nc net.Conn) bool {
		if c, ok := nc.(*transport.Conn); ok {
			nc = c.Conn
		}
		_, hasSecret := nc.(*provenConn)
		return !hasSecret && encrypted(nc) == nil
	})
}

// nodeKeys returns the current certificates if this node has one to present to other nodes, or else nil.
func (tr *Trust) nodeKeys() *secure.Keys {
	if keys := tr.keys.Load(); keys != nil && keys.Own() != nil {
		return keys
	}
	return nil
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
// Connections from this machine may be plaintext: they cross no network, and edgectl on a node needs no certificates.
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
	if string(first[:]) == peer.Magic { // AcceptPeer tells other nodes the reason
		return nc, nil
	}
	return acceptPlain(nc, require)
}

// SecureClient is Secure for the ports of Kafka and MQTT, which nodes do not use.
func (tr *Trust) SecureClient(ctx context.Context, first [4]byte, nc net.Conn) (net.Conn, error) {
	keys := tr.keys.Load()
	if keys == nil {
		return nc, nil
	}
	require := tr.Settings().TLSRequire
	if secure.IsTLS(first) {
		return keys.AcceptClient(ctx, nc, require == config.RequireCert)
	}
	return acceptPlain(nc, require)
}

// CheckCertificate returns an error if tls-require demands a certificate that a connection has not shown. It is for the
// HTTP port, which accepts every connection because health checks have no certificate.
func (tr *Trust) CheckCertificate(nc net.Conn) error {
	if tr.Settings().TLSRequire != config.RequireCert || isLocal(nc) {
		return nil
	}
	if t := encrypted(nc); t != nil && len(t.ConnectionState().PeerCertificates) > 0 {
		return nil
	}
	return fmt.Errorf("%w, and other machines need one here (tls-require = %q); use https:// with a certificate of "+
		"`edgectl cert --client NAME`, or set tls-require = %q", secure.ErrNoCertificate, config.RequireCert, config.RequireTLS)
}

func acceptPlain(nc net.Conn, require string) (net.Conn, error) {
	if !mayBePlain(nc, require) {
		return nil, fmt.Errorf("%w, and this node takes others with TLS only (tls-require = %q)", secure.ErrPlain, require)
	}
	return nc, nil
}

func mayBePlain(nc net.Conn, require string) bool {
	return require == config.RequireNone || isLocal(nc)
}

// isLocal reports whether the other end is on this machine, whichever of its addresses it used.
func isLocal(nc net.Conn) bool {
	from, err := netip.ParseAddrPort(nc.RemoteAddr().String())
	if err != nil {
		return false
	}
	to, err := netip.ParseAddrPort(nc.LocalAddr().String())
	return from.Addr().Unmap().IsLoopback() || err == nil && from.Addr() == to.Addr()
}

// Problems returns the current and imminent problems of this node's certificates and of the secret file. kafkaAddr is
// the advertised Kafka address.
func (tr *Trust) Problems(kafkaAddr string) []string {
	return slices.Concat(tr.certificateProblems(kafkaAddr), tr.certs.Problems(), tr.secretProblems())
}

func (tr *Trust) certificateProblems(kafkaAddr string) (out []string) {
	keys := tr.keys.Load()
	if keys == nil {
		return nil
	}
	if host, _, err := net.SplitHostPort(kafkaAddr); err == nil && keys.Covers(host) != nil {
		out = append(out, fmt.Sprintf("the certificate of this node is not for %s, which Kafka clients are told to connect to, and most will refuse it: make one for it (edgectl cert NAME %s), or set kafka-advertise to what it is for", host, host))
	}
	if text := tr.notNodeText(); text != "" && tr.hasPeers() {
		out = append(out, text)
	}
	return out
}

// hasPeers reports whether the cluster has other nodes, or the settings expect some.
func (tr *Trust) hasPeers() bool {
	return tr.Settings().ExpectsPeers() || len(tr.View.Picture().NodesSorted()) > 1
}

// notNodeText says why other nodes refuse the certificate of this node and what to do; "" if they accept it.
func (tr *Trust) notNodeText() string {
	keys := tr.nodeKeys()
	if keys == nil {
		return ""
	}
	switch err := keys.CheckNode(); {
	case err == nil:
		return ""
	case errors.Is(err, secure.ErrNotNode):
		return fmt.Sprintf("other nodes will refuse the certificate in tls-cert: %v. tls-node-name lists all nodes, on each node; reload after the change", err)
	default:
		return fmt.Sprintf("other nodes will refuse the certificate in tls-cert: %v. Name it in tls-server-cert, which is for clients only; edgectl cert makes one for a node", err)
	}
}

// Warnings returns the problems that matter only once a second node joins.
func (tr *Trust) Warnings() []string {
	if text := tr.notNodeText(); text != "" && !tr.hasPeers() {
		return []string{text}
	}
	return nil
}

// logCertificate warns if other nodes refuse the certificate of this node.
func (tr *Trust) logCertificate() {
	if text := tr.notNodeText(); text != "" {
		tr.Logger.Warn(text)
	}
}
