package addrholder

import (
	"net/netip"

	"edged/internal/base/sharedaddr"

	"golang.org/x/sys/unix"
)

// tickleBufferBytes has room for all segments of one report, which may wait for the answers to ARP.
const tickleBufferBytes = len(guesses) * sharedaddr.MaxTickles << 10

// tickle sends each connection a tickleSegment with each of the guesses. It does not wait.
func tickle(from netip.Addr, connections []sharedaddr.Connection) error {
	fd, err := unix.Socket(unix.AF_INET, unix.SOCK_RAW|unix.SOCK_CLOEXEC|unix.SOCK_NONBLOCK, unix.IPPROTO_TCP)
	if err != nil {
		return err
	}
	defer func() { _ = unix.Close(fd) }() // The kernel sends the segments all the same.
	if err := unix.Bind(fd, &unix.SockaddrInet4{Addr: from.As4()}); err != nil {
		return err
	}
	_ = unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_SNDBUFFORCE, tickleBufferBytes) // The default suits most sites.
	// Any guess reaches a client that is not behind connection tracking. So all connections get the first guess before
	// any connection gets the second, and a full queue on the way does not keep four segments for a few clients only.
	for _, g := range guesses {
		for _, c := range connections {
			to := &unix.SockaddrInet4{Addr: c.Client().Addr().As4()}
			// After an error the node asks again, and the other clients must not wait.
			_ = unix.Sendto(fd, tickleSegment(from, c, g), 0, to)
		}
	}
	return nil
}
