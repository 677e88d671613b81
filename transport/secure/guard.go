package secure

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"sync"
)

// ErrRevoked is for a certificate that is valid but revoked.
var ErrRevoked = errors.New("the certificate was revoked")

// Guard ends the connections of those whose certificate is revoked while they are connected.
type Guard struct {
	// Revoked reports whether a certificate is revoked. It is asked in each handshake, and must not block.
	Revoked func(*x509.Certificate) bool

	mu   sync.Mutex
	open map[*Conn]*x509.Certificate // what the other side showed
}

// Look closes the connections whose certificate is revoked now, and returns their number.
func (g *Guard) Look() (ended int) { return len(g.EndRevoked()) }

// EndRevoked closes the connections whose certificate is revoked now, and returns the certificate of each.
func (g *Guard) EndRevoked() (ended []*x509.Certificate) {
	g.mu.Lock()
	defer g.mu.Unlock()
	for c, cert := range g.open {
		if g.Revoked(cert) {
			_ = c.NetConn().Close() // the reader of c fails, and closes c
			ended = append(ended, cert)
		}
	}
	return ended
}

func (g *Guard) check(cert *x509.Certificate) error {
	if g != nil && g.Revoked(cert) {
		return fmt.Errorf("%w (%s)", ErrRevoked, cert.Subject.CommonName)
	}
	return nil
}

// watch registers the connection of a finished handshake. It checks the certificate again, because a revocation and its
// Look may have come since the handshake.
func (g *Guard) watch(t *tls.Conn) (*Conn, error) {
	c := &Conn{Conn: t}
	shown := t.ConnectionState().PeerCertificates
	if g == nil || len(shown) == 0 {
		return c, nil
	}
	c.guard = g
	g.mu.Lock()
	if g.open == nil {
		g.open = map[*Conn]*x509.Certificate{}
	}
	g.open[c] = shown[0]
	g.mu.Unlock()
	if err := g.check(shown[0]); err != nil {
		_ = c.Close()
		return nil, err
	}
	return c, nil
}

func (g *Guard) forget(c *Conn) {
	if g != nil {
		g.mu.Lock()
		delete(g.open, c)
		g.mu.Unlock()
	}
}
