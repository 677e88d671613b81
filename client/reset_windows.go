package client

import (
	"errors"
	"syscall"
)

// wasReset reports whether the peer has reset the connection. Windows never returns syscall.ECONNRESET.
func wasReset(err error) bool {
	return errors.Is(err, syscall.WSAECONNRESET) || errors.Is(err, syscall.WSAECONNABORTED) || errors.Is(err, syscall.ERROR_NETNAME_DELETED)
}
