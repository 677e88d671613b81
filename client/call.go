package client

import (
	"context"
	"time"

	"edged/internal/admin"
	"edged/transport/wire"
)

func init() {
	admin.Send = func(ctx context.Context, client any, addr string, req admin.Request) ([]byte, error) {
		return client.(Admin).call(ctx, addr, req)
	}
}

// call sends a request of package admin to the node at addr, or to any node if addr is empty.
func (a Admin) call(ctx context.Context, addr string, req admin.Request) ([]byte, error) {
	var r route = &anyNodeRoute{c: a.c}
	if addr != "" {
		r = fixedRoute(addr)
	}
	var resp admin.Response
	in, out := admin.Messages(&req, &resp)
	err := a.c.ask(ctx, r, in.(wire.Message), out.(wire.Message))
	return resp.Body, err
}

// ask sends a request as its row in package wire says. A request without a timeout gets the time until ctx's deadline.
func (c *Client) ask(ctx context.Context, r route, req, resp wire.Message) error {
	row := admin.SendingOf(req)
	if ms := row.TimeoutMs; ms != nil && *ms <= 0 {
		*ms = timeoutMs(ctx)
		defer func() { *ms = 0 }() // the request for the next page has less time
	}
	var attempt time.Duration
	if row.Quick {
		attempt = c.attemptTimeout()
	}
	return c.do(ctx, r, attempt, wire.API(row.API), req, resp)
}

// timeoutMs returns the time until ctx's deadline.
func timeoutMs(ctx context.Context) int32 {
	left := defaultAdminTimeout
	if deadline, ok := ctx.Deadline(); ok {
		left = time.Until(deadline)
	}
	return int32(min(max(left.Milliseconds(), 1), wire.MaxTimeout.Milliseconds()))
}
