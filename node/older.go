package node

import (
	"context"
	"strings"
)

// This file reads the texts of older nodes. Release 0.10 is the last that needs it.

// isOlderTimeout reports whether a leader has stopped waiting for a proposal. Such a leader sends the text of its
// context's error without a code.
func isOlderTimeout(err error) bool {
	return strings.HasSuffix(err.Error(), context.DeadlineExceeded.Error())
}
