package board

import "syscall"

// deviceOf returns the number of the device that holds a directory.
func deviceOf(dir string) (dev uint64, ok bool) {
	var st syscall.Stat_t
	err := syscall.Stat(dir, &st)
	return uint64(st.Dev), err == nil
}

// fileSystemOf returns the type of the file system that holds a directory, as statfs(2) numbers it, or 0.
func fileSystemOf(dir string) uint32 {
	var st syscall.Statfs_t
	if syscall.Statfs(dir, &st) != nil {
		return 0
	}
	return uint32(st.Type)
}
