package ledger

import (
	"crypto/sha256"
	"crypto/x509"
	"net/url"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"

	"edged/record"
)

// uriScheme is the scheme of the subject alternative names that only the certificates of nodes have, such as
// edged://node.
const uriScheme = "edged"

// Entry returns the ledger's entry for the certificate of a node, or of a client if node is 0.
//
// The entry has no name if the metadata could not store the common name. The certificate is recorded all the same.
func Entry(cert *x509.Certificate, node record.NodeID) Certificate {
	entry := Certificate{Node: node}
	if entry.isClient() {
		entry.Sum = certificateSum(cert)
		entry.From = max(cert.NotBefore.Unix(), 0)
		entry.Until = max(cert.NotAfter.Unix(), 0)
	} else {
		entry.Sum = publicKeySum(cert)
	}
	if name := cert.Subject.CommonName; isStorableName(name) {
		entry.Name = name
	}
	return entry
}

// WithoutDates returns entries as releases before 0.6 store them.
func WithoutDates(entries []Certificate) []Certificate {
	entries = slices.Clone(entries)
	for i := range entries {
		entries[i].From, entries[i].Until = 0, 0
	}
	return entries
}

// certificateSum returns the Sum by which a client's certificate is known.
func certificateSum(cert *x509.Certificate) Sum { return sha256.Sum256(cert.Raw) }

// publicKeySum returns the Sum by which a node is known. A renewal of the node's certificate keeps this Sum.
func publicKeySum(cert *x509.Certificate) Sum { return sha256.Sum256(cert.RawSubjectPublicKeyInfo) }

// isStorableName reports whether the encoder of package metadata accepts a common name.
func isStorableName(name string) bool {
	return len(name) <= MaxNameBytes && utf8.ValidString(name) && !strings.ContainsFunc(name, unicode.IsControl)
}

// IsNodeCertificate reports whether a certificate is marked as a node's. It does not verify the certificate.
func IsNodeCertificate(cert *x509.Certificate) bool {
	return slices.ContainsFunc(cert.URIs, func(uri *url.URL) bool { return uri.Scheme == uriScheme })
}
