package wiring

import (
	"context"
	"crypto/sha256"
	"crypto/x509"
	"errors"
	"net"
	"slices"

	"edged/internal/login"
	"edged/node/metadata"
	"edged/node/repair/split"
	"edged/transport/secure"
	"edged/transport/secure/keyfile"
)

// This file connects the inquiries of package split, by which a locked-out node learns of its removal.

// presentSecrets returns the sums of the cluster secrets that this node uses, the primary one first.
func (n *Node) presentSecrets() (sums []metadata.SecretSum) {
	file, err := n.live.Load().ClusterSecrets()
	if err != nil { // The start and each reload report a file that cannot be read.
		return nil
	}
	for _, key := range n.ports.trust.GossipKeys(file) {
		sums = append(sums, sha256.Sum256(key))
	}
	return sums
}

// secureNative applies the rules for TLS to the native port. An inquiry needs no TLS.
func (n *Node) secureNative(ctx context.Context, first [4]byte, nc net.Conn) (net.Conn, error) {
	if string(first[:]) == split.InquiryMagic {
		return nc, nil
	}
	secured, err := n.pairer.Secure(ctx, first, nc)
	refused, ok := errors.AsType[*keyfile.RefusedError](err)
	if ok && errors.Is(err, secure.ErrRevoked) && n.isOfFormerNode(refused.Cert) {
		n.split.SawRemoved(refused.Cert.Subject.CommonName, login.HostOf(nc.RemoteAddr()))
	}
	return secured, err
}

// isOfFormerNode reports whether a certificate is a node's, and no member that is away has its name.
func (n *Node) isOfFormerNode(c *x509.Certificate) bool {
	up := n.view.Up()
	awayMember := func(m *metadata.Node) bool { return m.Name == c.Subject.CommonName && !up[m.ID] }
	serves := slices.Contains(c.ExtKeyUsage, x509.ExtKeyUsageServerAuth)
	return serves && !slices.ContainsFunc(n.view.Picture().NodesSorted(), awayMember)
}

// serveInquiry answers a node that has not authenticated.
func (n *Node) serveInquiry(nc net.Conn) {
	host := login.HostOf(nc.RemoteAddr())
	door := split.Door{
		Host:    host,
		Local:   host == login.HostOf(nc.LocalAddr()),
		Open:    n.ports.trust.Keys() == nil && !n.ports.trust.Closed() && n.ports.trust.Caller(nc).Who.From.IsServed(),
		Paired:  n.live.Load().Paired("tls-cert"),
		Secrets: slices.Concat(n.presentSecrets(), n.view.Picture().Revocations().Replaced),
	}
	if err := n.split.ServeInquiry(nc, door); err != nil {
		n.log.Debug("an inquiry of another node failed", "from", nc.RemoteAddr(), "err", err)
	}
}

// dialNode opens a connection to another node. A node that can be reached again may refuse this node's credentials, which
// causes no event. So this wakes reconcile, which asks the members that are not connected.
func (n *Node) dialNode(ctx context.Context, addr string) (net.Conn, error) {
	nc, err := n.dialOther(ctx, addr)
	if err == nil && len(n.view.Up()) < len(n.view.Members(n.view.Picture())) {
		n.wake()
	}
	return nc, err
}

// askRemoved inquires at a member that is not connected, to learn whether this node was locked out. It reports whether
// that node counts this node as a member. It drops its errors, because most such members are just switched off.
func (n *Node) askRemoved(member split.Member) (isMember bool) {
	secrets := n.presentSecrets()
	hasCertificates := n.ports.trust.Keys() != nil
	if len(secrets) == 0 && !hasCertificates { // Nothing locks such a node out, so the handshake tells it.
		return false
	}
	ctx, cancel := context.WithTimeout(n.ctx, callTimeout)
	defer cancel()
	nc, err := n.dialOther(ctx, member.Addr)
	if err != nil {
		return false
	}
	if len(secrets) > 0 {
		return n.split.AskRemoved(nc, member, &secrets[0], false)
	}
	// Without a secret, the member's certificate proves the answer. This node shows none, since its own may be revoked.
	anonymous, err := secure.Load(secure.Files{CA: n.live.Load().TLSCA}, n.certs().Now)
	if err != nil {
		_ = nc.Close() // Nothing was sent.
		return false
	}
	encrypted, err := anonymous.Dial(ctx, nc)
	return err == nil && n.split.AskRemoved(encrypted, member, nil, n.ports.trust.IsProven(encrypted))
}
