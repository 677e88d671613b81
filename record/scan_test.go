package record

import (
	"bytes"
	"errors"
	"fmt"
	"reflect"
	"runtime"
	"runtime/debug"
	"testing"
	"weak"
)

// repeated returns a batch of count records whose values have size bytes. Every third has no key.
func repeated(t testing.TB, codec Codec, count, size int) Batch {
	t.Helper()
	b := NewBuilder(codec, MaxDecompressed)
	b.maxBytes = 1 << 30 // other producers have no such limit
	for i := range count {
		var key []byte
		if i%3 != 0 {
			key = fmt.Append(nil, "k", i)
		}
		if !b.Append(int64(i), key, bytes.Repeat([]byte{byte(i)}, size), []Header{{"h", []byte("v")}, {"null", nil}}) {
			t.Fatal("the batch is full")
		}
	}
	return b.Build()
}

func allocatedBy(f func()) uint64 {
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	f()
	runtime.ReadMemStats(&after)
	return after.TotalAlloc - before.TotalAlloc
}

func TestScan_findsWhatRecordsFinds(t *testing.T) {
	for codec := None; codec <= Zstd; codec++ {
		for _, shape := range [][2]int{{7, 10}, {3000, 1000}, {9, 300 << 10}} {
			b := repeated(t, codec, shape[0], shape[1])
			var want []Record
			for r, err := range b.Records() {
				if err != nil {
					t.Fatal(err)
				}
				want = append(want, r)
			}
			// In parts of three records, which go on in the open stream; then from an earlier offset, which cannot.
			for _, next := range []Offset{0, 2} {
				for parts := 0; int(next) < len(want) && parts < 5; parts++ {
					stop := next + 3
					for r, err := range b.Scan(ScanOptions{From: next, MaxRecord: 1 << 20}) {
						if err != nil || r.Omitted || !reflect.DeepEqual(r.Record, want[next]) {
							t.Fatalf("%v %v: offset %d, want %d: %v", codec, shape, r.Offset, next, err)
						}
						if next++; next == stop {
							break
						}
					}
				}
			}
			i := 0
			for r, err := range b.Scan(ScanOptions{}) {
				if w := want[i]; err != nil || !r.Omitted || r.Value != nil || (r.Key == nil) != (w.Key == nil) || r.Timestamp != w.Timestamp {
					t.Fatalf("%v %v: omitted record %d is %+v, %v", codec, shape, i, r, err)
				}
				i++
			}
			if i != len(want) {
				t.Errorf("%v %v: %d of %d records", codec, shape, i, len(want))
			}
		}
	}
}

func TestScan_readsBeyondMaxDecompressedInLittleMemory(t *testing.T) {
	for _, codec := range []Codec{Gzip, LZ4, Zstd} {
		b := repeated(t, codec, 2, 17<<20)
		var sizes []int64
		took := allocatedBy(func() {
			for r, err := range b.Scan(ScanOptions{MaxRecord: 1 << 20}) {
				if err != nil || !r.Omitted {
					t.Fatal(codec, err)
				}
				sizes = append(sizes, r.Size>>20)
			}
		})
		if fmt.Sprint(sizes) != "[17 17]" || took > 8<<20 {
			t.Errorf("%v: records of %v MiB took %d bytes", codec, sizes, took)
		}
		var last error
		for _, last = range b.Scan(ScanOptions{MaxExpanded: MaxDecompressed}) {
		}
		if !errors.Is(last, ErrLimit) {
			t.Errorf("%v beyond MaxExpanded: %v", codec, last)
		}
	}
}

// Readers that take turns each go on in their own stream.
func TestScan_goesOnInTheOpenStream(t *testing.T) {
	defer debug.SetGCPercent(debug.SetGCPercent(-1))
	large.last = weak.Pointer[largeScans]{}
	b := repeated(t, Zstd, 6000, 1000)
	streams := map[any]bool{}
	for from := Offset(0); from < 1900; from += 100 {
		for _, reader := range []Offset{4000, 2000, 0} {
			for _, err := range b.Scan(ScanOptions{From: reader + from}) {
				if err != nil {
					t.Fatal(err)
				}
				break
			}
			for _, s := range &large.last.Value().all {
				if s.stream != nil {
					streams[s.stream] = true
				}
			}
		}
	}
	if len(streams) != 3 {
		t.Errorf("three readers opened the batch %d times", len(streams))
	}
}

func TestScan_countsTheMemoryOfHeaders(t *testing.T) {
	b := NewBuilder(None, 1<<20)
	b.Append(0, nil, nil, make([]Header, 400_000))
	batch, omitted := b.Build(), false
	took := allocatedBy(func() {
		for r, err := range batch.Scan(ScanOptions{MaxRecord: 4 << 20}) {
			omitted = err == nil && r.Omitted
		}
	})
	if !omitted || took > 1<<20 {
		t.Errorf("omitted: %v, with %d bytes", omitted, took)
	}
}

// Scan and Records accept the same records, whether they are in memory or pass in a stream.
func FuzzScan(f *testing.F) {
	for _, size := range []int{3, streamBuffer + 1} {
		body := []byte(repeated(f, None, 2, size)[BatchHeaderSize:])
		f.Add(body)
		f.Add(body[:len(body)-1])
		f.Add(append(bytes.Clone(body), 0))
		f.Add(append(bytes.Clone(body[:len(body)-1]), 4))
	}
	head := repeated(f, Gzip, 2, 1000)[:BatchHeaderSize]
	f.Fuzz(func(t *testing.T, body []byte) {
		packed, err := compress(Gzip, nil, body)
		if err != nil {
			t.Fatal(err)
		}
		b := append(Batch(bytes.Clone(head)), packed...)
		size := len(b) - notCounted
		copy(b[posLength:], []byte{byte(size >> 24), byte(size >> 16), byte(size >> 8), byte(size)})
		var want, small, streamed []bool
		for _, err := range b.Records() {
			want = append(want, err == nil)
		}
		for _, err := range b.Scan(ScanOptions{MaxRecord: 1 << 20}) {
			small = append(small, err == nil)
		}
		b.scanLarge(ScanOptions{MaxExpanded: maxStreamed}, func(_ Scanned, err error) bool {
			streamed = append(streamed, err == nil)
			return true
		})
		if !reflect.DeepEqual(small, want) || !reflect.DeepEqual(streamed, want) {
			t.Errorf("Records: %v, Scan: %v, as a stream: %v", want, small, streamed)
		}
		var cut []bool
		b.scanLarge(ScanOptions{MaxExpanded: maxStreamed, Cut: len(body)}, func(_ Scanned, err error) bool {
			cut = append(cut, err == nil)
			return true
		})
		if !reflect.DeepEqual(cut, want) {
			t.Errorf("Records: %v, with Cut: %v", want, cut)
		}
	})
}
