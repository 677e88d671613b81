package serve

import (
	"fmt"
	"slices"

	"edged/metadata"
	"edged/record"
	"edged/transport/wire"
	"edged/units"
)

// Pair describes a cluster in which two nodes hold the records. It returns the zero value for any other cluster.
func (srv *Server) Pair() wire.Pair {
	v := srv.View
	return describePair(v.Picture(), v.Voters(record.MetadataGroup), v.Up())
}

// pairState is what describePair works from.
type pairState struct {
	p             *metadata.Picture
	voters        []record.NodeID // of the metadata
	up            map[record.NodeID]bool
	first, second *metadata.Node
}

func describePair(p *metadata.Picture, voters []record.NodeID, up map[record.NodeID]bool) wire.Pair {
	nodes := p.DataNodes()
	leaving := slices.ContainsFunc(p.NodesSorted(), func(n *metadata.Node) bool { return n.Leaving && len(p.ReplicasOn(n.ID)) > 0 })
	if len(nodes) != 2 || leaving || len(voters) == 0 || !p.Enabled(record.StaleMarks) {
		return wire.Pair{}
	}
	s := pairState{p, voters, up, nodes[0], nodes[1]}
	if s.second.Name < s.first.Name {
		s.first, s.second = s.second, s.first
	}
	if !slices.Contains(voters, s.first.ID) {
		s.first, s.second = s.second, s.first
	}
	out := wire.Pair{
		First: s.first.ID, Second: s.second.ID, OneDisk: int32(p.Behind(s.first.ID) + p.Behind(s.second.ID)),
		FirstMayFail: s.goesOnAlone(s.second, s.first), SecondMayFail: s.goesOnAlone(s.first, s.second),
	}
	if s.lender() != nil {
		out.FirstMayFail, out.SecondMayFail = false, false
	}
	if out.Text = s.trouble(); out.Text == "" {
		out.Well, out.Text = true, s.promise(out)
	}
	if single := singleReplicas(p); single > 0 && out.Well {
		out.Text = fmt.Sprintf("Topics with replication 1 stop with their node (%s). %s", units.Count(single, "partition"), out.Text)
	}
	return out
}

// lender returns the connected node whose vote is on its way to the other node or back, nil if there is none. Both vote
// for a moment then, and neither goes on alone.
func (s pairState) lender() *metadata.Node {
	if n, _ := s.p.Lender(); n != nil && s.up[n.ID] && len(s.voters) <= 2 {
		return n
	}
	return nil
}

// decidesWithout reports whether the connected voters are a majority without a node.
func (s pairState) decidesWithout(id record.NodeID) bool {
	left := slices.DeleteFunc(slices.Clone(s.voters), func(v record.NodeID) bool { return v == id || !s.up[v] })
	return len(left) > len(s.voters)/2
}

// goesOnAlone reports whether n would take writes without a command after the loss of the other node.
func (s pairState) goesOnAlone(n, other *metadata.Node) bool {
	return s.up[n.ID] && s.p.Behind(n.ID) == 0 && s.decidesWithout(other.ID)
}

// trouble says what is wrong and what to do, "" if all is well.
func (s pairState) trouble() string {
	both := [][2]*metadata.Node{{s.first, s.second}, {s.second, s.first}}
	for _, n := range both {
		if s.up[n[0].ID] && !s.up[n[1].ID] {
			return s.alone(n[0], n[1])
		}
	}
	if !s.up[s.first.ID] {
		return fmt.Sprintf("%s and %s are away, and only they hold records. Start them.", s.first.Name, s.second.Name)
	}
	for _, n := range both {
		if s.p.Behind(n[0].ID) > 0 {
			return fmt.Sprintf("%s is not in sync: some records are on the disk of %s only. Do not stop %[2]s.", n[0].Name, n[1].Name)
		}
	}
	for _, id := range s.voters {
		if n := s.p.Node(id); n != nil && !s.up[id] {
			return fmt.Sprintf("The witness %s is away. Start it before you stop %s or %s.", n.Name, s.first.Name, s.second.Name)
		}
	}
	if s.lender() != nil || !s.decidesWithout(s.second.ID) {
		return fmt.Sprintf("The vote on the metadata is moving between %s and %s. Stop neither.", s.first.Name, s.second.Name)
	}
	return ""
}

// alone describes a node whose partner is away.
func (s pairState) alone(n, away *metadata.Node) string {
	if s.goesOnAlone(n, away) {
		return fmt.Sprintf("%s goes on without %s. New records are on one disk only.", n.Name, away.Name)
	}
	text := fmt.Sprintf("%s waits for %s.", n.Name, away.Name)
	if s.p.Behind(n.ID) > 0 {
		text = fmt.Sprintf("%s waits for %s, which may have newer records.", n.Name, away.Name)
	}
	command := "edgectl node recover"
	if s.decidesWithout(away.ID) {
		command = fmt.Sprintf("edgectl node remove --force %s, and then edgectl node recover", away.Name)
	}
	return fmt.Sprintf("%s Start %s. If it is permanently lost, run on %s: %s", text, away.Name, n.Name, command)
}

// promise says which node may fail while all is well.
func (s pairState) promise(pair wire.Pair) string {
	if pair.FirstMayFail {
		return fmt.Sprintf("Either %s or %s may fail: the other goes on, with the vote of the witness.", s.first.Name, s.second.Name)
	}
	return fmt.Sprintf("%s may fail: %s goes on. If %[2]s is lost, run on %[1]s: edgectl node recover", s.second.Name, s.first.Name)
}

// singleReplicas counts the partitions of topics that ask for one replica.
func singleReplicas(p *metadata.Picture) (partitions int) {
	for _, t := range p.Topics() {
		if t.Configs.Replication == 1 {
			partitions += len(t.Partitions)
		}
	}
	return partitions
}
