package wiring

import (
	"context"
	"errors"
	"net"

	"edged/internal/login"
	"edged/internal/network/bind"
	"edged/internal/rights"
	"edged/node/security/certs"
	"edged/transport/rpc"
	"edged/transport/secure/keyfile"
)

const callCertificates = rpc.Call[rpc.Nothing, []certs.Entry](rpc.Certificates)

func (n *Node) certs() *certs.Inventory { return n.ports.trust.Certificates() }

func (n *Node) ownCertificates(rpc.Nothing) []certs.Entry {
	n.certs().Refresh()
	return n.certs().Entries()
}

// allCertificates handles certs.List.
func (n *Node) allCertificates(ctx context.Context, _ struct{}) (certs.Listing, error) {
	all := certs.Listing{Certificates: []certs.Entry{}}
	add := func(node string, entries []certs.Entry) {
		for _, e := range entries {
			e.Node = node
			all.Certificates = append(all.Certificates, e)
		}
	}
	add(n.view.OwnText(n.cfg.NodeName), n.ownCertificates(rpc.Nothing{}))
	for _, answer := range askOthers(ctx, n, callCertificates) {
		if answer.Err != nil {
			all.Unanswered = append(all.Unanswered, n.view.NodeText(answer.Node.ID))
		}
		add(n.view.NodeText(answer.Node.ID), answer.Value)
	}
	add("", n.clientCertificates())
	return all, nil
}

// clientCertificates describes the certificates of the ledger, and the revocations.
func (n *Node) clientCertificates() []certs.Entry {
	var revoked []certs.Revocation
	for _, r := range n.view.Picture().Revocations().Certificates {
		revoked = append(revoked, certs.Revocation(r))
	}
	return certs.OfCluster(n.view.Picture().Ledger().Known, revoked)
}

// handshake is the type of transport.Config.Secure.
type handshake = func(context.Context, [4]byte, net.Conn) (net.Conn, error)

// auditCertificates makes an event of each certificate that a port refuses.
func (n *Node) auditCertificates(protocol string, secure handshake) handshake {
	return func(ctx context.Context, first [4]byte, nc net.Conn) (net.Conn, error) {
		secured, err := secure(ctx, first, nc)
		if refused, ok := errors.AsType[*keyfile.RefusedError](err); ok {
			n.ports.auth.Refused(rights.Who{Host: login.HostOf(nc.RemoteAddr())}, "could not connect to %s port %d: %.400s",
				protocol, bind.PortOf(nc.LocalAddr()), refused.Error())
		}
		return secured, err
	}
}
