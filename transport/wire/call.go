package wire

import (
	"context"

	"edged/internal/admin"
)

// apiCall carries the requests of package admin.
const apiCall API = 101

type (
	callRequest  admin.Request
	callResponse admin.Response
)

func init() {
	admin.Messages = func(q *admin.Request, a *admin.Response) (any, any) { return (*callRequest)(q), (*callResponse)(a) }
}

func (m *callRequest) walk(w *walker) {
	w.str(&m.Name)
	w.blob(&m.Body)
	num(w, &m.TimeoutMs)
}

func (m *callResponse) walk(w *walker) { w.blob(&m.Body) }

func (c *conn) adminCall(ctx context.Context, req callRequest) (callResponse, error) {
	var handlers []admin.Handler
	if s, ok := c.s.cfg.Broker.(admin.Server); ok {
		handlers = s.AdminHandlers()
	}
	ctx = admin.WithReader(ctx, admin.Reader(c.s.cfg.Desk.Policy(), *c.who.Load()))
	body, err := admin.Answer(ctx, handlers, c, admin.Request(req))
	return callResponse{Body: body}, err
}
