package node

import (
	"testing"

	"edged/internal/cluster/features"
	"edged/internal/cluster/upgrade"
	"edged/record"
)

func TestFinishesUpgrade_agreesWithTheStep(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		// This process runs only this test, so the test may declare a feature of a later release urgent.
		future := record.Feature{Bit: 41, Name: "lockouts", Since: "9.0"}
		features.Urgent |= 1 << future.Bit
		features.Lazy |= 1 << future.Bit
		nodes := startClusterWith(t, 3, func(_ *Config, o *Options) { o.Features = []record.Feature{future} })
		n := nodes[0]
		expect := func(what string, f record.Feature, cutsOff record.NodeID, want bool) {
			t.Helper()
			got, err := n.features.FinishesUpgrade(t.Context(), upgrade.Step{Uses: 1 << f.Bit, CutsOff: cutsOff})
			if err != nil || got != want {
				t.Errorf("%s: %t, want %t: %v", what, got, want, err)
			}
		}
		expect("all nodes are connected", future, 0, false)
		expect("the step cuts a node off", future, nodes[2].view.Self(), true)
		nodes[2].stop()
		await(t, "the node is away", func() bool { return len(n.features.ByNode()) == 2 })
		expect("a feature of the previous release", record.TrustChanges, 0, false)
		expect("a node is away", future, 0, true)
		if err := n.features.EnableOnUse(within(t), future); err != nil || len(n.upgrade.Held()) > 0 {
			t.Errorf("the step has not finished the upgrade: %v", err)
		}
		expect("the upgrade is finished", future, 0, false)
	})
}
