package site

import (
	"fmt"
	"slices"
	"strconv"

	"edged/record"
	"edged/transport/wire"
)

// TooFewNodes counts the partitions whose topics ask for more replicas than the cluster has nodes for records, and
// returns a warning and advice. The texts are empty if the count is 0.
func TooFewNodes(md wire.Metadata) (partitions int, text, do string) {
	example, nodes := "", 0
	for _, n := range md.Nodes {
		if !n.Witness {
			nodes++
		}
	}
	for _, t := range md.Topics {
		if want, err := strconv.Atoi(t.Configs[replicationKey]); err == nil && want > nodes {
			partitions += len(t.Partitions)
			example = t.Name
		}
	}
	if partitions == 0 {
		return 0, "", ""
	}
	text = fmt.Sprintf("%s more replicas than %s can hold", count(partitions, "partition needs", "partitions need"), count(nodes, "node", "nodes"))
	if nodes < len(md.Nodes) {
		text += " (a witness holds none)"
	}
	return partitions, text, fmt.Sprintf("add a node, or lower the replication: edgectl topic alter %s --replication %d", example, nodes)
}

// replicationKey is the setting of a topic that has its number of replicas, or a word if the cluster chooses it.
const replicationKey = "replication"

// replicaFindings explains why partitions have too few replicas in sync. It advises waiting only if explained is false.
// explained means that a node is away or has a problem.
func replicaFindings(st wire.Status, md wire.Metadata, explained bool) (all []string) {
	short, text, do := TooFewNodes(md)
	if short > 0 {
		all = append(all, text+"; "+do)
	}
	if slices.ContainsFunc(md.Nodes, func(n wire.Node) bool { return !n.Alive }) {
		return all
	}
	switch copied := int(st.UnderReplicated) - short; {
	case st.MetadataLeader == record.NoNode:
		all = append(all, "The cluster's metadata has no leader: nobody can create or change topics. "+leaderlessAdvice(nil))
	case copied > 0 && explained:
		all = append(all, count(copied, "partition has", "partitions have")+" too few replicas in sync. Do not stop a node.")
	case copied > 0:
		all = append(all, count(copied, "partition is still", "partitions are still")+" being copied to all replicas. Wait before you stop a node.")
	case st.InternalUnwell > 0 && short == 0:
		all = append(all, count(int(st.InternalUnwell), "internal partition has", "internal partitions have")+" no leader or too few replicas in sync. "+leaderlessAdvice(nil))
	}
	return all
}
