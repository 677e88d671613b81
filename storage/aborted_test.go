package storage

import (
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"edged/record"
)

// markedLog builds a log of transactions, and knows which of its batches are hidden.
type markedLog struct {
	term    uint64
	entries []Entry
	open    map[int64][]record.Offset // the batches of each producer's transaction
	hidden  map[record.Offset]bool    // of a hidden batch: whether its marker is lost
}

func newMarkedLog(term uint64) *markedLog {
	return &markedLog{term: term, open: map[int64][]record.Offset{}, hidden: map[record.Offset]bool{}}
}

func (l *markedLog) end() record.Offset { return record.Offset(len(l.entries)) }

func (l *markedLog) add(b record.Batch) {
	b.SetBase(l.end(), record.Epoch(l.term))
	l.entries = append(l.entries, Entry{Index: uint64(l.end()) + 1, Term: l.term, Kind: KindBatch, BaseOffset: l.end(), Count: 1, Data: b})
}

// write adds a batch of a transaction, or a plain one if producer is negative.
func (l *markedLog) write(producer int64, size int) {
	builder := record.NewBuilder(record.None, record.MaxBatchBytes)
	builder.Append(1, nil, make([]byte, size), nil)
	b := builder.Build()
	if producer >= 0 {
		b.SetProducer(producer, 0, 0)
		b.SetTransactional(true)
		l.open[producer] = append(l.open[producer], l.end())
	}
	l.add(b)
}

func (l *markedLog) mark(producer int64, commit bool) {
	m := record.Marker{Producer: producer, Commit: commit, First: record.NoRecords}
	for _, o := range slices.Backward(l.open[producer]) {
		if m.First = o; !commit {
			l.hidden[o] = false
		}
	}
	delete(l.open, producer)
	l.add(m.Batch(1))
}

func (l *markedLog) loseMarker(producer int64) {
	for _, o := range l.open[producer] {
		l.hidden[o] = true
	}
	delete(l.open, producer)
}

// compare reads from an offset, and checks what both lookups say of each batch.
func (l *markedLog) compare(t *testing.T, s *Store, from record.Offset, most int64) {
	t.Helper()
	out, _, err := s.ReadFrom(7, from, l.end(), most, nil)
	if err != nil {
		t.Fatal(err)
	}
	aborted, err := s.Aborted(7, out, l.end())
	if err != nil {
		t.Fatal(err)
	}
	for b, err := range record.SplitBatches(out) {
		if err != nil {
			t.Fatal(err)
		}
		lost, hidden := l.hidden[b.BaseOffset()]
		i := slices.IndexFunc(aborted, func(a record.Aborted) bool { return a.Covers(b) })
		if i >= 0 != hidden || (hidden && aborted[i].Lost != lost) {
			t.Fatalf("from %d: offset %d is hidden %v, lost %v; the list is %+v", from, b.BaseOffset(), hidden, lost, aborted)
		}
		if a, is, err := s.AbortedBatch(7, b[:record.BatchHeaderSize], l.end()); err != nil || is != hidden || a.Lost != lost {
			t.Fatalf("offset %d is hidden %v, lost %v; got %+v, %v, %v", b.BaseOffset(), hidden, lost, a, is, err)
		}
	}
	for _, a := range aborted {
		if a.Lost {
			continue
		}
		if m, err := record.Batch(l.entries[a.Last].Data).Marker(); err != nil || m.Commit || m.Producer != a.Producer || m.First != a.First {
			t.Fatalf("%+v ends at %+v: %v", a, m, err)
		}
	}
}

func TestAborted_namesExactlyTheHiddenBatchesOfAnyRead(t *testing.T) {
	const producers = 5
	for seed := range uint64(4) {
		rng, l := rand.New(rand.NewPCG(seed, 1)), newMarkedLog(1)
		for range 1500 {
			producer := rng.Int64N(producers)
			switch n := rng.IntN(20 << producer); { // the later producers have long transactions
			case n < 8:
				l.mark(producer, n < 4)
			case n == 8:
				l.loseMarker(producer)
			case n%3 == 0:
				l.write(-1, 100)
			default:
				l.write(producer, []int{10, 500, 20 << 10}[rng.IntN(41)/20])
			}
		}
		for producer := range int64(producers) {
			l.loseMarker(producer)
		}
		fs, options := vfs.NewMem(), Options{MemTableSize: minMemTableSize}
		s := mustOpen(t, fs, options)
		mustCommit(t, s, create(7), Update{Group: 7, Entries: l.entries})
		start := record.Offset(0)
		for range 2 {
			for range 60 {
				l.compare(t, s, start+record.Offset(rng.Int64N(int64(l.end()-start))), 1<<rng.IntN(17))
			}
			start += 300 // inside transactions
			base, err := s.BaseAt(7, start)
			if err != nil {
				t.Fatal(err)
			}
			checkpoint := *create(7).Checkpoint
			checkpoint.Applied, checkpoint.NextOffset = base.Index, base.NextOffset
			mustCommit(t, s, Update{Group: 7, Base: &base, Checkpoint: &checkpoint})
			mustClose(t, s)
			s = mustOpen(t, fs, options)
		}
		mustClose(t, s)
	}
}

// A recovery can give the same offsets to other transactions.
func TestAborted_forgetsTheOutcomesOfAReplacedLog(t *testing.T) {
	s := mustOpen(t, vfs.NewMem(), Options{MemTableSize: minMemTableSize})
	defer mustClose(t, s)
	for term, commit := range []bool{true, false, true} {
		l := newMarkedLog(uint64(term + 1))
		l.write(1, 10)
		l.mark(1, commit)
		mustCommit(t, s, create(7), Update{Group: 7, Entries: l.entries})
		l.compare(t, s, 0, 1)
	}
}

func TestAborted_knowsALongTransactionWithoutASearchUntilItsMarkerIsReplaced(t *testing.T) {
	s := mustOpen(t, vfs.NewMem(), Options{})
	defer mustClose(t, s)
	l := newMarkedLog(1)
	for range longTransaction {
		l.write(1, 1)
	}
	l.mark(1, true)
	mustCommit(t, s, create(7), Update{Group: 7, Entries: l.entries})
	if x, ok := s.outcomes.find(7, l.entries[0].Data); !ok || !x.commit {
		t.Fatalf("%+v, %v", x, ok)
	}
	l.term, l.entries = 2, l.entries[:longTransaction]
	l.add(record.Marker{Producer: 1}.Batch(1))
	mustCommit(t, s, Update{Group: 7, Entries: l.entries[longTransaction:]})
	if _, aborted, err := s.AbortedBatch(7, l.entries[0].Data, l.end()); err != nil || !aborted {
		t.Fatal(aborted, err)
	}
}

// BenchmarkAborted_longTransaction is the first read of a transaction whose marker lies 100,000 batches further.
func BenchmarkAborted_longTransaction(b *testing.B) {
	s, l := mustOpen(b, vfs.NewMem(), Options{}), newMarkedLog(1)
	defer mustClose(b, s)
	l.write(1, 200)
	for range 100_000 {
		l.write(-1, 200)
	}
	l.mark(1, false)
	mustCommit(b, s, create(7), Update{Group: 7, Entries: l.entries})
	for b.Loop() {
		s.outcomes = outcomes{}
		if aborted, err := s.Aborted(7, l.entries[0].Data, l.end()); err != nil || len(aborted) != 1 {
			b.Fatal(aborted, err)
		}
	}
}
