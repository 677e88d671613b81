package main

import (
	"strings"
	"testing"

	"edged/transport/wire"
)

func TestNodeRemove_namesWhatItWaitsFor(t *testing.T) {
	for want, nodes := range map[string][]wire.Node{
		"still copy 1 replica":    {{ID: 3, Alive: true, Internal: 1}, {ID: 4, Name: "n4"}},
		"still hands over":        {{ID: 3, Alive: true}, {ID: 4, Alive: true}},
		"nodes that are away: n4": {{ID: 3, Alive: true}, {ID: 4, Name: "n4"}},
	} {
		if got := removalWaitsFor(nodes, 3, 1); !strings.Contains(got, want) {
			t.Errorf("%q lacks %q", got, want)
		}
	}
}
