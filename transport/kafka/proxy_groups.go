package kafka

import (
	"context"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"edged/record"
)

// Group requests are relayed to the coordinator unchanged, and so are its responses. If the coordinator is lost
// meanwhile, the request goes to its successor. An error would make the client search for a coordinator at any node,
// perhaps at the lost one.

// serveProxied answers a request, but no produce, for a client of a proxying listener.
func (q *call) serveProxied(frame []byte) kmsg.Response {
	if q.api.namesBrokers {
		q.conn.names.Store(q.findStickyBroker())
	}
	switch {
	case q.api.relayed != nil:
		return q.listingLastAnswer(func() kmsg.Response { return q.api.relayed(q, frame) })
	case q.api.route != nil:
		return q.serveGroups(frame)
	case q.api.proxied != nil:
		return q.api.proxied(q)
	}
	return q.api.serve(q)
}

func (q *call) serveGroups(frame []byte) kmsg.Response {
	groups := q.api.route.groups(q.req)
	if len(groups) != 1 {
		return q.serveEach(groups)
	}
	return q.listingLastAnswer(func() kmsg.Response { return q.followGroup(groups[0], frame) })
}

// followGroup repeats a request about one group while the coordinator of that group moves.
func (q *call) followGroup(group string, frame []byte) kmsg.Response {
	for began := time.Now(); ; {
		resp := q.askCoordinator(group, frame)
		if !q.coordinatorMoved(resp) || time.Since(began) > leaderRetryTimeout {
			return resp
		}
		// No coordinator can echo an overlong string, so neither this node nor the client should retry.
		if hasOverlongString(q.req, frame) {
			_ = q.conn.closeUnencodable("the relayed request " + kmsg.NameForKey(q.key))
			return resp
		}
		select {
		case <-time.After(leaderRetryPause):
		case <-q.conn.ctx.Done():
			return resp
		}
	}
}

// askCoordinator has the coordinator of a group answer the request. Where no other node can, this one says that it does
// not coordinate the group.
func (q *call) askCoordinator(group string, frame []byte) kmsg.Response {
	if node, ok := q.coordinatorElsewhere(group); ok {
		if answer, err := q.conn.forward(q.conn.ctx, node, frame, q.reserveAnswer); err == nil {
			if resp, err := readAnswer(q.req, answer); err == nil {
				return resp
			}
		}
	}
	return q.api.serve(q)
}

// reserveAnswer is reserve for another attempt.
func (q *call) reserveAnswer(bytes int64) error {
	if q.fetchHeld > 0 {
		q.conn.fetchMem.Release(q.fetchHeld)
		q.fetchHeld = 0
	}
	return q.reserve(q.conn.ctx, bytes)
}

// coordinatorMoved reports whether an answer about one group says that another node coordinates it, now or soon.
func (q *call) coordinatorMoved(resp kmsg.Response) bool {
	switch q.api.groupCode(resp) {
	case kerr.NotCoordinator.Code, kerr.CoordinatorNotAvailable.Code:
		return true
	case kerr.CoordinatorLoadInProgress.Code:
		// A member of the new protocol gets this code while classic members remain. It retries at the same node.
		_, isOfNewMember := resp.(*kmsg.ConsumerGroupHeartbeatResponse)
		return !isOfNewMember
	}
	return false
}

// coordinatorElsewhere returns the node that coordinates a group, if it is another one.
func (q *call) coordinatorElsewhere(group string) (record.NodeID, bool) {
	ctx, cancel := q.context(0)
	defer cancel()
	node, err := q.conn.groups.FindCoordinator(ctx, group)
	return node, err == nil && node != q.conn.broker.Cluster(q.conn.at).Self
}

// serveEach answers a request that names many groups, or none: a request for each, and one answer of all.
func (q *call) serveEach(groups []string) kmsg.Response {
	all := q.req
	resp := all.ResponseKind()
	for _, group := range groups {
		q.req = q.api.route.only(all, group)
		var one kmsg.Response
		if node, ok := q.coordinatorElsewhere(group); ok {
			one, _ = q.conn.ask(q.conn.ctx, node, q.req)
		}
		if one == nil {
			one = q.api.serve(q)
		}
		q.api.route.join(resp, one)
	}
	return resp
}

// unlistedNodes returns the nodes for which this one answers a request that clients send to every node. A client knows
// only the nodes that have its listener, and one for each address. So a node answers for all at its address, and at the
// first address also for those without the listener. Nothing is listed twice.
func (q *call) unlistedNodes() []record.NodeID {
	cluster := q.conn.s.cfg.Broker.Cluster(q.conn.at)
	self, _ := cluster.endpoint(cluster.Self)
	first := len(cluster.Nodes) == 0 || cluster.Nodes[0].sameAddress(self)
	return slices.DeleteFunc(q.conn.s.cfg.Elsewhere.Others(), func(node record.NodeID) bool {
		if e, ok := cluster.endpoint(node); ok {
			return !e.sameAddress(self)
		}
		return !first
	})
}

// listAllGroups lists the groups of this node and of the unlisted ones. A node that is lost meanwhile has given its
// groups to others.
func (q *call) listAllGroups(req *kmsg.ListGroupsRequest) kmsg.Response {
	resp := q.api.serve(q).(*kmsg.ListGroupsResponse)
	ctx, cancel := context.WithTimeout(q.conn.ctx, defaultTimeout)
	defer cancel()
	for _, node := range q.unlistedNodes() {
		if one, err := q.conn.ask(ctx, node, req); err == nil {
			resp.Groups = append(resp.Groups, one.(*kmsg.ListGroupsResponse).Groups...)
		}
	}
	seen := map[string]bool{}
	unique := resp.Groups[:0]
	for _, g := range resp.Groups {
		if !seen[g.Group] {
			seen[g.Group] = true
			unique = append(unique, g)
		}
	}
	resp.Groups = unique
	return resp
}
