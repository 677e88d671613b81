//go:build !linux

package kafka

import (
	"net"
	"time"
)

// inBacklog returns 0: only Linux says how long a new connection has waited for this process.
func inBacklog(net.Conn) time.Duration { return 0 }
