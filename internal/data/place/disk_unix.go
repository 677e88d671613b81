//go:build unix

package place

import (
	"os"
	"syscall"
)

// onOtherDisk reports whether two directories exist, and are on different file systems.
func onOtherDisk(a, b string) bool {
	first, errFirst := os.Stat(a)
	second, errSecond := os.Stat(b)
	if errFirst != nil || errSecond != nil {
		return false
	}
	return first.Sys().(*syscall.Stat_t).Dev != second.Sys().(*syscall.Stat_t).Dev
}
