// Package requester carries the user of a request to the place where the request changes the cluster's metadata.
//
// A node checks a request against the users that it knows. The node may have been cut off, or the request may wait for
// a leader. So the command names its user and that user's rights, and each node checks them again when it applies the
// command; see metadata.OnBehalf.
package requester

import (
	"context"

	"edged/rights"
)

// Requester is the user of a request.
type Requester struct {
	Who rights.Who
	// Policy is the node's policy from before it checked the request.
	Policy *rights.Policy
}

type contextKey struct{}

// With returns the context of a user's request. A node, and root on a node, has no right to lose.
func With(ctx context.Context, who rights.Who, policy *rights.Policy) context.Context {
	if who.By == rights.Node || who.By == rights.Witness {
		return ctx
	}
	return context.WithValue(ctx, contextKey{}, Requester{policy.Bind(who), policy})
}

// Of returns the user of a request, and false for the cluster's own work.
func Of(ctx context.Context) (Requester, bool) {
	r, found := ctx.Value(contextKey{}).(Requester)
	return r, found
}
