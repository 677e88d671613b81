package board

import (
	"fmt"
	"os"
	"strings"
	"syscall"
)

// InContainer reports whether the process runs in a container, by the variable that edged's image, podman and LXC set.
func InContainer() bool { return os.Getenv("container") != "" }

// OwnerAdvice says what to do if a message is about a file that the user of a container may not open, and is "" otherwise.
// It takes text, because faults of settings and the result of a reload are text.
func OwnerAdvice(message string) string {
	if !InContainer() || !strings.Contains(message, ": "+syscall.EACCES.Error()) {
		return ""
	}
	return fmt.Sprintf("this container runs as user %d, who must own what is mounted: "+
		"on the host, type `sudo chown -R %[1]d:%d` and the file or directory", os.Getuid(), os.Getgid())
}
