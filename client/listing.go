package client

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"edged/transport/wire"

	"golang.org/x/sync/errgroup"
)

// errNodeAway means that the cluster has declared a node away while a listing waited for that node.
var errNodeAway = errors.New("the node is away")

// listAtLiveNodes joins the lists of all live nodes, which it asks at once. If a node dies meanwhile, the listing
// begins again, because the other nodes take over what that node would have listed.
func listAtLiveNodes[T any](
	ctx context.Context, c *Client, list func(context.Context, route) ([]T, error),
) ([]T, error) {
	for {
		nodes, err := c.liveNodes(ctx)
		if err != nil {
			return nil, err
		}
		lists := make([][]T, len(nodes))
		asked, round := errgroup.WithContext(ctx)
		for i, n := range nodes {
			asked.Go(func() (err error) {
				r := &liveNodeRoute{fixedRoute: fixedRoute(n.Native), c: c}
				lists[i], err = list(round, r)
				switch {
				case r.isAway:
					return errNodeAway
				case err != nil:
					return fmt.Errorf("node %d at %s: %w", n.ID, n.Native, err)
				}
				return nil
			})
		}
		err = asked.Wait()
		if err == nil {
			return slices.Concat(lists...), nil
		}
		if !errors.Is(err, errNodeAway) {
			return nil, err
		}
	}
}

// liveNodes returns the nodes that the cluster takes for alive, and that have an address.
func (c *Client) liveNodes(ctx context.Context) ([]wire.Node, error) {
	md, err := c.Metadata(ctx, []string{})
	return slices.DeleteFunc(md.Nodes, func(n wire.Node) bool { return !n.Alive || n.Native == "" }), err
}

// liveNodeRoute is a fixedRoute that retries only while the cluster has a live node at the address.
type liveNodeRoute struct {
	fixedRoute
	c      *Client
	isAway bool
}

func (r *liveNodeRoute) failed(ctx context.Context, addr string, failure error) retryAction {
	if classifyError(failure) == noRetry {
		return noRetry
	}
	live, err := r.c.liveNodes(ctx)
	r.isAway = err == nil && !slices.ContainsFunc(live, func(n wire.Node) bool { return n.Native == addr })
	if r.isAway {
		return noRetry
	}
	return retryLater
}
