package client

import (
	"context"

	"edged/transport/wire"
)

// Recover returns the plan for a cluster that has lost its majority, or carries it out. The client must be connected to
// the local socket of a surviving node.
func (a Admin) Recover(ctx context.Context, req wire.RecoverRequest) (plan wire.RecoverPlan, err error) {
	err = a.c.ask(ctx, &anyNodeRoute{c: a.c, redirect: a.c.cfg.Nodes[0]}, &req, &plan)
	return plan, err
}
