package board

import (
	"encoding/binary"
	"fmt"
	"net/netip"
	"os"
	"strings"
	"syscall"
)

// InContainer reports whether the process runs in a container, by the variable that edged's image, podman and LXC set.
func InContainer() bool { return os.Getenv("container") != "" }

// InAnyContainer is InContainer, and is also true for a service in a system container, such as LXC's. systemd passes the
// variable to no service, and writes its value to a file.
func InAnyContainer() bool {
	kind, _ := os.ReadFile("/run/systemd/container") // Outside a container there is no such file.
	return InContainer() || isSystemContainer(string(kind))
}

// isSystemContainer judges the text of systemd's file. Only the user's own Windows reaches the loopback of WSL.
func isSystemContainer(kind string) bool {
	kind = strings.TrimSpace(kind)
	return kind != "" && kind != "wsl"
}

// Gateways returns the IPv4 gateways of the machine's routes. It returns none where the system has no such table.
func Gateways() []netip.Addr {
	table, _ := os.ReadFile("/proc/net/route") // Without a table nothing is known.
	return gatewaysIn(string(table))
}

func gatewaysIn(table string) (all []netip.Addr) {
	for line := range strings.Lines(table) {
		var device string
		var destination, gateway uint32
		if _, err := fmt.Sscanf(line, "%s %x %x", &device, &destination, &gateway); err == nil && gateway != 0 {
			all = append(all, netip.AddrFrom4([4]byte(binary.NativeEndian.AppendUint32(nil, gateway))))
		}
	}
	return all
}

// OwnerAdvice says what to do if a message is about a file that the user of a container may not open, and is "" otherwise.
// It takes text, because faults of settings and the result of a reload are text.
func OwnerAdvice(message string) string {
	if !InContainer() || !strings.Contains(message, ": "+syscall.EACCES.Error()) {
		return ""
	}
	return fmt.Sprintf("this container runs as user %d, who must own what is mounted: "+
		"on the host, type `sudo chown -R %[1]d:%d` and the file or directory", os.Getuid(), os.Getgid())
}
