package serve

import (
	"maps"
	"slices"

	"edged/internal/coordinator/consumergroup"
	"edged/internal/limits"
	"edged/internal/loss"
	"edged/node/metadata"
)

// LimitUses returns the use of the limits on groups, topics, partitions, replicas and nodes. It asks no other node.
func (srv *Server) LimitUses() []limits.Use {
	p := srv.View.Picture()
	return slices.Concat(srv.groups.limitUses(), usageOf(p).limitUses(srv.Settings.KafkaAutoCreate), p.NodeLimitUses())
}

// limitUses returns the use of the fullest coordinator that has a replica here. Followers count too, so that a change
// of the leader does not interrupt a warning.
func (s *groupLogs) limitUses() []limits.Use {
	s.mu.Lock()
	states := slices.Collect(maps.Values(s.mu.states))
	s.mu.Unlock()
	fullestGroups, fullestBytes := consumergroup.New().LimitUses()
	for _, state := range states {
		groups, bytes := state.LimitUsesAt(s.srv.groupTime(), consumergroup.DefaultTiming().Retention)
		fullestGroups.Used = max(fullestGroups.Used, groups.Used)
		fullestBytes.Used = max(fullestBytes.Used, bytes.Used)
	}
	return []limits.Use{fullestGroups, fullestBytes}
}

// limitUses counts from where leavesRoom begins to refuse a topic with autoPartitions partitions. If that is 0, the
// node auto-creates nothing, and the limits themselves count.
func (u usage) limitUses(autoPartitions int) []limits.Use {
	// needed is what leavesRoom wants to be free beside the reserve.
	use := func(name limits.Name, used, limit, needed int) limits.Use {
		firstRefusal := limit - reservedPartitions - needed + 1
		everAutoCreates := autoPartitions > 0 && firstRefusal > 0
		if !everAutoCreates {
			return limits.Use{Name: name, Used: int64(used), Room: int64(limit)}
		}
		return limits.Use{Name: name, Used: int64(used), Room: int64(firstRefusal), Bound: limits.AutoCreation}
	}
	return []limits.Use{
		use(limits.Topics, u.topics, metadata.MaxTopics, u.nodes),
		use(limits.Partitions, u.partitions, metadata.MaxPartitions, u.nodes*autoPartitions),
		use(limits.Replicas, u.replicas, metadata.MaxReplicasPerNode, metadata.AutoReplicas(u.nodes)*autoPartitions),
	}
}

// reportUnread reports the records that a group had not read when it gave way. A partition without a replica on this
// node counts as one such record, because the coordinator cannot wait for another node.
func (srv *Server) reportUnread(offsets []consumergroup.Offset) {
	var unread int64
	for _, o := range offsets {
		t := srv.View.Picture().Topic(o.Topic)
		isOfTopic := t != nil && t.Partitions[0].Group == o.First && int(o.Partition) < len(t.Partitions)
		if !isOfTopic || o.Offset < 0 {
			continue
		}
		part := srv.View.Host().Lookup(t.Partitions[o.Partition].Group)
		if part == nil {
			unread++
			continue
		}
		unread += int64(max(part.HighWatermark()-max(o.Offset, part.LogStart()), 0))
	}
	srv.Progress.Losses().Report(loss.OfIdleGroups(unread))
}
