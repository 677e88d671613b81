//go:build !linux

package transport

import "net"

// isClosedByPeer cannot tell on this system, so the handshake of a client that has left is computed too.
func isClosedByPeer(net.Conn) (isClosed bool, err error) { return false, nil }
