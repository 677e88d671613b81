// Package admin declares native requests that are no part of the public Go API. All of them travel in the request "call",
// by name and with JSON bodies, so a new one needs no change in packages client and wire.
//
// To add one, declare an [Op], list its [Op.Handle] in node/admin.go, and use [Op.Call].
package admin

import (
	"context"
	"encoding/json"
	"fmt"

	"edged/record"
)

// API is the number of the native request "call".
const API = 101

// MaxRequestBytes bounds the body of a request. The size of a frame bounds that of a response.
const MaxRequestBytes = 64 << 10

// Op is a request of type Q with a response of type A. Clients retry it, so it must be safe to repeat. Its name and the
// JSON names of its fields are protocol.
type Op[Q, A any] struct {
	Name string
	// ReadOnly requests need the right to describe the cluster, all others the right to alter it.
	ReadOnly bool
	// Audit is the entry in the audit log, such as "finished the upgrade". Empty: none.
	Audit string
}

// Call sends the request to any node through client, which is a client.Admin. It follows a record.NotLeaderError. A node
// that does not know the request answers record.ErrUnsupported.
func (o Op[Q, A]) Call(ctx context.Context, client any, req Q) (A, error) {
	return o.CallAt(ctx, client, "", req)
}

// CallAt is Call for the node with this native address, and no other.
func (o Op[Q, A]) CallAt(ctx context.Context, client any, addr string, req Q) (resp A, err error) {
	body, err := json.Marshal(req)
	if err == nil {
		body, err = Send(ctx, client, addr, Request{Name: o.Name, Body: body})
	}
	if err == nil {
		err = json.Unmarshal(body, &resp)
	}
	return resp, err
}

// Handle returns the handler that answers the request with serve.
func (o Op[Q, A]) Handle(serve func(context.Context, Q) (A, error)) Handler {
	return Handler{o.Name, o.ReadOnly, o.Audit, func(ctx context.Context, body []byte) ([]byte, error) {
		if len(body) > MaxRequestBytes {
			return nil, fmt.Errorf("%w: %s has %d bytes, the most is %d", record.ErrInvalidRequest, o.Name, len(body), MaxRequestBytes)
		}
		var req Q
		if err := json.Unmarshal(body, &req); err != nil {
			return nil, fmt.Errorf("%w: %s: %w", record.ErrInvalidRequest, o.Name, err)
		}
		resp, err := serve(ctx, req)
		if err != nil {
			return nil, err
		}
		return json.Marshal(resp)
	}}
}

// Handler is a node's side of an Op.
type Handler struct {
	Name     string
	ReadOnly bool
	Audit    string
	Serve    func(ctx context.Context, body []byte) ([]byte, error)
}

// Server is a wire.Broker that also answers calls.
type Server interface{ AdminHandlers() []Handler }

// Request is a call on the wire.
type Request struct {
	Name      string
	Body      []byte
	TimeoutMs int32
}

// Response answers a Request.
type Response struct{ Body []byte }

// These functions give access to unexported code. Their packages set them during initialization.
var (
	// Messages returns both as a wire.Message. Package wire sets it.
	Messages func(*Request, *Response) (req, resp any)
	// Send sends a request through a client.Admin, to any node if addr is empty. Package client sets it.
	Send func(ctx context.Context, client any, addr string, req Request) ([]byte, error)
)
