package queue

import (
	"fmt"
	"reflect"
	"slices"
	"testing"

	"edged/internal/loss"
	"edged/record"
)

func TestIndex_fencesOldWritersAndSurvivesASnapshot(t *testing.T) {
	var x, loaded Index
	src := Source{TopicID: "a"}
	for i := range record.Offset(2*snapshotChunks + 5) {
		c := Change{Head: x.Head, Source: src, From: i, Until: i + 1}
		c.Saved, c.Chunks = i+1, []Chunk{{From: i, Until: i + 1, At: i, Bytes: 1, Written: int64(i)}}
		c.Head.End, c.Head.Written = i+1, int64(i+1)
		x.Apply(c, 2*i)
		x.Apply(Change{Head: c.Head, Source: src}, 2*i+1) // would remove all
	}
	x.Apply(Change{Head: x.Head, Source: src, Until: 5, Queue: Queue{Saved: 9999}}, 9999)
	if start, stored, live := x.Extent(); start != 5 || stored != 2*snapshotChunks || live != stored {
		t.Errorf("the extent is %d, %d, %d", start, stored, live)
	}
	for _, part := range slices.Backward(x.Snapshot()) {
		loaded.Load(part)
	}
	if !reflect.DeepEqual(x, loaded) {
		t.Error("the snapshot makes another index")
	}
}

func TestBudget_boundsEachReaderAndAllAndLeavesRoomForAMeter(t *testing.T) {
	const limit, picture = 64 << 20, 200_000
	var b Budget
	for i := range 20 {
		r, own := []*Reader{{ID: ID{loss.Session, fmt.Sprint(i)}}}, int64(limit/4)
		if i == 0 {
			r[0].ID.Kind, own = loss.Bridge, limit/2
		}
		for n := 0; n < 1000 && b.Fits(r, fmt.Append(nil, i, n), picture, limit); n++ {
			b.Add(r, fmt.Append(nil, i, n), picture)
		}
		if used := b.readers[r[0].ID]; used > own/4*5 || i < 2 && used < own-picture || b.total > limit/4*5 {
			t.Errorf("reader %d has %d of %d bytes", i, used, b.total)
		}
		if !b.Fits(r, []byte("meter"), 200, limit) {
			t.Errorf("reader %d has no room for a meter", i)
		}
	}
}
