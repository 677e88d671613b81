package serve

import (
	"context"
	"time"

	"edged/consumergroup"
)

// CommitAge returns the time since the last commit of a group that this node coordinates, or nil if that time is not
// known. Another node answers with the coordinator's address.
func (srv *Server) CommitAge(ctx context.Context, group string) (*time.Duration, error) {
	ask := func(c *consumergroup.Coordinator, done func(*time.Duration, error)) {
		age, isKnown := c.CommitAge(group)
		if !isKnown {
			done(nil, nil)
			return
		}
		done(&age, nil)
	}
	age, err := askGroup(ctx, srv.groups, group, ask)
	return age, nativeGroups{srv.groups}.atCoordinator(group, err)
}
