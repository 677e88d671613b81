package board

import (
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

func TestKernelBoot_readsTheClockOfTheBoot(t *testing.T) {
	reference := func() time.Duration {
		var now unix.Timespec
		if err := unix.ClockGettime(unix.CLOCK_BOOTTIME, &now); err != nil {
			t.Fatal(err)
		}
		return time.Duration(now.Nano())
	}
	id, uptime := KernelBoot()
	if id == "" {
		t.Fatal("the boot has no id")
	}
	before, got, after := reference(), uptime(), reference()
	if got < before || got > after {
		t.Errorf("the uptime is %v, want %v to %v", got, before, after)
	}
}
