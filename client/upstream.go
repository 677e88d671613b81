package client

import (
	"context"

	"edged/record"
	"edged/transport/wire"
)

// upstreamGroup holds the checkpoints of upstream.
const upstreamGroup = "edged-upstream"

// ResetUpstream sets where partitions continue to go upstream, or to come from there. For a topic with upstream.from
// the offsets are those of the upstream cluster. An offset below 0 means the start.
func (a Admin) ResetUpstream(ctx context.Context, offsets map[record.TopicPartition]record.Offset) error {
	return a.commit(ctx, &wire.CommitGroupRequest{Group: upstreamGroup}, offsets)
}

// UpstreamOffsets is Offsets for the source of a topic with upstream.from.
func (a Admin) UpstreamOffsets(ctx context.Context, topic string, partition int32, at int64) (wire.UpstreamOffsetsResponse, error) {
	var resp wire.UpstreamOffsetsResponse
	req := &wire.UpstreamOffsetsRequest{Topic: topic, Partition: partition, At: at}
	err := a.c.ask(ctx, &anyNodeRoute{c: a.c}, req, &resp)
	return resp, err
}

// UpstreamStatus returns the partitions that the node at a native address forwards upstream or fetches from there.
func (a Admin) UpstreamStatus(ctx context.Context, addr string) ([]wire.UpstreamPartition, error) {
	var resp wire.UpstreamStatusResponse
	err := a.c.ask(ctx, fixedRoute(addr), &wire.UpstreamStatusRequest{}, &resp)
	return resp.Partitions, err
}
