package wiring

import (
	"path/filepath"

	"edged/node/repair/split"
)

// tlsForAdvice returns what this node requires of edgectl on other machines, and the files that edgectl can use on this
// machine. It returns nil before the ports are open.
func (n *Node) tlsForAdvice() *split.TLS {
	if n.ports.trust == nil {
		return nil
	}
	demand := n.ports.trust.ClientDemand()
	cfg := n.ports.trust.Settings()
	return &split.TLS{
		Required:         demand.TLS,
		NeedsCertificate: demand.Certificate,
		CA:               absoluteFile(cfg.TLSCA),
		Cert:             absoluteFile(cfg.TLSCert),
		Key:              absoluteFile(cfg.TLSKey),
	}
}

// absoluteFile returns the file of a setting as a command in any directory can name it, or "" if there is no file.
func absoluteFile(path string) string {
	absolute, err := filepath.Abs(path)
	if path == "" || err != nil {
		return path
	}
	return absolute
}
