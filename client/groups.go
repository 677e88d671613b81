package client

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"edged/record"
	"edged/transport/wire"
)

// fixedRoute is the route of requests for one node alone.
type fixedRoute string

func (r fixedRoute) next(context.Context) (string, error) { return string(r), nil }

func (r fixedRoute) failed(_ context.Context, _ string, err error) retryAction {
	return classifyError(err)
}

// Groups lists the consumer groups of the whole cluster by name. Each node knows those that it
// coordinates, so all that live are asked.
func (a Admin) Groups(ctx context.Context) ([]wire.GroupListing, error) {
	return a.GroupsWithin(ctx, 0)
}

// GroupsWithin is Groups with a timeout for each page that a node sends. So a silent node ends the listing early, and
// a long listing may take all the time of ctx. With 0, only ctx bounds the wait.
func (a Admin) GroupsWithin(ctx context.Context, pageTimeout time.Duration) ([]wire.GroupListing, error) {
	list := func(ctx context.Context, r route) ([]wire.GroupListing, error) {
		return a.groupsOn(ctx, r, pageTimeout)
	}
	all, err := listAtLiveNodes(ctx, a.c, mayCoordinate, list)
	if err != nil {
		return nil, err
	}
	slices.SortStableFunc(all, func(a, b wire.GroupListing) int { return cmp.Compare(a.Group, b.Group) })
	// One that moved while we asked is there twice.
	return slices.CompactFunc(all, func(a, b wire.GroupListing) bool { return a.Group == b.Group }), nil
}

// GroupsAt lists the consumer groups that the node at a native address coordinates.
func (a Admin) GroupsAt(ctx context.Context, addr string) (all []wire.GroupListing, err error) {
	return a.groupsOn(ctx, fixedRoute(addr), 0)
}

func (a Admin) groupsOn(ctx context.Context, r route, pageTimeout time.Duration) (all []wire.GroupListing, err error) {
	for after := ""; ; {
		var resp wire.ListGroupsResponse
		err := a.c.askPage(ctx, r, &wire.ListGroupsRequest{After: after}, &resp, pageTimeout)
		if err != nil {
			return nil, err
		}
		all = append(all, resp.Groups...)
		if !resp.More || len(resp.Groups) == 0 {
			return all, nil
		}
		after = resp.Groups[len(resp.Groups)-1].Group
	}
}

// Group describes a consumer group, or tells why not: record.ErrUnknownGroup.
func (a Admin) Group(ctx context.Context, group string) (wire.GroupDescription, error) {
	return a.GroupAt(ctx, "", group)
}

// GroupAt is Group for a caller that knows the native address of the coordinator, which saves a redirect.
func (a Admin) GroupAt(ctx context.Context, addr, group string) (wire.GroupDescription, error) {
	var resp wire.GroupDescription
	req := &wire.DescribeGroupRequest{Group: group}
	err := a.c.ask(ctx, &anyNodeRoute{c: a.c, redirect: addr}, req, &resp)
	return resp, err
}

// DeleteGroup forgets a consumer group without members, with its offsets.
func (a Admin) DeleteGroup(ctx context.Context, group string) error {
	req := &wire.DeleteGroupRequest{Group: group}
	unsure, err := a.change(ctx, req, &wire.Empty{})
	if unsure && errors.Is(err, record.ErrUnknownGroup) {
		return nil
	}
	return err
}

// CommitGroup commits offsets for a consumer group. It fails with record.ErrGroupNotEmpty if the group has members. An
// offset below 0 deletes the committed one. The checkpoints of upstream are not a consumer group: use ResetUpstream.
func (a Admin) CommitGroup(ctx context.Context, group string, offsets map[record.TopicPartition]record.Offset) error {
	return a.CommitGroupFor(ctx, "", "", group, offsets)
}

// CommitGroupFor is CommitGroup for a node that serves a client: the offsets count for that client's user and address.
func (a Admin) CommitGroupFor(
	ctx context.Context, user, host, group string, offsets map[record.TopicPartition]record.Offset,
) error {
	return a.commit(ctx, &wire.CommitGroupRequest{Group: group, User: user, Host: host, Consumer: true}, offsets)
}

func (a Admin) commit(ctx context.Context, req *wire.CommitGroupRequest, offsets map[record.TopicPartition]record.Offset) error {
	byTopic := map[string][]wire.PartitionOffset{}
	for tp, o := range offsets {
		byTopic[tp.Topic] = append(byTopic[tp.Topic], wire.PartitionOffset{Partition: tp.Partition, Offset: o, Epoch: record.NoEpoch})
	}
	for topic, ps := range byTopic {
		slices.SortFunc(ps, func(a, b wire.PartitionOffset) int { return cmp.Compare(a.Partition, b.Partition) })
		req.Offsets = append(req.Offsets, wire.TopicOffsets{Topic: topic, Partitions: ps})
	}
	slices.SortFunc(req.Offsets, func(a, b wire.TopicOffsets) int { return strings.Compare(a.Topic, b.Topic) })
	_, err := a.change(ctx, req, &wire.Empty{})
	return err
}
