package join

import (
	"testing"

	"edged/node/metadata"
	"edged/record"
)

func TestIsWhole_countsTheLiveNodesOfTheJoinersRole(t *testing.T) {
	node := func(id record.NodeID) *metadata.Node { return &metadata.Node{NodeInfo: metadata.NodeInfo{ID: id}} }
	leaving, witness := node(3), node(4)
	leaving.Leaving = true
	witness.Witness = true
	const dead, founder = 9, 8
	isLive := func(id record.NodeID) bool { return id != dead }
	for name, c := range map[string]struct {
		third     *metadata.Node
		voters    []record.NodeID
		isWitness bool
		expect    int
		want      bool
	}{
		"all nodes run":                 {third: node(3), expect: 3, want: true},
		"a node is dead":                {third: node(dead), expect: 3},
		"a node is being removed":       {third: leaving, expect: 3},
		"a witness takes no such place": {third: witness, expect: 3},
		"a founder is not registered":   {third: witness, voters: []record.NodeID{1, founder}, expect: 3, want: true},
		"the first witness":             {third: node(3), isWitness: true, expect: 3},
		"a second witness":              {third: witness, isWitness: true, expect: 2, want: true},
		"no size is set":                {third: node(3)},
	} {
		nodes, joiner := []*metadata.Node{node(1), node(2), c.third}, metadata.NodeInfo{ID: 7, Witness: c.isWitness}
		if got := isWhole(nodes, c.voters, isLive, joiner, c.expect); got != c.want {
			t.Errorf("%s: the site is whole: %v", name, got)
		}
	}
}
