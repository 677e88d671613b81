package keys

import (
	"context"
	"reflect"
	"slices"
	"testing"

	"edged/node/router/logs"
	"edged/record"
	"edged/transport/wire"
)

func hallAndYard(codec record.Codec, times ...int64) record.Batch {
	b := record.NewBuilder(codec, 4<<20)
	for i, ms := range times {
		b.Append(ms, []byte([]string{"hall/temp", "yard/temp"}[i%2]), []byte("1"), []record.Header{{Key: "mqtt", Value: []byte("qos=0")}})
	}
	return b.Build()
}

func TestWalk_selectsByKeyAndTimeAndResumesInsideABatch(t *testing.T) {
	for _, codec := range []record.Codec{record.None, record.Zstd} {
		for _, headers := range []bool{false, true} {
			batch := hallAndYard(codec, 10, 10, 20, 20, 9999, 20, 25, 25, 5, 5, 30, 30, 29, 29, 21)
			k := &Walk{Query: Query{From: 20, To: 30, Match: Filter("hall/+"), Headers: headers}, End: 14}
			var got []record.Offset
			for !k.Done() {
				err := k.batches(batch, func(r *record.Record) bool {
					if got = append(got, r.Offset); headers && len(r.Headers) != 1 {
						t.Errorf("offset %d has no header", r.Offset)
					}
					return false
				})
				if err != nil {
					t.Fatal(err)
				}
			}
			if !slices.Equal(got, []record.Offset{2, 6, 12}) {
				t.Errorf("%v, headers %t: %v", codec, headers, got)
			}
		}
	}
}

func TestWalk_cutsALargeValueAndSaysThatItsRestIsNotSearched(t *testing.T) {
	b := record.NewBuilder(record.Gzip, 2*maxUnpacked)
	b.Append(1, []byte("cam"), slices.Concat([]byte("first"), make([]byte, maxUnpacked), []byte("last")), nil)
	batch := b.Build()
	for name, c := range map[string]struct {
		query            Query
		visited, skipped int64
	}{
		"without a cut":     {Query{}, 0, 1},
		"all records":       {Query{Cut: 100}, 1, 0},
		"a text in the cut": {Query{Cut: 100, Contains: mustText(t, "first")}, 1, 0},
		"a later text":      {Query{Cut: 100, Contains: mustText(t, "last")}, 0, 1},
		"another key":       {Query{Cut: 100, Contains: mustText(t, "last"), Match: Exactly("door")}, 0, 0},
	} {
		k := &Walk{Query: c.query, End: 1}
		var visited int64
		err := k.batches(batch, func(*record.Record) bool { visited++; return true })
		if err != nil || visited != c.visited || k.Skipped != c.skipped {
			t.Errorf("%s: %d visited, %d skipped, %v", name, visited, k.Skipped, err)
		}
	}
}

func TestWalk_allocatesNothingForARecord(t *testing.T) {
	batch, match := hallAndYard(record.None, make([]int64, 1000)...), Filter("+/temp")
	allocs := testing.AllocsPerRun(5, func() {
		k := &Walk{Query: Query{Match: match}, End: 1000}
		if err := k.batches(batch, func(r *record.Record) bool { return !k.IsOld(r) }); err != nil || !k.Done() {
			t.Fatal(k.Next, err)
		}
	})
	if allocs > 20 {
		t.Errorf("%v allocations for 1000 records", allocs)
	}
}

// olderLeader has lost records across a block of its index, and answers as release 0.8 does.
type olderLeader struct{}

func (olderLeader) Fetch(_ context.Context, req logs.Request) (wire.FetchResponse, error) {
	if req.KeyFilter != "" {
		return wire.FetchResponse{HighWatermark: 100, Filtered: true}, nil
	}
	return wire.FetchResponse{HighWatermark: 100, Batches: record.LostBatch(0, 50, 1)}, nil
}

func TestWalk_getsPastLostRecordsAtAnOlderLeader(t *testing.T) {
	resp, err := readFiltered(t.Context(), olderLeader{}, logs.Request{KeyFilter: "hall/temp"})
	if err != nil || resp.Filtered || !record.Batch(resp.Batches).IsLost() {
		t.Errorf("got %+v, %v", resp, err)
	}
}

// FuzzParse compares parse with the decoder of package record.
func FuzzParse(f *testing.F) {
	f.Add([]byte(hallAndYard(record.None, 5, 300, 1)))
	f.Fuzz(func(t *testing.T, data []byte) {
		b, _, err := record.ParseBatch(data)
		if err != nil || b.Codec() != record.None {
			return
		}
		var got record.Record
		rest, ok := []byte(b[record.BatchHeaderSize:]), false
		for want, err := range b.Records() {
			_, rest, ok = parse(b, rest, &got)
			if want.Headers = nil; err == nil && (!ok || !reflect.DeepEqual(got, want)) {
				t.Fatalf("got %+v, want %+v", got, want)
			}
		}
	})
}
