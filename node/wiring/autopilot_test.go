package wiring

import (
	"testing"

	"edged/node/metadata"
	"edged/record"
)

// A lone founder may lead the metadata before its start has come to its end and its cluster is noted: it waits.
func TestAutopilot_waitsForTheEndOfTheStart(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		n := startCluster(t, 1)[0]
		await(t, "a leader", func() bool { return n.view.Host().Partition(record.MetadataGroup).View().Serving })
		defer n.member.cluster.Store(n.member.cluster.Swap(nil))
		report := func(task string, _ error, _ string) { t.Error("it has tried", task) }
		if more := n.placement.Autopilot(t.Context(), metadata.New(record.KnownFeatures).Picture(), report); !more {
			t.Error("it does not come back for the cluster's name")
		}
	})
}
