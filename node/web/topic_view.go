package web

import (
	"context"
	"errors"
	"net/http"
	"slices"

	"edged/node/health/lag"
	"edged/node/health/positions"
	"edged/node/metadata"
	"edged/record"
	"edged/transport/wire"
)

// maxTopicGroups bounds the groups in the view of a topic. Each costs a request.
const maxTopicGroups = lag.MaxRanked

// topicView is the answer of api/topics/T.
type topicView struct {
	ID            string          `json:"id"`
	Nodes         []nodeView      `json:"nodes"`
	Partitions    []partitionView `json:"partitions"`
	Groups        []groupView     `json:"groups"`
	GroupsMissing bool            `json:"groups_missing,omitempty"`
	// GroupsOmitted counts those of the missing groups that are known to read the topic.
	GroupsOmitted int32 `json:"groups_omitted,omitempty"`
}

// groupView is a consumer group with its lag in one topic.
type groupView struct {
	Name          string          `json:"name"`
	State         string          `json:"state"`
	Members       int32           `json:"members"`
	Lag           int64           `json:"lag"`
	LagIncomplete bool            `json:"lag_incomplete,omitempty"`
	Partitions    []lag.Partition `json:"partitions"`
}

// describeTopic answers GET /api/topics/T.
func (s *Server) describeTopic(w http.ResponseWriter, r *http.Request) {
	topic := r.PathValue("topic")
	md, err := s.metadataOf(r.Context(), topic)
	if err != nil {
		s.fail(w, topic, err)
		return
	}
	admin := s.cfg.Cluster.Admin()
	positions.FillBounds(r.Context(), admin, md.Topics)
	reader := s.ReaderOf(r)
	list := positions.Groups(r.Context(), admin, md, positions.Query{Topic: topic, Limit: maxTopicGroups, For: &reader})
	isMissing := list.IsIncomplete || list.Omitted > 0 || s.lacksCoordinator(r.Context())
	view := topicView{
		ID: md.Topics[0].ID, Nodes: nodeViews(md.Nodes), Partitions: partitionViews(md),
		Groups: []groupView{}, GroupsMissing: isMissing, GroupsOmitted: list.Omitted,
	}
	for _, g := range list.Groups {
		if reader.MayDescribeGroup(g.Group, topic) { // The rules of a coordinator may be older than those of this node.
			sum, isKnown := lag.Sum(g.Partitions)
			view.Groups = append(view.Groups, groupView{g.Group, g.State, g.Members, sum, !isKnown, g.Partitions})
		}
	}
	answer(w, http.StatusOK, view)
}

// lacksCoordinator reports whether there may be groups for which no node answers.
func (s *Server) lacksCoordinator(ctx context.Context) bool {
	md, err := s.metadataOf(ctx, metadata.GroupsTopic)
	if err != nil {
		return !errors.Is(err, record.ErrUnknownTopic)
	}
	return !allAreLed(md)
}

// allAreLed reports whether each partition has a leader that is alive, and has its majority.
func allAreLed(md wire.Metadata) bool {
	for _, p := range partitionViews(md) {
		if !slices.ContainsFunc(md.Nodes, func(n wire.Node) bool { return n.ID == p.Leader && n.Alive }) {
			return false
		}
	}
	return true
}

// metadataOf returns metadata with exactly one topic.
func (s *Server) metadataOf(ctx context.Context, topic string) (wire.Metadata, error) {
	ctx, cancel := context.WithTimeout(ctx, clusterTimeout)
	defer cancel()
	md, err := s.cfg.Cluster.Metadata(ctx, []string{topic})
	if err != nil {
		return md, silenceOf("the cluster", err)
	}
	if len(md.Topics) != 1 {
		return md, record.ErrUnknownTopic
	}
	return md, md.Topics[0].Err
}
