package client

import (
	"cmp"
	"context"
	"time"

	"edged/transport/wire"
)

// Call sends an administrative request by name, with a JSON body, and returns the JSON body of the response. It asks
// the node with the native address addr, or any node if addr is empty. A node that does not know the name answers
// record.ErrUnsupported. Call retries, so the node may serve the request more than once.
func (a Admin) Call(ctx context.Context, addr, name string, body []byte) ([]byte, error) {
	var r route = &anyNodeRoute{c: a.c}
	if addr != "" {
		complete, _ := nodeAddress(addr) // A person may have left out the port. The dial reports any other fault.
		r = fixedRoute(cmp.Or(complete, addr))
	}
	var resp wire.CallResponse
	err := a.c.ask(ctx, r, &wire.CallRequest{Name: name, Body: body}, &resp)
	return resp.Body, err
}

// ask sends a request as its row in package wire says. A request without a timeout gets the time until ctx's deadline.
func (c *Client) ask(ctx context.Context, r route, req, resp wire.Message) error {
	info := wire.InfoOf(req)
	if ms := info.TimeoutMs; ms != nil && *ms <= 0 {
		*ms = timeoutMs(ctx)
		defer func() { *ms = 0 }() // the request for the next page has less time
	}
	var attempt time.Duration
	if info.Quick {
		attempt = c.attemptTimeout()
	}
	return c.do(ctx, r, attempt, info.API, req, resp)
}

// askPage is ask for one page of a list, with a timeout for that page. A timeout of 0 is none.
func (c *Client) askPage(ctx context.Context, r route, req, resp wire.Message, timeout time.Duration) error {
	if timeout > 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, timeout)
		defer cancel()
	}
	return c.ask(ctx, r, req, resp)
}

// timeoutMs returns the time until ctx's deadline.
func timeoutMs(ctx context.Context) int32 {
	left := defaultAdminTimeout
	if deadline, ok := ctx.Deadline(); ok {
		left = time.Until(deadline)
	}
	return int32(min(max(left.Milliseconds(), 1), wire.MaxTimeout.Milliseconds()))
}
