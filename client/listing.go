package client

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"edged/record"
	"edged/transport/wire"

	"golang.org/x/sync/errgroup"
)

// groupsTopic is the topic whose leaders coordinate the groups.
const groupsTopic = "__groups"

// mayListFunc reports whether a live node may have entries of a listing. The metadata describes only groupsTopic.
type mayListFunc func(wire.Metadata, wire.Node) bool

// mayCoordinate is false if no partition of groupsTopic can have the node as its leader.
func mayCoordinate(md wire.Metadata, n wire.Node) bool {
	mayLeadIt := func(p wire.Partition) bool { return p.Leader == n.ID || p.Leader == record.NoNode }
	return slices.ContainsFunc(md.Topics, func(t wire.Topic) bool {
		isHidden := t.Err != nil && !isUnknown(t.Err)
		return isHidden || slices.ContainsFunc(t.Partitions, mayLeadIt)
	})
}

// mayLead is false if the node leads no partition that a transaction can write to.
func mayLead(md wire.Metadata, n wire.Node) bool { return n.Leaders > 0 || mayCoordinate(md, n) }

// replacedError ends the wait for a silent node that has nothing left to list.
type replacedError struct{ node record.NodeID }

func (e replacedError) Error() string { return fmt.Sprintf("node %d has nothing to list", e.node) }

// listAtLiveNodes joins the lists of all live nodes, which it asks at once. If other nodes take over from a silent
// node, the listing begins again without that node, because their earlier answers may lack what they took over.
func listAtLiveNodes[T any](
	ctx context.Context, c *Client, mayList mayListFunc, list func(context.Context, route) ([]T, error),
) ([]T, error) {
	md, err := c.Metadata(ctx, []string{})
	if err != nil {
		return nil, err
	}
	nodes := slices.DeleteFunc(md.Nodes, func(n wire.Node) bool { return !n.Alive || n.Native == "" })
	for {
		lists := make([][]T, len(nodes))
		asked, round := errgroup.WithContext(ctx)
		for i, n := range nodes {
			asked.Go(func() (err error) {
				r := &listingRoute{fixedRoute: fixedRoute(n.Native), c: c, node: n.ID, mayList: mayList}
				lists[i], err = list(round, r)
				switch {
				case r.isReplaced:
					return replacedError{n.ID}
				case err != nil:
					return fmt.Errorf("node %d at %s: %w", n.ID, n.Native, err)
				}
				return nil
			})
		}
		err := asked.Wait()
		if err == nil {
			return slices.Concat(lists...), nil
		}
		replaced, isReplaced := errors.AsType[replacedError](err)
		if !isReplaced {
			return nil, err
		}
		nodes = slices.DeleteFunc(nodes, func(n wire.Node) bool { return n.ID == replaced.node })
	}
}

// listingRoute is a fixedRoute that retries only while its node may have entries. A node without power counts as alive
// for much longer than its partitions need to elect other leaders.
type listingRoute struct {
	fixedRoute
	c          *Client
	node       record.NodeID
	mayList    mayListFunc
	isReplaced bool
}

func (r *listingRoute) failed(ctx context.Context, _ string, failure error) retryAction {
	if classifyError(failure) == noRetry {
		return noRetry
	}
	md, err := r.c.Metadata(ctx, []string{groupsTopic})
	isNeeded := func(n wire.Node) bool { return n.ID == r.node && n.Alive && r.mayList(md, n) }
	if err != nil || slices.ContainsFunc(md.Nodes, isNeeded) {
		return retryLater
	}
	r.isReplaced = true
	return noRetry
}
