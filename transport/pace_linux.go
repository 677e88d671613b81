package transport

import (
	"net"
	"syscall"

	"golang.org/x/sys/unix"
)

// pacer limits the bytes that a socket has in flight, by the size of its send buffer. The limit follows the round trip.
// A failure only costs delay, so none is reported.
type pacer struct {
	raw    syscall.RawConn
	flight int
}

// newPacer returns nil for a connection without a socket.
func newPacer(nc net.Conn) *pacer {
	nc = Unwrap(nc)
	if t, ok := nc.(Encrypted); ok {
		nc = t.NetConn()
	}
	sc, ok := nc.(syscall.Conn)
	if !ok {
		return nil
	}
	raw, err := sc.SyscallConn()
	if err != nil {
		return nil
	}
	return &pacer{raw: raw}
}

// adjust is called before each chunk.
func (p *pacer) adjust() {
	_ = p.raw.Control(func(fd uintptr) {
		info, err := unix.GetsockoptTCPInfo(int(fd), unix.IPPROTO_TCP, unix.TCP_INFO)
		if err != nil {
			return
		}
		p.flight = nextFlight(p.flight, info.Min_rtt, info.Rtt)
		_ = unix.SetsockoptInt(int(fd), unix.SOL_SOCKET, unix.SO_SNDBUF, p.flight/2) // the kernel doubles it
	})
}

// end lifts the limit. Linux 5.14 and later then size the buffer themselves again.
func (p *pacer) end() {
	if p.flight == 0 {
		return
	}
	_ = p.raw.Control(func(fd uintptr) {
		_ = unix.SetsockoptInt(int(fd), unix.SOL_SOCKET, unix.SO_SNDBUF, maxFlight/2)
		_ = unix.SetsockoptInt(int(fd), unix.SOL_SOCKET, unix.SO_BUF_LOCK, 0)
	})
}

// limitUnsent bounds the bytes that wait in the kernel. Linux otherwise wakes a writer only when a third of the send
// buffer is free. On a slow link that takes minutes, and the write of the next chunk would time out.
func limitUnsent(nc net.Conn, bytes int) {
	if p := newPacer(nc); p != nil {
		_ = p.raw.Control(func(fd uintptr) { _ = unix.SetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_NOTSENT_LOWAT, bytes) })
	}
}
