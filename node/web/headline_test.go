package web

import (
	"testing"

	"edged/record"
	"edged/transport/wire"
)

func TestOutage_saysWhatAUserCannotReadOrWrite(t *testing.T) {
	topic := func(name string, voters ...record.NodeID) wire.Topic {
		return wire.Topic{Name: name, Partitions: []wire.Partition{{Leader: 1, Voters: voters}}}
	}
	everywhere, local := topic("orders", 1, 2, 3), topic("solo", 1)
	const nothing = "pi2 and pi3 are away, and nothing can be read or written."
	for name, c := range map[string]struct {
		isSecondUp bool
		topics     []wire.Topic
		want       string
	}{
		"one node away":  {true, []wire.Topic{everywhere}, ""},
		"two nodes away": {false, []wire.Topic{everywhere, topic("hidden", 1)}, nothing},
		"no topic yet":   {false, nil, nothing},
		"edged's own topic": {
			true, []wire.Topic{everywhere, topic("__mqtt", 1, 2, 3), topic("solo", 3)},
			"pi3 is away, and 1 of 3 partitions cannot be read or written.",
		},
		"a local topic": {
			false, []wire.Topic{everywhere, local},
			"pi2 and pi3 are away, and 1 of 2 partitions cannot be read or written.",
		},
	} {
		md := wire.Metadata{Topics: c.topics, Nodes: []wire.Node{
			{ID: 1, Name: "pi1", Voter: true, Alive: true},
			{ID: 2, Name: "pi2", Voter: true, Alive: c.isSecondUp},
			{ID: 3, Name: "pi3", Voter: true},
		}}
		if got := outageOf(md, func(name string) bool { return name != "hidden" }).sentence(); got != c.want {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}
