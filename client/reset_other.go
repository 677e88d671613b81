//go:build !windows

package client

import (
	"errors"
	"syscall"
)

// wasReset reports whether the peer has reset the connection.
func wasReset(err error) bool { return errors.Is(err, syscall.ECONNRESET) }
