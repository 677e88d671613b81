package timeline

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"edged/record"
	"edged/transport/wire"
)

func TestSpans_callAGapOnlyWhatTheNodeHasSeen(t *testing.T) {
	type nodes = []record.NodeID
	change := func(second int64, leader record.NodeID, epoch record.Epoch) wire.LeaderChange {
		return wire.LeaderChange{At: time.Unix(second, 0), Leader: leader, Epoch: epoch}
	}
	all := nodes{1, 2, 3}
	for name, c := range map[string]struct {
		lost, replicas nodes
		last           wire.LeaderChange
		want           string
	}{
		"the leader dies":          {nodes{2}, all, change(30, 3, 2), "[led gap led]"},
		"the node is cut off":      {nodes{2, 3}, all, change(30, 3, 2), "[led unknown led]"},
		"it leads after the cut":   {nodes{2, 3}, all, change(30, 1, 3), "[led unknown led]"},
		"nobody has led meanwhile": {nodes{2, 3}, all, change(30, 1, 2), "[led gap led]"},
		"the successor is hidden":  {nodes{3}, all, change(30, 3, 2), "[led unknown led]"},
		"the leader has stayed":    {nil, all, change(30, 2, 1), "[led unknown led]"},
		"the replica has moved":    {nil, nodes{2, 3}, change(30, 3, 2), "[led gap unknown]"},
	} {
		var absences Absences
		for i := range int64(2 * maxAbsences) { // Only the first absence falls into the gap.
			for _, node := range c.lost {
				absences.Lost(node, time.Unix(100*i+21, 0))
				absences.Connected(node, time.Unix(100*i+29, 0))
			}
		}
		o := Observer{Node: 1, Absences: absences.Of(func(record.NodeID) bool { return true })}
		changes := []wire.LeaderChange{change(1, -1, 0), change(2, 2, 1), change(20, -1, 1), c.last}
		var got []State
		for _, span := range o.Spans(changes, c.replicas, len(all)) {
			got = append(got, span.State)
		}
		if fmt.Sprint(got) != c.want || len(o.Absences) != maxAbsences*len(c.lost) {
			t.Errorf("%s: %v with %d absences, want %s", name, got, len(o.Absences), c.want)
		}
	}
}

func TestSpans_showSilenceFromTheLastContactAndAHandoverAsNoGap(t *testing.T) {
	type changes = []wire.LeaderChange
	at := time.UnixMilli
	const none = record.NoNode
	begun := wire.LeaderChange{At: at(5000), Leader: none, Epoch: 2, Handover: true}
	handedOver := wire.LeaderChange{At: at(5030), Leader: 3, Epoch: 2, Handover: true}
	for want, c := range map[string]struct {
		now   int64
		later changes
	}{
		"[2000 silent gap 5030 led]": {9000, changes{
			{At: at(5000), Leader: none, Epoch: 1, SilentMs: 3000}, {At: at(5030), Leader: 3, Epoch: 2},
		}},
		"[4000 silent gap 5030 led]": {9000, changes{{At: at(5030), Leader: 3, Epoch: 2, SilentMs: 1030}}},
		"[1000 silent gap]":          {9000, changes{{At: at(2000), Leader: none, Epoch: 1, SilentMs: 1500}}},
		"[5000 handover 5030 led]":   {9000, changes{begun, handedOver}},
		"[5010 handover 5030 led]":   {9000, changes{{At: at(5010), Leader: none, Epoch: 1}, handedOver}},
		"[5000 handover]":            {5020, changes{begun}},
		"[5000 gap]":                 {60_000, changes{begun}},
		"[5000 gap 8000 led]":        {9000, changes{begun, {At: at(8000), Leader: 3, Epoch: 3}}},
	} {
		all := append(changes{{At: at(1000), Leader: 2, Epoch: 1}}, c.later...)
		var got []string
		for _, span := range (Observer{Node: 1, Now: at(c.now)}).Spans(all, []record.NodeID{1, 2, 3}, 3)[1:] {
			got = append(got, fmt.Sprint(span.From))
			if span.Silent {
				got = append(got, "silent")
			}
			got = append(got, string(span.State))
		}
		if fmt.Sprint(got) != want {
			t.Errorf("got %v, want %s", got, want)
		}
	}
}

