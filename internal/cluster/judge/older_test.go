package judge

import (
	"testing"

	"edged/internal/base/detail"
	"edged/internal/base/finding"
	"edged/transport/wire"
)

func TestOlder_readsTheSentencesOfRelease011AndPrefersFields(t *testing.T) {
	for want, f := range map[detail.Kind]finding.Finding{
		detail.DamagedMetadata: {What: "the copy of the metadata here is damaged and out of service: bad checksum"},
		detail.CutOff:          {Do: "check that the other nodes are running and reachable"},
		"":                     {What: "the replica of t/0 here is damaged", Do: "check the node's cable"},
	} {
		if got := detailOf(f); got != want || detailOf(finding.Finding{Detail: want}) != want {
			t.Errorf("%+v has the detail %q", f, got)
		}
	}
	pi2, witness := wire.Node{ID: 2, Name: "pi2"}, wire.Node{ID: 3, Name: "w"}
	for _, pair := range []wire.Pair{
		{Text: "pi1 waits for pi2. Check that pi2 is running and reachable. " +
			"If it is permanently lost, run on pi1: edgectl node recover"},
		{Text: "In any other words.", ToCheck: 2},
	} {
		if !advisesToCheck(pair, pi2) || advisesToCheck(pair, witness) {
			t.Errorf("%+v", pair)
		}
	}
}
