package seeds

import (
	"slices"
	"testing"

	"edged/internal/dev/leak"
)

func TestMain(m *testing.M) { leak.Main(m) }

func TestChoose_twoRunsHaveEachSeedOnce(t *testing.T) {
	want := []uint64{0, 1, 2, 3}
	for short := range uint64(5) {
		first, rest, alone := choose(short, 4, true, false), choose(short, 4, false, true), choose(short, 4, false, false)
		if len(first) != int(short) || !slices.Equal(slices.Concat(first, rest), want) || !slices.Equal(alone, want) {
			t.Errorf("%d in the short run: %v and then %v; a full run alone has %v", short, first, rest, alone)
		}
	}
}
