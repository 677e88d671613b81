package wiring

import (
	"regexp"
	"slices"
	"strings"
	"testing"

	"edged/internal/finding"
	"edged/transport/wire"
)

const (
	leaderlessMetric      = "edged_cluster_leaderless_partitions"
	underReplicatedMetric = "edged_cluster_under_replicated_partitions"
)

// partitionsInStatus returns the number of all partitions, including those that startCluster creates.
func partitionsInStatus(t *testing.T, n *testNode) int32 {
	t.Helper()
	status, err := n.serve.Native().Status(t.Context())
	noErrors(t, err)
	return status.Partitions
}

// awaitPartitionCounts waits until both the status and the metrics of each node have the counts.
func awaitPartitionCounts(t *testing.T, leaderless, underReplicated int32, nodes ...*testNode) {
	t.Helper()
	for _, n := range nodes {
		await(t, "the counts of the status and the metrics", func() bool {
			status, err := n.serve.Native().Status(t.Context())
			return err == nil && status.Leaderless == leaderless && status.UnderReplicated == underReplicated &&
				slices.Equal(scraped(t, []*testNode{n}, leaderlessMetric), []int64{int64(leaderless)}) &&
				slices.Equal(scraped(t, []*testNode{n}, underReplicatedMetric), []int64{int64(underReplicated)})
		})
	}
}

func TestMetrics_countAPartitionWhoseOnlyReplicaIsDead(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		nodes := startCluster(t, 3)
		createIn(t, nodes[0], wire.CreateTopicRequest{Name: "single", Partitions: 3, Replication: 1})
		createIn(t, nodes[0], wire.CreateTopicRequest{Name: "triple", Partitions: 2, Replication: 3})
		awaitSettled(t, nodes)
		awaitPartitionCounts(t, 0, 0, nodes...)
		nodes[2].die()
		const singlesAlive = 2 // All other partitions have a replica on the dead node.
		awaitPartitionCounts(t, 1, partitionsInStatus(t, nodes[0])-singlesAlive, nodes[:2]...)
	})
}

func TestMetrics_aCutOffNodeReportsItsOwnView(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		left, cut := cutOffFollower(t, startCluster(t, 3))
		cut()
		await(t, "the finding", func() bool { return hasFinding(left, finding.CannotServe) })
		all := partitionsInStatus(t, left)
		awaitPartitionCounts(t, all, all, left)
		awaitBody(t, left, "/metrics", `edged_findings{code="cannot_serve",severity="failure"} 1`)
	})
}

func TestMetrics_aNodeWithoutAClusterCountsNoPartitions(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		_, _, text := ask(t, startNode(t, 3), "GET", "/metrics", "")
		if !strings.Contains(text, "\nedged_ready 0\n") || strings.Contains(text, "edged_cluster_") {
			t.Errorf("the metrics are\n%s", text)
		}
	})
}

func TestMetrics_ofHealthAndProcessStayWithinTheirBudget(t *testing.T) {
	t.Parallel()
	const (
		maxSeries = 60
		// roomForFindings is for different codes that one node has at the same time.
		roomForFindings = 30
	)
	budgeted := regexp.MustCompile(
		`(?m)^(process_|edged_(cluster_|build_info|disk_(free|total)_|sync_duration_|leaders_lost_|leader_loss_|` +
			`crash_|deleted_topic_)).*`)
	n := startNode(t, 0)
	awaitReady(t, n)
	_, _, text := ask(t, n, "GET", "/metrics", "")
	series := budgeted.FindAllString(text, -1)
	t.Logf("%d series:\n%s", len(series), strings.Join(series, "\n"))
	if len(series)+roomForFindings > maxSeries {
		t.Errorf("%d series leave no room for %d findings", len(series), roomForFindings)
	}
	for _, name := range []string{"edged_sync_duration_seconds_count", "edged_disk_free_bytes", "edged_build_info.*"} {
		if !regexp.MustCompile(`(?m)^` + name + ` [1-9]`).MatchString(text) {
			t.Errorf("%s is absent or 0", name)
		}
	}
}
