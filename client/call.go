package client

import (
	"context"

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
	req.TimeoutMs = timeoutMs(ctx, 0)
	var resp admin.Response
	in, out := admin.Messages(&req, &resp)
	err := a.c.do(ctx, r, 0, admin.API, in.(wire.Message), out.(wire.Message))
	return resp.Body, err
}
