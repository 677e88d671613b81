package judge

import (
	"cmp"
	"fmt"
	"strconv"

	"edged/internal/finding"
	"edged/internal/text/units"
	"edged/record"
	"edged/transport/wire"
)

// replicationKey is the setting of a topic that has its number of replicas, or a word if the cluster chooses it.
const replicationKey = "replication"

func (c *cluster) leaderless() []finding.Finding {
	n := int(c.Status.Leaderless)
	if n == 0 {
		return nil
	}
	what := c.ofPartitions(n, "has", "have") + " no leader and cannot be read or written."
	if len(c.nodesThatAre(away)) == 0 && len(c.nodesThatAre(cutOff)) > 0 {
		what = c.ofPartitions(n, "has", "have") + " no leader that the answering node reaches."
	}
	do := cmp.Or(c.recoveryAdvice(c.Status.NeedRecovery), c.leaderAdvice(c.partitionsOnlyWait()))
	return one(finding.Leaderless, record.NoNode, finding.Failure, what, do)
}

// recoveryAdvice returns the next step if so many partitions have lost their majority with removed nodes, or else "".
// A recovery removes each node that it cannot reach, so the other nodes must be back first.
func (c *cluster) recoveryAdvice(partitions int32) string {
	isAnyNodeMissing := len(c.nodesThatAre(away)) > 0 || c.causeIsKnown()
	if partitions == 0 || isAnyNodeMissing {
		return ""
	}
	return "Too many replicas were on removed nodes, so no election can help. " +
		"To go on without the records that only those nodes had, type on a node: sudo edgectl node recover"
}

func (c *cluster) metadataLeader() []finding.Finding {
	if c.Status.MetadataLeader != record.NoNode || c.pairHasAdvice() {
		return nil
	}
	const what = "The cluster's metadata has no leader: nobody can create or change topics."
	return one(finding.NoMetadataLeader, record.NoNode, finding.Failure, what, c.leaderAdvice(c.metadataOnlyWaits()))
}

// pairHasAdvice reports whether the text about a pair of nodes says what to do.
func (c *cluster) pairHasAdvice() bool { return c.Status.Pair.Text != "" && !c.Status.Pair.Well }

// causeIsKnown reports whether another finding says why a node is not connected.
func (c *cluster) causeIsKnown() bool { return len(c.explained) > 0 || len(c.nodesThatAre(cutOff)) > 0 }

// waitAdvice returns the next step while no node is away, or "" if the finding about the cause has that step.
func (c *cluster) waitAdvice() string {
	if c.causeIsKnown() {
		return ""
	}
	return "Wait a moment; if it stays so, " + finding.AskDoctor
}

// leaderAdvice returns the next step for a missing leader, or "" if the finding about its cause has that step. A
// recovery gives up records, so it is advised only while neither an election nor another finding offers a way.
func (c *cluster) leaderAdvice(onlyWaitsForElection bool) string {
	switch {
	case len(c.nodesThatAre(away)) == 0:
		return c.waitAdvice()
	case c.causeIsKnown() || c.pairHasAdvice():
		return ""
	case onlyWaitsForElection:
		return "The other nodes are enough for an election, which takes longer on slow cards. " + c.waitAdvice()
	}
	return "After a permanent loss, see: edgectl node recover --dry-run"
}

// replication returns the state of the replicas. It advises waiting only if nodesAreWell, because otherwise the copying
// may never end.
func (c *cluster) replication(nodesAreWell bool) (all []finding.Finding) {
	const seeWhich = " To see which partitions, type: edgectl partition list"
	st := c.Status
	unplaceable, _, _ := TooFewNodes(c.Metadata)
	// The partitions without a leader have a finding of their own.
	behind := int(st.UnderReplicated-st.Leaderless) - unplaceable
	switch {
	case behind > 0 && nodesAreWell:
		what := c.ofPartitions(behind, "is", "are") + " still being copied to all replicas."
		do := "Wait before you stop a node." + seeWhich
		return one(finding.UnderReplicated, record.NoNode, finding.Warning, what, do)
	case behind > 0:
		what := c.ofPartitions(behind, "has", "have") + " too few replicas in sync."
		return one(finding.UnderReplicated, record.NoNode, finding.Warning, what, "Do not stop a node."+seeWhich)
	case st.Leaderless > 0:
		return nil
	case st.Partitions > 0 && st.UnderReplicated == 0:
		what := units.Count(st.Partitions, "partition") + ", each with a leader and all replicas in sync"
		all = one(finding.UnderReplicated, record.NoNode, finding.OK, what, "")
	}
	allPresent := len(c.nodesThatAre(present))+len(c.nodesThatAre(silent)) == len(c.nodes)
	causeIsKnown := !allPresent || unplaceable > 0 || st.MetadataLeader == record.NoNode
	if n := int(st.InternalUnwell); n > 0 && !causeIsKnown {
		what := units.Count(n, "internal partition") + " " + verb(n, "has", "have") +
			" no leader or too few replicas in sync."
		do := cmp.Or(c.recoveryAdvice(st.InternalNeedRecovery), c.waitAdvice())
		all = append(all, one(finding.InternalUnwell, record.NoNode, finding.Warning, what, do)...)
	}
	return all
}

func (c *cluster) tooFewNodes() []finding.Finding {
	partitions, what, do := TooFewNodes(c.Metadata)
	if partitions == 0 {
		return nil
	}
	return one(finding.TooFewNodes, record.NoNode, finding.Warning, what, do)
}

// TooFewNodes counts the partitions whose topics ask for more replicas than the cluster has nodes for records, and
// returns a warning and advice. The texts are empty if the count is 0.
func TooFewNodes(md wire.Metadata) (partitions int, what, do string) {
	nodes := 0
	for _, n := range md.Nodes {
		if !n.Witness {
			nodes++
		}
	}
	example := ""
	for _, t := range md.Topics {
		if want, err := strconv.Atoi(t.Configs[replicationKey]); err == nil && want > nodes {
			partitions += len(t.Partitions)
			example = t.Name
		}
	}
	if partitions == 0 {
		return 0, "", ""
	}
	what = fmt.Sprintf("%s %s more replicas than %s can hold",
		units.Count(partitions, "partition"), verb(partitions, "needs", "need"), units.Count(nodes, "node"))
	if nodes < len(md.Nodes) {
		what += " (a witness holds none)"
	}
	do = fmt.Sprintf("add a node, or lower the replication: edgectl topic alter %s --replication %d", example, nodes)
	return partitions, what, do
}

// ofPartitions begins a sentence, such as "2 of 6 partitions have".
func (c *cluster) ofPartitions(n int, singular, plural string) string {
	all := units.Count(c.Status.Partitions, "partition")
	if c.HidesTopics {
		all = "the whole cluster's " + all
	}
	return fmt.Sprintf("%d of %s %s", n, all, verb(n, singular, plural))
}

func verb(n int, singular, plural string) string {
	if n == 1 {
		return singular
	}
	return plural
}
