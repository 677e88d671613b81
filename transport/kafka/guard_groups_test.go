package kafka

import (
	"fmt"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"
)

func TestAssignHidden_dealsEachPartitionOnce(t *testing.T) {
	leaders := kmsg.ConsumerMemberAssignment{Topics: []kmsg.ConsumerMemberAssignmentTopic{
		{Topic: "open", Partitions: []int32{7}}, {Topic: "hidden", Partitions: []int32{0, 1, 2}},
	}}
	given := []GroupAssignment{{"a", leaders.AppendTo(nil)}, {"b", []byte("garbage")}, {"nobody", nil}}
	members := map[string][]string{"a": {"hidden", "open"}, "b": {"gone", "hidden"}, "leader": {"open"}}
	got := ""
	assignments, err := assignHidden(given, members, map[string]int{"hidden": 3, "gone": 0})
	if err != nil {
		t.Fatal(err)
	}
	for _, a := range assignments {
		var read kmsg.ConsumerMemberAssignment
		if err := read.ReadFrom(a.Assignment); err != nil {
			t.Fatal(err)
		}
		got += fmt.Sprint(a.Member, read.Topics)
	}
	if want := "a[{open [7]} {hidden [0 2]}]b[{hidden [1]}]leader[]"; got != want {
		t.Errorf("%s, want %s", got, want)
	}
}
