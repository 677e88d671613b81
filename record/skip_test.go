package record

import (
	"bytes"
	"fmt"
	"math"
	"testing"
)

func TestScan_findsTheSameDamageInRecordsThatItSkips(t *testing.T) {
	verdict := func(b Batch, from Offset) (last error) {
		for _, err := range b.Scan(ScanOptions{From: from}) {
			last = err
		}
		return last
	}
	whole := sample(t, None, 4)
	for i := BatchHeaderSize; i < len(whole); i++ {
		for bit := range 8 {
			b := Batch(bytes.Clone(whole))
			b[i] ^= 1 << bit
			if read, skipped := verdict(b, 0), verdict(b, math.MaxInt64); fmt.Sprint(read) != fmt.Sprint(skipped) {
				t.Fatalf("byte %d, bit %d: read: %v; skipped: %v", i, bit, read, skipped)
			}
		}
	}
}
