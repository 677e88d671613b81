package sitereport

import (
	"maps"
	"slices"

	"edged/internal/admin"
	"edged/record"
	"edged/transport/wire"
)

// ShownTo returns a copy of a report of Look, without the names that a reader may not see. It serves a caller that
// collects one report with the rights of a node, and gives it to many users.
func (s Site) ShownTo(r admin.Reader) *Site {
	if r.Sees(nil) {
		return &s
	}
	s.Topics = slices.DeleteFunc(slices.Clone(s.Topics), func(t Topic) bool { return !r.SeesTopic(t.Name) })
	s.showGroupsTo(r, s.lags)
	if !r.SeesAllGroups() { // The count includes hidden groups.
		s.GroupsOmitted = 0
	}
	s.Events = slices.Clone(s.Events)
	for i, about := range s.about {
		s.Events[i].Text = r.Text(s.Events[i].Text, about)
	}
	s.facts.Answers = maps.Clone(s.facts.Answers)
	for node, answer := range s.facts.Answers {
		answer.Description = answer.Description.ShownTo(r)
		s.facts.Answers[node] = answer
	}
	topics := slices.Clone(s.facts.Metadata.Topics)
	s.facts.Metadata.Topics = slices.DeleteFunc(topics, func(t wire.Topic) bool { return !r.SeesTopic(t.Name) })
	if len(s.facts.Metadata.Topics) < len(topics) {
		s.facts.HidesTopics = true
		s.facts.Metadata.Nodes = withLeadsOfTopics(s.facts.Metadata)
	}
	s.More = []string{}
	s.summarize(s.facts)
	return &s
}

// withLeadsOfTopics returns copies of the nodes, which count only the partitions that the metadata lists.
func withLeadsOfTopics(md wire.Metadata) []wire.Node {
	leads := map[record.NodeID]int32{}
	for _, t := range md.Topics {
		for _, p := range t.Partitions {
			if !IsInternal(t.Name) {
				leads[p.Leader]++
			}
		}
	}
	nodes := slices.Clone(md.Nodes)
	for i, n := range nodes {
		nodes[i].Leaders = leads[n.ID]
	}
	return nodes
}
