package kafka

import (
	"errors"
	"fmt"
	"math"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// errUnencodable is the error of a message for which an encoder of kmsg returns nil. The decoders take longer strings
// from a flexible request than the encoders write, so every message that repeats a client's string can fail.
var errUnencodable = errors.New("a string is longer than the 32,767 bytes that Kafka allows; use a shorter name")

// hasOverlongString reports whether a request that was decoded from a frame cannot be encoded again.
func hasOverlongString(req kmsg.Request, frame []byte) bool {
	return len(frame) > math.MaxInt16 && req.AppendTo(nil) == nil
}

// closeUnencodable closes the connection because the named message cannot be encoded. It returns the error that ends
// the requests of a closed connection.
func (c *conn) closeUnencodable(what string) error {
	c.fail(BadBody, fmt.Errorf("%s cannot be encoded: %w", what, errUnencodable))
	c.Abort()
	return c.ctx.Err()
}
