package board

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
)

// maxLayers bounds the devices above a disk, such as those of LUKS and LVM.
const maxLayers = 8

// deviceStat returns the sysfs stat file of the disk that holds a directory, or "". It looks below partitions and
// mapped devices. Of several disks below one device, it takes the first.
func deviceStat(root, dir string) string {
	device := topDevice(root, dir)
	for range maxLayers {
		resolved, err := filepath.EvalSymlinks(device)
		if device == "" || err != nil {
			return ""
		}
		if fileExists(filepath.Join(resolved, "partition")) {
			resolved = filepath.Dir(resolved)
		}
		below, _ := filepath.Glob(filepath.Join(resolved, "slaves", "*")) // The pattern is valid.
		if len(below) == 0 {
			return filepath.Join(resolved, "stat")
		}
		device = below[0]
	}
	return ""
}

// topDevice returns the place in sysfs of the device from which a directory is mounted, or "".
func topDevice(root, dir string) string {
	dev, ok := deviceOf(dir)
	if !ok {
		return ""
	}
	major, minor := dev>>8&0xfff, dev&0xff|dev>>12&0xfff00
	byNumber := filepath.Join(root, "sys/dev/block", fmt.Sprintf("%d:%d", major, minor))
	if fileExists(byNumber) {
		return byNumber
	}
	// btrfs gives its files a number that no device has. The service may not look into /dev, so the name must do.
	source := mountSource(root, dir)
	if !strings.HasPrefix(source, "/dev/") {
		return ""
	}
	names, _ := filepath.Glob(filepath.Join(root, "sys/class/block/*/dm/name")) // The pattern is valid.
	for _, file := range names {
		name, _ := os.ReadFile(file) // A device that has gone has no name.
		if source == "/dev/mapper/"+strings.TrimSpace(string(name)) {
			return filepath.Dir(filepath.Dir(file))
		}
	}
	return filepath.Join(root, "sys/class/block", filepath.Base(source))
}
