package routes

import (
	"fmt"
	"slices"
	"testing"

	"edged/node/address/holders"
	"edged/node/metadata"
	"edged/record"
)

func TestSurveyed_tellsSilentFromAwayAndCountsAMachineOnce(t *testing.T) {
	var nodes []*metadata.Node
	for i, host := range []string{"a", "a", "b", "c", "d"} {
		node := &metadata.Node{}
		node.ID = record.NodeID(i + 1)
		node.Host = host
		nodes = append(nodes, node)
	}
	answers := []*holding{
		{TakesPart: true, Holds: true},
		{Holds: true},
		{Holds: true, Connected: map[record.NodeID]bool{4: true}},
		nil,
		nil,
	}
	want := []holders.Node{
		{Contact: holders.Answered, TakesPart: true, Holds: true},
		{Contact: holders.Answered},
		{Contact: holders.Answered, Holds: true},
		{Contact: holders.Silent},
		{Contact: holders.Away},
	}
	for i := range want {
		want[i].Name = fmt.Sprint("node ", i+1)
	}
	if got := surveyed(nodes, answers); !slices.Equal(got, want) {
		t.Errorf("got %+v, want %+v", got, want)
	}
}
