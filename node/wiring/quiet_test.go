package wiring

import (
	"testing"
	"time"
)

// Quiet is called after the start, after quietAfter without writes and each quietEvery from then on, and not at all as
// long as something is stored.
func TestQuiet_isCalledNowAndThenWhileNothingIsStored(t *testing.T) {
	q := justStarted
	if !q.tick(true) {
		t.Fatal("not told after the start")
	}
	for spell := range 3 {
		next := quietAfter
		for at := janitorEvery; at <= 5*quietEvery; at += janitorEvery {
			told := q.tick(false)
			if told != (at == next) {
				t.Fatalf("quiet time %d: after %v told %v", spell, at, told)
			}
			if told {
				next += quietEvery
			}
		}
		for at := time.Duration(0); at < 3*quietEvery; at += 2 * janitorEvery { // now and then something is stored
			if q.tick(false) || q.tick(true) {
				t.Fatalf("after quiet time %d: told though something was stored", spell)
			}
		}
	}
}
