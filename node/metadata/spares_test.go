package metadata

import (
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"edged/internal/limits"
	"edged/record"
)

// siteOf returns a picture with these nodes, which get the ids 1, 2 and so on.
func siteOf(nodes ...Node) *Picture {
	p := &Picture{}
	for i, n := range nodes {
		n.ID = record.NodeID(i + 1)
		if n.NativeAddr == "" {
			n.NativeAddr = fmt.Sprint("host", n.ID)
		}
		if n.Name == "" {
			n.Name = fmt.Sprint("pi", n.ID)
		}
		p.nodes = append(p.nodes, &n)
	}
	return p
}

func upFor(d time.Duration) Presence   { return Presence{Up: true, For: d} }
func awayFor(d time.Duration) Presence { return Presence{Away: true, For: d} }

func TestNextReplacement(t *testing.T) {
	const s, hour = time.Second, time.Hour
	var member Node
	spare := Node{Spare: true}
	back := Node{Leaving: true, ReplacedBy: 9}
	named := func(n Node, name string) Node {
		n.Name = name
		return n
	}
	for name, test := range map[string]struct {
		nodes     []Node
		seen      []Presence
		awayAfter time.Duration
		want      *ReplaceNode
		wait      time.Duration
	}{
		"growth": {
			[]Node{member, spare}, []Presence{upFor(hour), upFor(10 * s)}, SpareAfter, &ReplaceNode{2, 0}, 20 * s,
		},
		"the spare waits for a minute": {
			[]Node{member, spare}, []Presence{awayFor(hour), upFor(45 * s)}, SpareAfter, &ReplaceNode{2, 1}, 15 * s,
		},
		"a reboot takes a minute": {
			[]Node{member, spare}, []Presence{awayFor(5 * s), upFor(hour)}, SpareAfter, &ReplaceNode{2, 1}, 55 * s,
		},
		"replace-after is longer": {
			[]Node{member, spare}, []Presence{awayFor(0), upFor(hour)}, hour, &ReplaceNode{2, 1}, hour,
		},
		"replace-after is 0":        {[]Node{member, spare}, []Presence{awayFor(hour), upFor(hour)}, 0, nil, 0},
		"other nodes hear the node": {[]Node{member, spare}, []Presence{{For: hour}, upFor(hour)}, SpareAfter, nil, 0},
		"a member is no spare": {
			[]Node{member, member}, []Presence{awayFor(hour), upFor(hour)}, SpareAfter, nil, 0,
		},
		"the spare is away": {
			[]Node{member, spare}, []Presence{awayFor(hour), awayFor(hour)}, SpareAfter, nil, 0,
		},
		"another role": {
			[]Node{{NodeInfo: NodeInfo{Witness: true}}, spare}, []Presence{awayFor(hour), upFor(30 * s)},
			SpareAfter, &ReplaceNode{2, 0}, 0,
		},
		"another zone": {
			[]Node{{NodeInfo: NodeInfo{Zone: "barn"}}, spare}, []Presence{awayFor(hour), upFor(30 * s)},
			SpareAfter, &ReplaceNode{2, 0}, 0,
		},
		"the name tells the place": {
			[]Node{member, member, named(spare, "pi2")},
			[]Presence{awayFor(hour), awayFor(SpareAfter), upFor(SpareAfter)},
			SpareAfter, &ReplaceNode{3, 2}, 0,
		},
		"the longest absence tells the place": {
			[]Node{member, member, spare}, []Presence{awayFor(hour), awayFor(SpareAfter), upFor(SpareAfter)},
			SpareAfter, &ReplaceNode{3, 1}, 0,
		},
		"an old board stands by": {
			[]Node{member, back}, []Presence{upFor(hour), upFor(0)}, SpareAfter, &ReplaceNode{2, 0}, RejoinAfter,
		},
		"an old board is the next spare": {
			[]Node{member, back}, []Presence{awayFor(SpareAfter), upFor(SpareAfter)}, SpareAfter, &ReplaceNode{2, 1}, 0,
		},
	} {
		seen := map[record.NodeID]Presence{}
		for i, presence := range test.seen {
			seen[record.NodeID(i+1)] = presence
		}
		got, wait := NextReplacement(siteOf(test.nodes...), seen, test.awayAfter)
		if fmt.Sprint(got) != fmt.Sprint(test.want) || wait != test.wait {
			t.Errorf("%s: got %v after %v, want %v after %v", name, got, wait, test.want, test.wait)
		}
	}
}

func TestReplaceNode_givesOneSpareOnePlace(t *testing.T) {
	p := siteOf(Node{}, Node{}, Node{NodeInfo: NodeInfo{Witness: true}}, Node{Spare: true})
	_, _, err := (&ReplaceNode{Spare: 4, Old: 3}).apply(p)
	if !errors.Is(err, record.ErrRefused) {
		t.Errorf("a node with records takes the place of a witness: %v", err)
	}
	for _, old := range []record.NodeID{1, 2} {
		p, _, err = (&ReplaceNode{Spare: 4, Old: old}).apply(p)
		if err != nil {
			t.Fatal(err)
		}
	}
	if first := p.Node(1); first.ReplacedBy != 4 || !first.Leaving || !p.Retired(first) || p.Banned(1) {
		t.Errorf("the first node is %+v", first)
	}
	if p.Node(2).Leaving || p.Node(4).Spare {
		t.Errorf("the spare is %+v, and the second node is %+v", p.Node(4), p.Node(2))
	}
}

func TestNodeLimitUses_warnBeforeTheLimitsRefuse(t *testing.T) {
	p := siteOf(slices.Repeat([]Node{{Leaving: true, ReplacedBy: 1}}, 51)...)
	p.tombstoneCount = 31_999
	if found := limits.Findings(p.NodeLimitUses()); found != nil {
		t.Errorf("the findings below 80 %% are %v", found)
	}
	p.nodes = append(p.nodes, &Node{})
	p.tombstoneCount++
	if found := limits.Findings(p.NodeLimitUses()); len(found) != 2 {
		t.Errorf("the findings at 80 %% are %v", found)
	}
}
