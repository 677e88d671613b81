package site

import (
	"strings"
	"testing"

	"edged/record"
	"edged/transport/wire"
)

func TestJudge_saysAllIsWellOnlyIfNothingWaits(t *testing.T) {
	stall := "retention of t/0 is stalled: no room"
	for _, c := range []struct {
		name, replication string
		status            wire.Status
		problems          []string
		want, not         string
	}{
		{name: "well", replication: "2", want: "All is well"},
		{name: "a stall", replication: "2", problems: []string{stall}, want: "n1: " + stall, not: "All is well"},
		{name: "a copy", replication: "auto", status: wire.Status{UnderReplicated: 1}, want: "being copied"},
		{name: "a stalled copy", replication: "2", status: wire.Status{UnderReplicated: 1}, problems: []string{stall}, want: "too few replicas in sync", not: "being copied"},
		{name: "a removed node", replication: "3", status: wire.Status{UnderReplicated: 1}, want: "add a node, or lower the replication: edgectl topic alter t --replication 2", not: "being copied"},
		{name: "an internal partition", replication: "2", status: wire.Status{InternalUnwell: 1}, want: "1 internal partition", not: "All is well"},
		{name: "no metadata leader", replication: "2", status: wire.Status{MetadataLeader: record.NoNode}, want: "metadata has no leader", not: "All is well"},
	} {
		t.Run(c.name, func(t *testing.T) {
			s := Site{Nodes: []Node{{Name: "n1", Up: true, Problems: c.problems}, {Name: "n2", Up: true}}}
			s.summarize(c.status, wire.Metadata{
				Nodes:  []wire.Node{{Alive: true}, {Alive: true}},
				Topics: []wire.Topic{{Name: "t", Configs: map[string]string{replicationKey: c.replication}, Partitions: make([]wire.Partition, 1)}},
			}, nil)
			said := strings.Join(append(s.More, s.Sentence), "\n")
			if !strings.Contains(said, c.want) || c.not != "" && strings.Contains(said, c.not) || s.Well != (c.name == "well") {
				t.Errorf("well is %v, and it says:\n%s", s.Well, said)
			}
		})
	}
}

func TestJudge_tellsABrokenLinkFromADeadNode(t *testing.T) {
	for up, want := range map[bool]string{true: "n3 runs, but has no connection", false: "Check that n3 is running and reachable"} {
		s := Site{Nodes: []Node{{Name: "n1", ID: 1, Up: true}, {Name: "n2", ID: 2, Up: true}, {Name: "n3", ID: 3}}}
		s.summarize(wire.Status{Leaderless: 1}, wire.Metadata{Nodes: []wire.Node{{Alive: true}, {Alive: true}, {}}},
			[]wire.NodeDescription{{Peers: []wire.PeerStatus{{ID: 3}}}, {Peers: []wire.PeerStatus{{ID: 3, Up: up}}}})
		if !strings.Contains(s.Sentence, want) || strings.Contains(strings.Join(s.More, " "), "nobody can write") {
			t.Errorf("n2 reaches n3: %v; it says %q and %q", up, s.Sentence, s.More)
		}
	}
}
