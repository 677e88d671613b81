package metrics

import (
	"edged/transport/wire"

	"github.com/prometheus/client_golang/prometheus"
)

var (
	leaderlessDesc = prometheus.NewDesc("edged_cluster_leaderless_partitions",
		"Partitions of the cluster without a leader, as in this node's status.", nil, nil)
	underReplicatedDesc = prometheus.NewDesc("edged_cluster_under_replicated_partitions",
		"Partitions of the cluster with too few replicas in sync, as in this node's status.", nil, nil)
	peersAwayDesc = prometheus.NewDesc("edged_peers_away",
		"Other members of the cluster that are not connected. A removed node is no member.", nil, nil)
)

// statusCollector reports the counts of edgectl status. Every node counts the whole cluster from its own view, so a
// query must not add up the nodes.
type statusCollector struct {
	status func() (wire.Status, error)
}

func (statusCollector) Describe(out chan<- *prometheus.Desc) {
	out <- leaderlessDesc
	out <- underReplicatedDesc
	out <- peersAwayDesc
}

func (c statusCollector) Collect(out chan<- prometheus.Metric) {
	status, err := c.status()
	if err != nil {
		// The node does not know its cluster, and 0 would claim that all partitions are well. The gauge of the peers
		// stays, so that an alert on absent peers keeps its series.
		out <- prometheus.MustNewConstMetric(peersAwayDesc, prometheus.GaugeValue, 0)
		return
	}
	out <- prometheus.MustNewConstMetric(peersAwayDesc, prometheus.GaugeValue, float64(status.Nodes-status.NodesAlive))
	out <- prometheus.MustNewConstMetric(leaderlessDesc, prometheus.GaugeValue, float64(status.Leaderless))
	out <- prometheus.MustNewConstMetric(underReplicatedDesc, prometheus.GaugeValue, float64(status.UnderReplicated))
}
