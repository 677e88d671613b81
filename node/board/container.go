package board

import "os"

// InContainer reports whether the process runs in a container, by the variable that edged's image, podman and LXC set.
func InContainer() bool { return os.Getenv("container") != "" }
