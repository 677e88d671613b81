package board

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"syscall"

	"github.com/moby/sys/mountinfo"
)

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

// mountSource returns what is mounted at a directory, or nearest above it, such as /dev/sda1. It reads /proc below root.
func mountSource(root, dir string) (source string) {
	dir, linkErr := filepath.EvalSymlinks(dir)
	dir, pathErr := filepath.Abs(dir)
	table, readErr := os.ReadFile(filepath.Join(root, "proc/self/mountinfo"))
	mounts, parseErr := mountinfo.GetMountsFromReader(bytes.NewReader(table), nil)
	if errors.Join(linkErr, pathErr, readErr, parseErr) != nil {
		return ""
	}
	deepest := -1
	for _, m := range mounts { // A later mount hides an earlier one.
		point := strings.TrimSuffix(m.Mountpoint, "/") + "/"
		if strings.HasPrefix(dir+"/", point) && len(point) >= deepest {
			deepest = len(point)
			source = m.Source
		}
	}
	return source
}
