package secure

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"net"
	"slices"
)

// Narrowing returns a certificate in DER, with the key of own and with fewer names, for a client that begins a
// handshake. It returns nil if the client is to get own itself.
type Narrowing func(own *x509.Certificate, hello *tls.ClientHelloInfo) []byte

// NarrowFor lets AcceptBrowser show a narrowed certificate in place of Own. It is called before the first connection.
func (k *Keys) NarrowFor(narrow Narrowing) { k.narrow = narrow }

// AcceptBrowser is AcceptClient for a port that browsers use.
func (k *Keys) AcceptBrowser(ctx context.Context, nc net.Conn, cert bool) (*Conn, error) {
	return k.handshake(ctx, k.browserPort.server(nc, cert))
}

// chooseForBrowser is choose for AcceptBrowser.
func (k *Keys) chooseForBrowser(hello *tls.ClientHelloInfo) *tls.Certificate {
	chosen := choose(hello.ServerName, slices.Concat(k.served, k.own))
	if chosen == nil || chosen.Leaf != k.Own() || k.narrow == nil {
		return chosen
	}
	if der := k.narrow(chosen.Leaf, hello); der != nil {
		return &tls.Certificate{Certificate: [][]byte{der}, PrivateKey: chosen.PrivateKey}
	}
	return chosen
}
