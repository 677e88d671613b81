package trust

import (
	"crypto/tls"
	"crypto/x509"
	"net"
	"strings"
	"sync"

	"edged/internal/access/pairing"
	"edged/transport/secure"
)

// narrowing returns the secure.Narrowing of one certificate; see pairing.Keyring.Narrow. It signs once for each name.
func (tr *Trust) narrowing() secure.Narrowing {
	var signed sync.Map // DER by dialed name
	return func(own *x509.Certificate, hello *tls.ClientHelloInfo) []byte {
		dialed := strings.ToLower(hello.ServerName)
		isUnknownName := dialed != "" && own.VerifyHostname(dialed) != nil
		// A client names no address that it has dialed. From outside, it may have dialed the router's public address.
		mayBePublic := dialed == "" && (!isPrivate(hello.Conn.LocalAddr()) || !isPrivate(hello.Conn.RemoteAddr()))
		if isUnknownName || mayBePublic {
			return nil
		}
		if der, found := signed.Load(dialed); found {
			return der.([]byte)
		}
		der, err := tr.Narrow(own, dialed)
		if err != nil { // The node has no key to sign with. Clients without constraints accept own.
			return nil
		}
		signed.Store(dialed, der)
		return der
	}
}

func isPrivate(addr net.Addr) bool {
	tcp, isTCP := addr.(*net.TCPAddr)
	return isTCP && pairing.IsPrivate(tcp.IP)
}
