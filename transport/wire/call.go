package wire

import (
	"context"
	"fmt"

	"edged/internal/admin"
	"edged/record"
	"edged/rights"
)

// apiCall carries the requests of package admin.
const apiCall API = admin.API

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

func (r callRequest) timeoutMs() int32 { return r.TimeoutMs }

func (c *conn) adminCall(ctx context.Context, r callRequest) (callResponse, error) {
	h := c.adminHandler(r.Name)
	right := rights.Alter
	if h.ReadOnly {
		right = rights.Describe
	}
	if err := c.onCluster(right); err != nil {
		return callResponse{}, err
	}
	body, err := h.Serve(ctx, r.Body)
	if h.Audit != "" {
		err = c.changed(err, "%s", h.Audit)
	}
	return callResponse{Body: body}, err
}

// adminHandler returns the handler of a call, or one that refuses it.
func (c *conn) adminHandler(name string) admin.Handler {
	if s, ok := c.s.cfg.Broker.(admin.Server); ok {
		for _, h := range s.AdminHandlers() {
			if h.Name == name {
				return h
			}
		}
	}
	return admin.Handler{ReadOnly: true, Serve: func(context.Context, []byte) ([]byte, error) {
		return nil, fmt.Errorf("%w: this node does not know the call %.64q; upgrade it", record.ErrUnsupported, name)
	}}
}
