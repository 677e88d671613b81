package wiring

import (
	"fmt"
	"testing"

	"edged/node/metadata"
)

func TestRefusals_aRemovedNodeIsOneEventAndNoProblem(t *testing.T) {
	var r peerRefusals
	err := fmt.Errorf("node 7: %w", metadata.ErrNodeBanned)
	if !r.add(7, "pi7:7400", err) || r.add(7, "pi7:7400", err) {
		t.Error("want an event for the first refusal only")
	}
	r.add(8, "pi8:7400", metadata.ErrNodeStale)
	if all := r.all(); len(all) != 1 || all[0] != "no connection with node 8 at pi8:7400: "+inLine(metadata.ErrNodeStale) {
		t.Errorf("problems: %q", all)
	}
}
