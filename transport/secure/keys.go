package secure

import (
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"os"
	"time"

	"edged/charset"
)

// maxFileBytes is far above any real file and keeps a mistaken path from filling the memory.
const maxFileBytes = 1 << 20

// Files name what Load reads, all in PEM. A client that shows no certificate has CA alone.
type Files struct {
	Cert string // the certificate, then those between it and the authority
	Key  string // of the certificate
	CA   string // the authorities whose certificates are believed
}

// FileError is a file that Load can do nothing with.
type FileError struct {
	Which string // cert, key or ca
	Err   error
}

func (e *FileError) Error() string { return e.Err.Error() }
func (e *FileError) Unwrap() error { return e.Err }

// Keys are what one side shows and what it believes. They do not change.
type Keys struct {
	own   []tls.Certificate // one or none
	roots *x509.CertPool
	since time.Time // when the newest of them began
	now   func() time.Time
	guard *Guard // nil: nothing is revoked

	server, strict, client *tls.Config
}

// Load reads the files. now is the time that certificates are held to; the zero time holds them to none. nil: the
// machine's. The error is a *FileError.
func Load(f Files, now func() time.Time) (*Keys, error) {
	if now == nil {
		now = time.Now
	}
	k := &Keys{now: now}
	ca, err := read("ca", f.CA)
	if err != nil {
		return nil, err
	}
	if k.roots, k.since, err = authorities(ca); err != nil {
		return nil, &FileError{"ca", fmt.Errorf("%s: %w", f.CA, err)}
	}
	if f.Cert == "" && f.Key == "" {
		k.configure()
		return k, nil
	}
	cert, err := read("cert", f.Cert)
	if err != nil {
		return nil, err
	}
	if err := isCertificate(cert); err != nil {
		return nil, &FileError{"cert", fmt.Errorf("%s: %w", f.Cert, err)}
	}
	key, err := read("key", f.Key)
	if err != nil {
		return nil, err
	}
	pair, err := tls.X509KeyPair(cert, key)
	if err != nil {
		return nil, &FileError{"key", fmt.Errorf("%s: %w", f.Key, err)}
	}
	k.own = []tls.Certificate{pair}
	k.configure()
	return k, nil
}

func read(which, path string) ([]byte, error) {
	if path == "" {
		return nil, &FileError{which, errors.New("is not set; a certificate, its key and the authority belong together")}
	}
	f, err := os.Open(path)
	if err != nil {
		return nil, &FileError{which, err}
	}
	defer f.Close()
	if st, err := f.Stat(); err == nil && which == "key" && st.Mode().Perm()&0o007 != 0 {
		return nil, &FileError{which, fmt.Errorf("%s can be read by every user of this machine; chmod 640 it", path)}
	}
	b, err := io.ReadAll(io.LimitReader(charset.NewReader(f), maxFileBytes+1))
	if err == nil && len(b) > maxFileBytes {
		err = fmt.Errorf("%s has more than %d KiB, which no certificate has", path, maxFileBytes>>10)
	}
	if err != nil {
		return nil, &FileError{which, err}
	}
	return b, nil
}

func isCertificate(b []byte) error {
	p, _ := pem.Decode(b)
	if p == nil {
		return errors.New("holds no PEM, which begins with -----BEGIN")
	}
	if p.Type != "CERTIFICATE" {
		return fmt.Errorf("begins with a %s and not with a certificate", p.Type)
	}
	_, err := x509.ParseCertificate(p.Bytes)
	return err
}

func authorities(b []byte) (_ *x509.CertPool, since time.Time, _ error) {
	if err := isCertificate(b); err != nil {
		return nil, since, err
	}
	pool := x509.NewCertPool()
	for {
		var p *pem.Block
		if p, b = pem.Decode(b); p == nil {
			return pool, since, nil
		}
		c, err := x509.ParseCertificate(p.Bytes)
		if err != nil {
			return nil, since, err
		}
		if !c.IsCA {
			return nil, since, fmt.Errorf("%q is the certificate of no authority", c.Subject.CommonName)
		}
		pool.AddCert(c)
		if c.NotBefore.After(since) {
			since = c.NotBefore
		}
	}
}

// Under lets a guard refuse and end connections. It is called before the first one.
func (k *Keys) Under(g *Guard) { k.guard = g }

// Own is the own certificate; nil without one.
func (k *Keys) Own() *x509.Certificate {
	if len(k.own) == 0 {
		return nil
	}
	return k.own[0].Leaf
}

// Until is when the own certificate ends; the zero time without one.
func (k *Keys) Until() time.Time {
	if len(k.own) == 0 {
		return time.Time{}
	}
	return k.own[0].Leaf.NotAfter
}

// Covers reports whether the own certificate is for a name or an address, as Kafka's clients look at it.
func (k *Keys) Covers(host string) error {
	if len(k.own) == 0 {
		return nil
	}
	return k.own[0].Leaf.VerifyHostname(host)
}

// Check says what other nodes will have against the own certificate, whatever the time is.
func (k *Keys) Check() error {
	if len(k.own) == 0 {
		return nil
	}
	chain := []*x509.Certificate{k.own[0].Leaf}
	for _, der := range k.own[0].Certificate[1:] {
		c, err := x509.ParseCertificate(der)
		if err != nil {
			return err
		}
		chain = append(chain, c)
	}
	return errors.Join(k.verifyAt(time.Time{}, chain, x509.ExtKeyUsageServerAuth), k.verifyAt(time.Time{}, chain, x509.ExtKeyUsageClientAuth))
}

// verify holds the certificates that the other side showed to the authorities.
//
// One that begins later than now is taken: a board without a clock starts in the past, and must find the others
// before it can learn the time. Nothing is won by showing such a one. One that has ended is refused.
func (k *Keys) verify(shown []*x509.Certificate, use x509.ExtKeyUsage) error {
	if err := k.verifyAt(k.now(), shown, use); err != nil {
		return err
	}
	return k.guard.check(shown[0])
}

func (k *Keys) verifyAt(now time.Time, shown []*x509.Certificate, use x509.ExtKeyUsage) error {
	o := x509.VerifyOptions{Roots: k.roots, Intermediates: x509.NewCertPool(), CurrentTime: now, KeyUsages: []x509.ExtKeyUsage{use}}
	for i, c := range shown {
		if i > 0 {
			o.Intermediates.AddCert(c)
		}
		if c.NotBefore.After(o.CurrentTime) {
			o.CurrentTime = c.NotBefore
		}
	}
	if k.since.After(o.CurrentTime) && k.since.Before(shown[0].NotAfter) {
		o.CurrentTime = k.since
	}
	_, err := shown[0].Verify(o)
	return err
}
