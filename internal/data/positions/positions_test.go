package positions

import (
	"context"
	"fmt"
	"slices"
	"testing"

	"edged/internal/data/lag"
	"edged/record"
	"edged/transport/wire"
)

func names(groups []described) (all []string) {
	for _, g := range groups {
		all = append(all, g.Group)
	}
	return all
}

func TestMerge_ranksAllNodesAgainAndCountsAMovedGroupOnce(t *testing.T) {
	group := func(name string, members int32, lastCommit int64, newer int32) described {
		listing := wire.GroupListing{Group: name, Members: members}
		return described{Activity: lag.Activity{GroupListing: listing, LastCommit: lastCommit, Newer: newer}}
	}
	answers := []answer{
		{groups: []described{group("z", 1, 9, 0), group("moved", 0, 7, 1), group("a", 0, 0, 3)}, omitted: 10},
		{groups: []described{group("y", 2, 1, 2), group("x", 0, 8, 0), group("moved", 0, 7, 1)}, omitted: 100},
		{groups: []described{group("b", 0, 0, 0)}},
	}
	kept, counts := merge(answers, 5)
	if want := []string{"y", "z", "x", "moved", "b"}; !slices.Equal(names(kept), want) || counts.Omitted != 111 {
		t.Errorf("kept %v and omitted %d, want %v and 111", names(kept), counts.Omitted, want)
	}
}

// olderNode answers as a node of 0.10. Each of its groups has committed on the topic t.
type olderNode struct {
	refusal error
	groups  []wire.GroupListing
}

func (n olderNode) Call(context.Context, string, string, []byte) ([]byte, error) {
	return nil, n.refusal
}

func (n olderNode) GroupsAt(context.Context, string) ([]wire.GroupListing, error) {
	return n.groups, nil
}

func (olderNode) GroupAt(context.Context, string, string) (wire.GroupDescription, error) {
	offsets := []wire.TopicOffsets{{Topic: "t", Partitions: []wire.PartitionOffset{{Offset: 1}}}}
	return wire.GroupDescription{Offsets: offsets}, nil
}

func TestDescribeAt_keepsTheRunningGroupsOfAnOlderNode(t *testing.T) {
	var groups []wire.GroupListing
	for i := range 5 {
		groups = append(groups, wire.GroupListing{Group: fmt.Sprint("junk", i)})
	}
	groups = append(groups, wire.GroupListing{Group: "running", Members: 1})
	for _, refusal := range []error{record.ErrUnsupported, record.ErrForbidden} {
		node := olderNode{refusal, groups}
		all := describeAt(t.Context(), node, "pi1", Query{Limit: 2})
		if !slices.Equal(names(all.groups), []string{"running", "junk0"}) || all.omitted != 4 || all.isIncomplete {
			t.Errorf("%v: of all topics: %+v", refusal, all)
		}
		other := describeAt(t.Context(), node, "pi1", Query{Topic: "other", Limit: 2})
		if len(other.groups) > 0 || other.omitted != 0 || !other.isIncomplete {
			t.Errorf("%v: of a topic that only an omitted group may read: %+v", refusal, other)
		}
	}
}
