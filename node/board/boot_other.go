//go:build !linux

package board

import "time"

// KernelBoot returns an empty id, because only Linux tells the id of the machine's boot.
func KernelBoot() (id string, uptime func() time.Duration) { return "", nil }
