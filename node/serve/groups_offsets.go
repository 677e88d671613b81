package serve

import (
	"context"
	"maps"
	"slices"

	"edged/consumergroup"
)

// positions returns a group's offsets without the negative ones, whose meaning only their Kafka client knows.
func positions(c *consumergroup.Coordinator, group string) []consumergroup.Offset {
	return slices.DeleteFunc(c.Fetch(group, nil), func(o consumergroup.Offset) bool { return o.Offset < 0 })
}

// CommittedOffsets returns the offsets of the consumer groups that this node coordinates, by group. It leaves out the
// checkpoints of upstream and bridges, and does not wait for a coordinator that is loading.
func (srv *Server) CommittedOffsets(ctx context.Context) map[string][]consumergroup.Offset {
	type offsets = map[string][]consumergroup.Offset
	all := offsets{}
	if srv.Node.Ready() != nil {
		return all
	}
	for _, g := range srv.groups.ledLogs() {
		reply := askOnce(ctx, srv.groups, g, func(c *consumergroup.Coordinator, done func(offsets, error)) {
			found := offsets{}
			for _, l := range c.List() {
				if !consumergroup.HoldsCheckpoints(l.Group) {
					found[l.Group] = positions(c, l.Group)
				}
			}
			done(found, nil)
		})
		maps.Copy(all, reply.value)
	}
	return all
}
