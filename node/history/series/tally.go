package series

import (
	"cmp"
	"hash/maphash"
	"slices"
)

// maxTally bounds the series that a tally knows. A full one forgets the rarer half.
const maxTally = 4096

// A tally that has forgotten series only estimates. It then gets the first sampleEvery records of a key, and one record
// of each further sampleEvery. The number is odd, because many devices send two kinds of messages in turn.
const sampleEvery = 7

// keyID is a hash of a key, and seriesID adds a hash of a field.
type (
	keyID    uint32
	seriesID uint64
)

var seed = maphash.MakeSeed()

func keyIDOf(key []byte) keyID { return keyID(maphash.Bytes(seed, key)) }

func idOf(key, field []byte) seriesID {
	return seriesID(keyIDOf(key))<<32 | seriesID(uint32(maphash.Bytes(seed, field)))
}

func (id seriesID) key() keyID { return keyID(id >> 32) }

// tally finds the series with the most readings. Of equal ones it prefers the first.
type tally struct {
	readings     map[seriesID]int64
	order        []seriesID
	hasForgotten bool
	records      map[keyID]int64 // counts the calls of sample, for at most maxTally keys
}

// sample returns for how many records the next record of a key counts, or 0 if a later record will count for it.
func (t *tally) sample(key keyID) int64 {
	count, isKnown := t.records[key]
	if !t.hasForgotten || (!isKnown && len(t.records) == maxTally) {
		return 1
	}
	if t.records == nil {
		t.records = map[keyID]int64{}
	}
	count++
	t.records[key] = count
	switch {
	case count <= sampleEvery:
		return 1
	case count%sampleEvery == 0:
		return sampleEvery
	}
	return 0
}

func (t *tally) add(id seriesID, readings int64) {
	if _, ok := t.readings[id]; !ok {
		if t.readings == nil || len(t.order) == maxTally {
			t.hasForgotten = t.readings != nil
			t.keep(maxTally / 2)
		}
		t.order = append(t.order, id)
	}
	t.readings[id] += readings
}

// keep forgets all but the n most frequent series.
func (t *tally) keep(n int) {
	type entry struct {
		id       seriesID
		readings int64
	}
	all := make([]entry, len(t.order))
	for i, id := range t.order {
		all[i] = entry{id, t.readings[id]}
	}
	slices.SortStableFunc(all, func(a, b entry) int { return cmp.Compare(b.readings, a.readings) })
	if t.readings == nil {
		t.readings = map[seriesID]int64{}
	}
	clear(t.readings)
	t.order = t.order[:0]
	for _, e := range all[:min(n, len(all))] {
		t.order = append(t.order, e.id)
		t.readings[e.id] = e.readings
	}
}
