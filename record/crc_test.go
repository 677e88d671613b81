package record

import (
	"hash/crc32"
	"math/rand/v2"
	"testing"
)

// make test-arm-short runs this on processors with and without instructions for it.
func TestCRC32C_ofAnyLengthAndAlignment(t *testing.T) {
	if got := CRC32C(0, make([]byte, 32)); got != 0x8a9136aa { // RFC 3720, B.4
		t.Errorf("32 zeros: %08x", got)
	}
	rng, data := rand.NewChaCha8([32]byte{1}), make([]byte, 1<<17)
	rng.Read(data)
	for from := range 17 {
		for n := 0; from+n < len(data); n += 1 + n/128*n {
			sum, b := uint32(rng.Uint64()), data[from:from+n]
			if got, want := CRC32C(sum, b), crc32.Update(sum, castagnoli, b); got != want {
				t.Fatalf("%d bytes at %d: %08x, want %08x", n, from, got, want)
			}
		}
	}
}
