package serve

import (
	"context"

	"edged/consumergroup"
	"edged/metadata"
	"edged/partition"
	"edged/record"
)

// dropper is a Node that reports what a deletion costs the readers; see package unread.
type dropper interface {
	MoveLogStart(ctx context.Context, r *partition.LogStartRequest, cause string)
	DeleteTopic(ctx context.Context, t *metadata.Topic, remove func() error) error
}

func (srv *Server) moveLogStart(ctx context.Context, r *partition.LogStartRequest) {
	if d, ok := srv.Node.(dropper); ok {
		d.MoveLogStart(ctx, r, "a client deleted them")
	} else {
		srv.View.Host().MoveLogStart(r)
	}
}

func (srv *Server) deleteTopic(ctx context.Context, t *metadata.Topic) error {
	remove := func() error {
		_, err := srv.Node.Propose(ctx, &metadata.DeleteTopic{Name: t.Name, ID: t.ID})
		return err
	}
	if d, ok := srv.Node.(dropper); ok {
		return d.DeleteTopic(ctx, t, remove)
	}
	return remove()
}

// GroupState implements unread.Groups.
func (k kafkaGroups) GroupState(g record.GroupID) *consumergroup.State { return k.srv.groups.state(g) }
