package sitereport

import (
	"slices"
	"testing"

	"edged/transport/wire"
)

func TestForOwner_omitsFeaturesAndRewordsStoredEvents(t *testing.T) {
	var got []string
	for _, e := range forOwner([]wire.NodeEvent{
		{Kind: "config", Text: "users, data files are now supported by all nodes"},
		{Kind: "config", Text: "these features are now supported by all nodes: users, data f…"},
		{Kind: "config", Text: "backlogs that wait until a disk is low, topics with an upstream, compacted t…"},
		{Kind: "config", Text: "the settings were read again"},
		{Kind: "membership", Text: "node 1 (pi1) is lost"},
		{Kind: "membership", Text: "b may fail: a goes on. If a is lost, run on b: edgectl node recover"},
		{Kind: "disk", Text: "a file is lost: context canceled"},
	}) {
		got = append(got, e.Text)
	}
	want := []string{
		"the settings were read again", "node 1 (pi1) is away", "b may fail: a goes on.",
		"a file is lost: the request was broken off",
	}
	if !slices.Equal(got, want) {
		t.Errorf("got %q", got)
	}
}

func TestNewest_refusalsHideNoOtherEvent(t *testing.T) {
	var events []wire.NodeEvent
	for _, kind := range []string{"sign-in", "leader", "refusal"} {
		for range 2 * maxEvents {
			events = append(events, wire.NodeEvent{Kind: kind})
		}
	}
	got := newest(events)
	if len(got) != 2*maxEvents || got[maxEvents-1].Kind != "sign-in" || got[maxEvents].Kind != "leader" {
		t.Errorf("got %v", got)
	}
}

func TestWithNames_alsoNamesANodeThatWasRemoved(t *testing.T) {
	events := withNames([]wire.NodeEvent{
		{Kind: "audit", Text: "removed node 5"},
		{Kind: "membership", Text: "node 5 (shed) was permanently removed from the cluster"},
		{Kind: "membership", Text: "node 6 (pi1) is away"},
		{Kind: "audit", Text: "moved partition 0 of topic t to nodes 1, 2"},
	}, []wire.Node{{ID: 1, Name: "pi1"}, {ID: 2, Name: "pi2"}})
	for i, want := range []string{
		"removed shed",
		"shed was permanently removed from the cluster",
		"pi1 (6) is away",
		"moved partition 0 of topic t to nodes pi1 (1), pi2",
	} {
		if events[i].Text != want {
			t.Errorf("the page says %q, not %q", events[i].Text, want)
		}
	}
}
