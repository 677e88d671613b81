//go:build !race

package transport

import (
	"syscall"
	"unsafe"
)

// shortCall is the most bytes that a system call copies without an announcement to the scheduler; see socket.
const shortCall = 16 << 10

func sysRead(fd int, b []byte) (int, error)  { return sysCopy(syscall.SYS_READ, fd, b) }
func sysWrite(fd int, b []byte) (int, error) { return sysCopy(syscall.SYS_WRITE, fd, b) }

func sysCopy(trap uintptr, fd int, b []byte) (int, error) {
	var n uintptr
	var errno syscall.Errno
	if len(b) <= shortCall {
		n, _, errno = syscall.RawSyscall(trap, uintptr(fd), uintptr(unsafe.Pointer(&b[0])), uintptr(len(b)))
	} else {
		n, _, errno = syscall.Syscall(trap, uintptr(fd), uintptr(unsafe.Pointer(&b[0])), uintptr(len(b)))
	}
	if errno != 0 {
		return 0, errno
	}
	return int(n), nil
}
