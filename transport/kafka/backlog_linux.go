package kafka

import (
	"net"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// kernelTick is the longest step of the clock in TCP_INFO.
const kernelTick = 10 * time.Millisecond

// inBacklog returns for how long a new connection has waited for this process. The kernel accepts connections and their
// requests while the process is frozen. Nothing is sent yet, so the time since the last send is that since the handshake.
// With TLS the last send is part of its handshake, which also precedes the first request.
func inBacklog(nc net.Conn) (waited time.Duration) {
	socket, ok := nc.(syscall.Conn)
	if !ok {
		return 0
	}
	raw, err := socket.SyscallConn()
	if err != nil {
		return 0
	}
	_ = raw.Control(func(fd uintptr) { // it fails only if the connection is closed
		if info, err := unix.GetsockoptTCPInfo(int(fd), unix.IPPROTO_TCP, unix.TCP_INFO); err == nil {
			waited = max(0, time.Duration(info.Last_data_sent)*time.Millisecond-kernelTick)
		}
	})
	return waited
}
