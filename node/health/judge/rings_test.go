package judge

import (
	"slices"
	"testing"

	"edged/internal/finding"
)

func TestWithSmallestRings_advisesOneSizeForEachTopic(t *testing.T) {
	var got []string
	for _, f := range withSmallestRings([]finding.Finding{
		{Limit: "frames", RingMiB: 900, Do: "900"}, {Limit: "frames", RingMiB: 80, Do: "80"},
		{Limit: "logs", RingMiB: 500, Do: "500"}, {Limit: "frames", Do: "other"},
	}, false) {
		got = append(got, f.Do)
	}
	if !slices.Equal(got, []string{"80", "80", "500", "other"}) {
		t.Errorf("the advice is %q", got)
	}
}
