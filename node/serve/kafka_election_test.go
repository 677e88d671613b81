package serve

import (
	"testing"

	"edged/record"
	"edged/transport/kafka"
)

func TestInElection_needsAMajorityWithoutALeader(t *testing.T) {
	for name, tc := range map[string]struct {
		leader  record.NodeID
		offline []record.NodeID
		want    bool
	}{
		"a leader":                  {1, []record.NodeID{3}, false},
		"no leader":                 {record.NoNode, nil, true},
		"a dead leader":             {3, []record.NodeID{3}, true},
		"no leader and no majority": {record.NoNode, []record.NodeID{2, 3}, false},
	} {
		up := map[record.NodeID]bool{1: true, 2: true, 3: true}
		for _, n := range tc.offline {
			delete(up, n)
		}
		p := kafka.Partition{Leader: tc.leader, Replicas: []record.NodeID{1, 2, 3}, Offline: tc.offline}
		if got := inElection(kafka.Topic{Partitions: []kafka.Partition{p}}, up); got != tc.want {
			t.Errorf("%s: %v", name, got)
		}
	}
}
