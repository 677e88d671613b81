package rights

import "edged/internal/rights/resource"

// What the cluster stores for itself. A test of package wiring compares the names with those that are in use.
const (
	mqttTopic     = resource.StateTopic
	queueTopic    = resource.QueueTopic
	groupsTopic   = "__groups"
	setAsideTopic = "__set_aside"    // records of many topics that could not be forwarded
	upstreamGroup = "edged-upstream" // its offsets decide what is sent upstream
)

// IsOwnTopic reports whether a topic is the cluster's own. Only a rule with its exact name allows its records.
func IsOwnTopic(name string) bool {
	switch name {
	case mqttTopic, queueTopic, groupsTopic, setAsideTopic, resource.ClockTopic:
		return true
	}
	return resource.IsSummaries(name)
}

// IsReservedTopic reports whether edged or Apache Kafka uses a name for a topic of its own. Tools look for Kafka's
// topics, and asking must not create them.
func IsReservedTopic(name string) bool {
	switch name {
	case "__consumer_offsets", "__transaction_state", "__share_group_state", "__cluster_metadata",
		"__remote_log_metadata":
		return true
	}
	return IsOwnTopic(name)
}

// holdsCopies reports whether a resource is a topic with copies of other topics' records. Summaries have the keys of
// their records, so deny rules apply to them one by one.
func holdsCopies(on Resource) bool {
	return on.Kind == Topic && IsOwnTopic(on.Name) && on.Name != groupsTopic && !resource.IsSummaries(on.Name)
}

// IsGroupsTopic reports whether a topic is the one that holds the consumer groups. Clients describe it to learn whether
// all groups have a coordinator, so * and prefixes allow that much.
func IsGroupsTopic(name string) bool { return name == groupsTopic }

// IsOwnGroup reports whether a group is the cluster's own. Changing it needs a rule with its exact name, or
// MayUseUpstream.
func IsOwnGroup(name string) bool { return name == upstreamGroup }

// isOwn reports whether an operation concerns the cluster's own state, which * and prefixes do not allow.
func isOwn(op Operation, on Resource) bool {
	if op == Describe {
		return on.Kind == Topic && on.Name == mqttTopic
	}
	return (on.Kind == Topic && IsOwnTopic(on.Name)) || (on.Kind == Group && IsOwnGroup(on.Name))
}

// MayUseUpstream reports whether a user may decide what is sent to or fetched from the upstream cluster. Nodes do that
// with their own login there, so a right on a local topic is not enough.
func (p *Policy) MayUseUpstream(who Who) bool {
	return p.May(who, AlterConfigs, TheCluster) || p.May(who, Alter, TheCluster)
}
