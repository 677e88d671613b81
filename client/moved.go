package client

import (
	"errors"

	"edged/record"
)

var errAddressMoved = errors.New("the address now belongs to another node")

// hasLostAddress reports whether an answer redirects the client to another node at the address of this connection. A
// connection through a relay or a Unix socket outlasts a change of addresses, and then leads to the wrong node.
func (cn *conn) hasLostAddress(answer error) bool {
	redirect, isRedirect := errors.AsType[*record.NotLeaderError](answer)
	return isRedirect && redirect.Addr == cn.peer.addr && redirect.Leader != cn.info.Node
}
