//go:build !linux

package transport

import "net"

// pacer needs Linux.
type pacer struct{}

func newPacer(net.Conn) *pacer { return nil }
func (*pacer) adjust()         {}
func (*pacer) end()            {}

func limitUnsent(net.Conn, int) {}
