package board

import (
	"os"
	"strings"
	"time"

	"golang.org/x/sys/unix"
)

// KernelBoot returns the id of the machine's boot, and a function that returns the time since then, including the time
// in which the machine was suspended. The id is empty if the kernel does not tell.
func KernelBoot() (id string, uptime func() time.Duration) {
	text, err := os.ReadFile("/proc/sys/kernel/random/boot_id")
	if err != nil || unix.ClockGettime(unix.CLOCK_BOOTTIME, new(unix.Timespec)) != nil {
		return "", nil
	}
	return strings.TrimSpace(string(text)), func() time.Duration {
		var t unix.Timespec
		_ = unix.ClockGettime(unix.CLOCK_BOOTTIME, &t) // The call above has shown that the clock exists.
		return time.Duration(t.Nano())
	}
}
