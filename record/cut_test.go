package record

import (
	"bytes"
	"testing"
)

func TestScan_cutsOnlyTheValueOfALargeRecord(t *testing.T) {
	const maxRecord, cut = 1 << 20, 1000
	large := bytes.Repeat([]byte("0123456789"), 200_000)
	for _, codec := range []Codec{Gzip, Snappy, LZ4, Zstd} {
		b := NewBuilder(codec, 16<<20)
		b.Append(1, []byte("cam"), large, []Header{{Key: "by", Value: []byte("door")}})
		b.Append(2, large, []byte("of a large key"), nil)
		b.Append(3, nil, nil, []Header{{Key: "large", Value: large}})
		b.Append(4, nil, []byte("last"), nil)
		count := 0
		for r, err := range b.Build().Scan(ScanOptions{MaxRecord: maxRecord, Cut: cut}) {
			if err != nil {
				t.Fatal(codec, err)
			}
			isRight := r.Omitted && len(r.Key) == 0 && r.Value == nil
			switch r.Offset {
			case 0:
				hasRest := string(r.Key) == "cam" && len(r.Headers) == 1 && string(r.Headers[0].Value) == "door"
				isCut := bytes.Equal(r.Value, large[:cut]) && r.CutBytes == int64(len(large)-cut)
				isRight = !r.Omitted && hasRest && isCut
			case 3:
				isRight = string(r.Value) == "last" && r.CutBytes == 0
			}
			if !isRight {
				t.Errorf("%v, offset %d: omitted %t, %d bytes are cut off", codec, r.Offset, r.Omitted, r.CutBytes)
			}
			count++
		}
		if count != 4 {
			t.Errorf("%v: the scan has found %d records", codec, count)
		}
	}
}
