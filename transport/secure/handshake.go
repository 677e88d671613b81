package secure

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"time"
)

var (
	// ErrNoCertificate is for somebody who showed none and needs one.
	ErrNoCertificate = errors.New("no certificate was shown")
	// ErrPlain is for somebody who does not speak TLS and has to.
	ErrPlain = errors.New("the connection is not encrypted")
)

// goodbye is how long Close takes at most, to say so. crypto/tls would wait five seconds for somebody who takes
// nothing, and with it whoever gives a frozen node up.
const goodbye = 100 * time.Millisecond

// Conn is a connection under TLS.
type Conn struct {
	*tls.Conn
	guard *Guard // that knows it, or nil
}

// Close ends it.
func (c *Conn) Close() error {
	c.guard.forget(c)
	hurry := time.AfterFunc(goodbye, func() { _ = c.NetConn().Close() })
	defer hurry.Stop()
	return c.Conn.Close()
}

// sessions is how many nodes a client remembers to shake hands with them more quickly.
const sessions = 32

// IsTLS tells by the first bytes of a connection that it begins with a TLS handshake (RFC 8446, section 5.1).
func IsTLS(first [4]byte) bool { return first[0] == 22 && first[1] == 3 }

// Accept is the server's side of the handshake, which ctx bounds. A certificate that the client shows has to be
// good; one is needed if cert is set. nc is closed if that fails.
func (k *Keys) Accept(ctx context.Context, nc net.Conn, cert bool) (*Conn, error) {
	if cert {
		return k.shake(ctx, tls.Server(nc, k.strict))
	}
	return k.shake(ctx, tls.Server(nc, k.server))
}

// Dial is the client's side of the handshake with a node, which ctx bounds. nc is closed if it fails.
func (k *Keys) Dial(ctx context.Context, nc net.Conn) (*Conn, error) {
	return k.shake(ctx, tls.Client(nc, k.client))
}

// configure makes what all handshakes go by, once: with it a client that comes again needs only half of one.
func (k *Keys) configure() {
	k.server = &tls.Config{
		MinVersion: tls.VersionTLS13, Certificates: k.own, ClientAuth: tls.RequestClientCert, ClientCAs: k.roots,
		VerifyConnection: func(s tls.ConnectionState) error {
			if len(s.PeerCertificates) == 0 {
				return nil
			}
			return k.verify(s.PeerCertificates, x509.ExtKeyUsageClientAuth)
		},
	}
	k.strict = k.server.Clone()
	k.strict.ClientAuth = tls.RequireAnyClientCert
	k.client = &tls.Config{
		MinVersion: tls.VersionTLS13, Certificates: k.own, ClientSessionCache: tls.NewLRUClientSessionCache(sessions),
		InsecureSkipVerify: true, // the name is not looked at, for the reason in doc.go; VerifyConnection looks at all else
		VerifyConnection: func(s tls.ConnectionState) error {
			return k.verify(s.PeerCertificates, x509.ExtKeyUsageServerAuth)
		},
	}
}

func (k *Keys) shake(ctx context.Context, c *tls.Conn) (*Conn, error) {
	if err := c.HandshakeContext(ctx); err != nil {
		_ = c.Close() // the handshake's error is the one that tells something
		return nil, explain(err)
	}
	return k.guard.watch(c)
}

// explain puts in front of what crypto/tls says what it means here.
func explain(err error) error {
	var plain tls.RecordHeaderError
	var unknown x509.UnknownAuthorityError
	var alert *net.OpError
	switch {
	case errors.As(err, &plain):
		return fmt.Errorf("the other side speaks no TLS, it may lack a certificate: %w", err)
	case errors.As(err, &unknown):
		return fmt.Errorf("the other side's certificate is of no authority in tls-ca: %w", err)
	case errors.As(err, &alert) && alert.Op == "remote error":
		return fmt.Errorf("the other side does not take the certificate: it has ended or was revoked, or the tls-ca there is another: %w", err)
	}
	return err
}

// Name is the name in the certificate of the other end, "" if it shows none.
func (c *Conn) Name() string {
	if shown := c.ConnectionState().PeerCertificates; len(shown) > 0 {
		return shown[0].Subject.CommonName
	}
	return ""
}

// IsNode reports whether the client at the other end of a connection that Accept made may be a node: it showed a
// certificate that is good for serving too.
func (k *Keys) IsNode(c *Conn) error {
	shown := c.ConnectionState().PeerCertificates
	if len(shown) == 0 {
		return ErrNoCertificate
	}
	if err := k.verify(shown, x509.ExtKeyUsageServerAuth); err != nil {
		return fmt.Errorf("%q shows a certificate that is not a node's: %w", shown[0].Subject.CommonName, err)
	}
	return nil
}
