package board

import (
	"os"
	"strings"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"
)

// KernelBoot returns the id of the machine's boot, and a function that returns the time since then, including the time
// in which the machine was suspended. The id is empty if the kernel does not tell.
func KernelBoot() (id string, uptime func() time.Duration) {
	text, err := os.ReadFile("/proc/sys/kernel/random/boot_id")
	if err != nil {
		return "", nil
	}
	if _, ok := sinceBoot(); !ok {
		return "", nil
	}
	return strings.TrimSpace(string(text)), func() time.Duration {
		d, _ := sinceBoot() // The call above has shown that the clock exists.
		return d
	}
}

// sinceBoot reads CLOCK_BOOTTIME, which each message does while the wall clock is not set. The system call is raw,
// because an announced call wakes the runtime's monitor thread. On 32-bit systems both SYS_CLOCK_GETTIME and
// unix.Timespec have seconds of 32 bits, which last for 68 years of uptime.
func sinceBoot() (d time.Duration, ok bool) {
	var t unix.Timespec
	_, _, errno := unix.RawSyscall(unix.SYS_CLOCK_GETTIME, unix.CLOCK_BOOTTIME, uintptr(unsafe.Pointer(&t)), 0)
	return time.Duration(t.Nano()), errno == 0
}
