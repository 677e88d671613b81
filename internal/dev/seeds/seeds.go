// Package seeds decides which seeds a random test runs.
package seeds

import (
	"os"
	"testing"
)

// ShortOr returns the seeds below short in a run with -short, and otherwise those below all. A script that has just
// passed the short run of the same build sets EDGED_TEST_AFTER_SHORT, and gets only the rest. If no seed is left then,
// ShortOr skips the test.
func ShortOr(t testing.TB, short, all uint64) []uint64 {
	out := choose(short, all, testing.Short(), os.Getenv("EDGED_TEST_AFTER_SHORT") != "")
	if len(out) == 0 {
		t.Skip("the short run has all its seeds")
	}
	return out
}

func choose(short, all uint64, inShort, afterShort bool) (out []uint64) {
	seed := uint64(0)
	if inShort {
		all = short
	} else if afterShort {
		seed = short
	}
	for ; seed < all; seed++ {
		out = append(out, seed)
	}
	return out
}