func TestSince_isTheCreationButHidesNoSpan(t *testing.T) {
	for name, c := range map[string]struct {
		created, want int64
		spans         []Span
	}{
		"older than the node":          {9_000, 9_000, []Span{{From: 10_100}}},
		"created before its eyes":      {20_000, 20_100, []Span{{From: 20_100}}},
		"the replica came later":       {20_000, 20_000, []Span{{From: 50_000}}},
		"created by a clock ahead":     {90_000, 20_100, []Span{{From: 20_100}}},
		"the node never had a replica": {20_000, 20_000, nil},
	} {
		o := Observer{Started: time.Unix(10, 0), Now: time.Unix(60, 0), Created: map[string]int64{"t": c.created}}
		if got := o.Since("t", c.spans); got != c.want {
			t.Errorf("%s: got %d, want %d", name, got, c.want)
		}
	}
}

func TestSpans_areUnknownWhileTheObserverWasFrozen(t *testing.T) {
	o := Observer{Node: 1, Absences: []Absence{{Node: 1, From: 10_000, To: 60_000}}}
	changes := []wire.LeaderChange{
		{At: time.UnixMilli(0), Leader: 1, Epoch: 1}, {At: time.UnixMilli(60_100), Leader: 2, Epoch: 2},
	}
	got := o.Spans(changes, []record.NodeID{1, 2, 3}, 3)
	if len(got) != 3 || got[1].State != Unknown || got[1].From != 10_000 {
		t.Errorf("got %+v", got)
	}
}

func TestSpans_showNoElectionThatTheObserverHasNotSeen(t *testing.T) {
	type changes = []wire.LeaderChange
	at := time.UnixMilli
	const none, lost = record.NoNode, "node 2 refused connections"
	first := wire.LeaderChange{At: at(1000), Leader: 2, Epoch: 1, Reason: "node 2 was elected"}
	const found = "node 2 already led when node 1 started"
	o := Observer{Node: 1, Started: at(0), Absences: []Absence{{Node: 1, From: 500, To: 45_000}}}
	for name, c := range map[string]struct {
		later changes
		want  []string
	}{
		"a restart": {nil, []string{found}},
		"a freeze": {
			changes{
				{At: at(45_001), Leader: none, Epoch: 1, SilentMs: 2000},
				{At: at(45_010), Leader: 3, Epoch: 2, SilentMs: 2000, Reason: "node 3 was elected"},
			},
			[]string{found, "the process of node 1 did not run", "node 3 already led when node 1 ran again"},
		},
		"a leader that returns": {
			changes{
				{At: at(90_000), Leader: none, Epoch: 1, Reason: lost},
				{At: at(90_900), Leader: 2, Epoch: 2, Reason: lost},
			},
			[]string{found, lost, "node 2 was elected"},
		},
	} {
		var got []string
		all := append(changes{{At: at(100), Leader: none, Epoch: 1}, first}, c.later...)
		for _, span := range o.Spans(explained(o, all), []record.NodeID{1, 2, 3}, 3) {
			got = append(got, span.Reason)
		}
		if !slices.Equal(got, c.want) {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}

// explained is Explain for changes that are oldest first, in a cluster of three nodes.
func explained(o Observer, changes []wire.LeaderChange) []wire.LeaderChange {
	slices.Reverse(changes)
	o.Explain(changes, 3)
	slices.Reverse(changes)
	return changes
}

func TestExplain_saysAlreadyLedOnlyOfAnEpochThatTheObserverHasKnown(t *testing.T) {
	type changes = []wire.LeaderChange
	at := time.UnixMilli
	const none, elected = record.NoNode, "node 2 was elected"
	started := wire.LeaderChange{At: at(100), Leader: none, Epoch: 4}
	led := wire.LeaderChange{At: at(200), Leader: 2, Epoch: 4}
	lost := wire.LeaderChange{At: at(5000), Leader: none, Epoch: 4}
	o := Observer{Node: 1, Started: at(0), Absences: []Absence{{2, 5000, 15_000}, {3, 5000, stillOpen}}}
	for _, c := range []struct {
		earlier changes
		epoch   record.Epoch
		voted   bool
		want    string
	}{
		{changes{started}, 5, true, elected},
		{changes{started}, 5, false, "node 1 did not see the election of node 2"},
		{changes{started}, 4, true, "node 2 already led when node 1 started"},
		{changes{started, led, lost}, 5, true, elected},
		{changes{started, led, lost}, 5, false, "node 1 did not see the election of node 2"},
		{changes{started, led, lost}, 4, true, "node 2 already led when node 1 made contact"},
	} {
		last := wire.LeaderChange{At: at(15_100), Leader: 2, Epoch: c.epoch, Voted: c.voted, Reason: elected}
		if got := explained(o, append(c.earlier, last))[len(c.earlier)].Reason; got != c.want {
			t.Errorf("%+v: got %q", c, got)
		}
	}
}
