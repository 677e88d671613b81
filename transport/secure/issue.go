package secure

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/asn1"
	"encoding/pem"
	"errors"
	"net"
	"net/url"
	"strings"
	"time"
)

// Pair is a certificate and its key, both in PEM.
type Pair struct{ Cert, Key []byte }

// Request is what a certificate is made for.
type Request struct {
	Name  string    // for people
	Hosts []string  // names and addresses at which Kafka's clients look for it
	Node  bool      // it is a node's and may serve; without it the certificate is for a client
	From  time.Time // when it is made; it is valid from an hour before on, for those whose clocks are behind
	Until time.Time
}

// clocksBehind is how far a clock may be behind that of the authority.
const clocksBehind = time.Hour

// A certificate says when it was made by the period in which its key is used (RFC 3280, 4.2.1.4).
var keyPeriodID = asn1.ObjectIdentifier{2, 5, 29, 16}

type keyPeriod struct {
	From  time.Time `asn1:"generalized,optional,tag:0"`
	Until time.Time `asn1:"generalized,optional,tag:1"`
}

// Made returns when a certificate was made. One from elsewhere may not say so: then it is when it becomes valid.
func Made(c *x509.Certificate) time.Time {
	for _, e := range c.Extensions {
		var p keyPeriod
		if !e.Id.Equal(keyPeriodID) {
			continue
		}
		if _, err := asn1.Unmarshal(e.Value, &p); err == nil && p.From.After(c.NotBefore) {
			return p.From
		}
	}
	return c.NotBefore
}

// NewAuthority makes the authority of one cluster.
func NewAuthority(name string, from, until time.Time) (Pair, error) {
	c := template(name, from, until)
	c.IsCA, c.BasicConstraintsValid, c.MaxPathLenZero = true, true, true
	c.KeyUsage = x509.KeyUsageCertSign | x509.KeyUsageCRLSign
	return sign(c, nil, nil)
}

// Issue makes a certificate that the authority stands for. It ends no later than the authority.
func (authority Pair) Issue(r Request) (Pair, error) {
	a, err := tls.X509KeyPair(authority.Cert, authority.Key)
	if err != nil {
		return Pair{}, err
	}
	key, ok := a.PrivateKey.(*ecdsa.PrivateKey)
	if !a.Leaf.IsCA || !ok {
		return Pair{}, errors.New("that is no authority which edgectl has made")
	}
	if r.Until.After(a.Leaf.NotAfter) {
		r.Until = a.Leaf.NotAfter
	}
	made, err := asn1.Marshal(keyPeriod{From: r.From.UTC()})
	if err != nil {
		return Pair{}, err
	}
	c := template(r.Name, r.From.Add(-clocksBehind), r.Until)
	if strings.EqualFold(r.Name, a.Leaf.Subject.CommonName) { // OpenSSL would take the certificate for a self-signed one
		c.Subject.OrganizationalUnit = []string{"member"}
	}
	c.ExtraExtensions = []pkix.Extension{{Id: keyPeriodID, Value: made}}
	c.KeyUsage = x509.KeyUsageDigitalSignature
	c.ExtKeyUsage = []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth}
	if r.Node {
		c.ExtKeyUsage = append(c.ExtKeyUsage, x509.ExtKeyUsageServerAuth)
		c.URIs = []*url.URL{&nodeURI}
	}
	for _, h := range r.Hosts {
		if ip := net.ParseIP(h); ip != nil {
			c.IPAddresses = append(c.IPAddresses, ip)
		} else {
			c.DNSNames = append(c.DNSNames, h)
		}
	}
	return sign(c, a.Leaf, key)
}

func template(name string, from, until time.Time) *x509.Certificate {
	return &x509.Certificate{Subject: pkix.Name{CommonName: name}, NotBefore: from, NotAfter: until}
}

// sign makes the key for c, and signs c with that of its parent; without one c signs itself.
func sign(c, parent *x509.Certificate, by *ecdsa.PrivateKey) (p Pair, err error) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return p, err
	}
	if parent == nil {
		parent, by = c, key
	}
	cert, err := x509.CreateCertificate(rand.Reader, c, parent, key.Public(), by)
	if err != nil {
		return p, err
	}
	der, err := x509.MarshalPKCS8PrivateKey(key)
	if err != nil {
		return p, err
	}
	p.Cert = pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: cert})
	p.Key = pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: der})
	return p, nil
}
