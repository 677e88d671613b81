package transport

import (
	"net"

	"golang.org/x/sys/unix"
)

// isClosedByPeer reports whether the peer has closed a TCP connection, also if bytes before the close are unread. It
// fails with net.ErrClosed if this side has closed the connection.
func isClosedByPeer(nc net.Conn) (isClosed bool, err error) {
	tcp, isTCP := nc.(*net.TCPConn)
	if !isTCP {
		return false, nil
	}
	raw, err := tcp.SyscallConn()
	if err != nil {
		return false, err
	}
	err = raw.Control(func(fd uintptr) {
		// After an error of poll the handshake goes on, and its next read finds the close.
		ready, _ := unix.Poll([]unix.PollFd{{Fd: int32(fd), Events: unix.POLLRDHUP}}, 0)
		isClosed = ready > 0
	})
	return isClosed, err
}
