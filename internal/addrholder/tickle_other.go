//go:build !linux

package addrholder

import (
	"errors"
	"net/netip"
	"time"

	"edged/internal/base/sharedaddr"
)

func tickle(netip.Addr, []sharedaddr.Connection, time.Time) error { return errors.ErrUnsupported }
