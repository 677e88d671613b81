package kafka

import (
	"github.com/twmb/franz-go/pkg/kmsg"
)

// A request says at its registration how a proxy finds its coordinator. Only a route makes a request about groups
// depend on Config.Groups, so none can be registered without a route.

// groupRoute is how a proxy passes a request on to the coordinators of its groups.
type groupRoute struct {
	// groups returns the groups that a request names, each of which has its own coordinator.
	groups func(kmsg.Request) []string
	// code returns the error code of an answer about one group.
	code func(kmsg.Response) int16
	// only returns the part of a request that is about one group, and join adds the answer to that part. Both are nil
	// for a request that always names one group.
	only func(req kmsg.Request, group string) kmsg.Request
	join func(all, one kmsg.Response)
}

// toCoordinator is for a request about one group.
func toCoordinator[Q kmsg.Request, A kmsg.Response](group func(Q) string, code func(A) int16) option {
	return withRoute(groupRoute{
		groups: func(req kmsg.Request) []string { return []string{group(req.(Q))} },
		code:   func(resp kmsg.Response) int16 { return code(resp.(A)) },
	})
}

// toCoordinators is for a request about several groups. narrow leaves one group in a shallow copy of the request.
func toCoordinators[Q request[T], T any, A kmsg.Response](
	groups func(Q) []string, narrow func(part Q, group string), join func(all, one A), code func(A) int16,
) option {
	return withRoute(groupRoute{
		groups: func(req kmsg.Request) []string { return groups(req.(Q)) },
		code:   func(resp kmsg.Response) int16 { return code(resp.(A)) },
		only: func(req kmsg.Request, group string) kmsg.Request {
			part := Q(new(*req.(Q)))
			narrow(part, group)
			return part
		},
		join: func(all, one kmsg.Response) { join(all.(A), one.(A)) },
	})
}

func withRoute(route groupRoute) option {
	return func(a *api) {
		a.groups = true
		a.route = &route
	}
}

// proxiedBy is for a request about groups that a proxy answers itself.
func proxiedBy[Q kmsg.Request](serve func(*call, Q) kmsg.Response) option {
	return func(a *api) {
		a.groups = true
		a.proxied = func(c *call) kmsg.Response { return serve(c, c.req.(Q)) }
	}
}

// relayedBy is for a request of a transaction, which a proxy passes on as its frame.
func relayedBy[Q kmsg.Request](relay func(q *call, req Q, frame []byte) kmsg.Response) option {
	return func(a *api) {
		a.relayed = func(c *call, frame []byte) kmsg.Response { return relay(c, c.req.(Q), frame) }
	}
}

// ofMember is for a request by which a client takes part in its one group. A tool that looks at a group takes no part.
func ofMember(a *api) { a.isOfMember = true }

// namesBrokers is for a request whose answer names brokers. A proxy chooses its client's sticky broker first.
func namesBrokers(a *api) { a.namesBrokers = true }

// groupCode returns the error code of an answer about one group, or 0 for the answer to another kind of request.
func (a *api) groupCode(resp kmsg.Response) int16 {
	if a.route == nil {
		return 0
	}
	return a.route.code(resp)
}
