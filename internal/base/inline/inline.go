// Package inline gives package logs a method of client.Producer that the frozen public API cannot gain.
package inline

import "context"

// Forward calls forwardInline of a *client.Producer with a client.Forward. Package client sets it.
var Forward func(ctx context.Context, producer, forward any)
