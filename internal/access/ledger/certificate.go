package ledger

import (
	"bytes"
	"crypto/ecdsa"
	"crypto/rand"
	"crypto/sha256"
	"crypto/x509"
	"encoding/base64"
	"net/url"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"

	"edged/record"
)

// A countersignature is the alternative name edged://countersigned/SIGNATURE, which clients ignore. A chain cannot take
// its place, because the authorities that devices have permit no intermediate.
const scheme, countersignedHost = "edged", "countersigned"

// Entry returns what the Ledger records of a node's certificate, or of a client's if node is 0.
func Entry(c *x509.Certificate, node record.NodeID) Certificate {
	k := Certificate{Sum: sha256.Sum256(c.Raw), Node: node}
	if node != 0 {
		k.Sum = sha256.Sum256(c.RawSubjectPublicKeyInfo)
	}
	if name := c.Subject.CommonName; len(name) <= MaxNameBytes && utf8.ValidString(name) && !strings.ContainsFunc(name, unicode.IsControl) {
		k.Name = name
	}
	return k
}

// IsNodes reports whether a certificate is marked as a node's.
func IsNodes(c *x509.Certificate) bool {
	return slices.ContainsFunc(c.URIs, func(u *url.URL) bool { return u.Scheme == scheme })
}

func countersignedText(publicKey []byte) []byte {
	return append([]byte("the key of an edged node\x00"), publicKey...)
}

// Countersign returns the alternative name by which an authority confirms a node's public key, which is in PKIX form.
func Countersign(authority *ecdsa.PrivateKey, publicKey []byte) (*url.URL, error) {
	sum := sha256.Sum256(countersignedText(publicKey))
	signature, err := ecdsa.SignASN1(rand.Reader, authority, sum[:])
	return &url.URL{Scheme: scheme, Host: countersignedHost, Path: "/" + base64.RawURLEncoding.EncodeToString(signature)}, err
}

func (a Authority) countersigned(c *x509.Certificate) bool {
	ca, err := x509.ParseCertificate(a.Cert)
	return err == nil && slices.ContainsFunc(c.URIs[:min(len(c.URIs), MaxAuthorities+2)], func(u *url.URL) bool {
		signature, err := base64.RawURLEncoding.DecodeString(strings.TrimPrefix(u.Path, "/"))
		return err == nil && u.Host == countersignedHost &&
			ca.CheckSignature(x509.ECDSAWithSHA256, countersignedText(c.RawSubjectPublicKeyInfo), signature) == nil
	})
}

func (a Authority) signed(c *x509.Certificate) bool {
	ca, err := x509.ParseCertificate(a.Cert)
	return err == nil && bytes.Equal(c.RawIssuer, ca.RawSubject) && c.CheckSignatureFrom(ca) == nil
}
