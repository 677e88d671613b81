package storage

import (
	"bytes"
	"math/rand/v2"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// flood opens a store whose disk takes a time for the data of a bucket, and writes buckets of one entry without sync. It returns
// them, and how many waited for a flush at most.
func flood(t *testing.T, mem vfs.FS, takes time.Duration, until func(filling) bool) (s *Store, es []Entry, waited int) {
	fs := newHookFS(mem)
	s = mustOpen(t, fs, Options{MemTableSize: minMemTableSize})
	mustCommit(t, s, create(1))
	fs.set(func(op fsOp) error {
		if op.is(opSync, "*"+dataSuffix) && op.after {
			time.Sleep(takes)
		}
		return nil
	})
	rng := rand.NewChaCha8([32]byte{1})
	var now filling
	for len(es) < 40 && !until(now) {
		e := Entry{Index: uint64(len(es) + 1), Term: 1, Kind: KindControl, Data: make([]byte, bucketData*minMemTableSize)}
		rng.Read(e.Data)
		if err := s.Commit([]Update{{Group: 1, Entries: []Entry{e}}}, false); err != nil {
			t.Fatal(err)
		}
		synctest.Wait()
		s.commitMu.Lock()
		now = s.w.filling
		s.commitMu.Unlock()
		es, waited = append(es, e), max(waited, now.waiting)
	}
	return s, es, waited
}

func TestBuckets_shareAFlushOnlyOnAFastDisk(t *testing.T) {
	for takes, want := range map[time.Duration]int{fastBucket / 8: maxWaiting, fastBucket: 0} {
		synctest.Test(t, func(t *testing.T) {
			s, _, waited := flood(t, vfs.NewMem(), takes, func(w filling) bool { return w.bucket > 12 })
			defer mustClose(t, s)
			if waited != want || s.data.late != (want > 0) {
				t.Errorf("%v for a bucket: %d waited, want %d; data is written late: %v", takes, waited, want, s.data.late)
			}
			time.Sleep(3 * fastFor)
			if s.disk.speed.fast() {
				t.Error("an idle disk counts as fast")
			}
		})
	}
}

func TestBuckets_thatWaitAreFlushedWhenNothingFollows(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mem := vfs.NewCrashableMem()
		s, want, waited := flood(t, mem, fastBucket/8, func(w filling) bool { return w.waiting == maxWaiting })
		defer mustClose(t, s)
		if waited != maxWaiting {
			t.Fatalf("only %d buckets waited", waited)
		}
		time.Sleep(2 * fastFor)

		after := mustOpen(t, mem.CrashClone(vfs.CrashCloneCfg{}), Options{})
		defer mustClose(t, after)
		for _, e := range want {
			if got, err := after.Entries(1, e.Index, e.Index+1, 1); err != nil || !bytes.Equal(got[0].Data, e.Data) {
				t.Errorf("entry %d differs after a crash: %v", e.Index, err)
			}
		}

		mustCommit(t, s, Update{Group: 1, Remove: true})
		if _, err := s.Reclaim(); err != nil || s.data.bytes.Load() != 0 {
			t.Errorf("%d bytes of a removed group stay: %v", s.data.bytes.Load(), err)
		}
	})
}

func TestBuckets_syncTheirDataOnceBeforeTheyEnd(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fs := newHookFS(vfs.NewMem())
		s := mustOpen(t, fs, Options{MemTableSize: minMemTableSize})
		defer mustClose(t, s)
		mustCommit(t, s, create(1))
		var syncs atomic.Int32
		fs.set(func(op fsOp) error {
			if op.is(opSync, "*"+dataSuffix) && op.after {
				syncs.Add(1)
				time.Sleep(time.Second)
			}
			return nil
		})
		rng, began := rand.NewChaCha8([32]byte{1}), time.Now()
		for i := range uint64(31) { // of the 32 that fill the bucket
			e := Entry{Index: i + 1, Term: 1, Kind: KindControl, Data: make([]byte, bucketData*minMemTableSize/32)}
			rng.Read(e.Data)
			if err := s.Commit([]Update{{Group: 1, Entries: []Entry{e}}}, false); err != nil {
				t.Fatal(err)
			}
			if synctest.Wait(); int(syncs.Load()) != int(i+1)/28 || time.Since(began) > 0 {
				t.Fatalf("%d syncs for %d entries, after %v", syncs.Load(), i+1, time.Since(began))
			}
		}
		if time.Sleep(time.Minute); syncs.Load() != 1 {
			t.Errorf("%d syncs in all", syncs.Load())
		}
	})
}

// The engine would flush the open bucket if a key of it were among those that are gathered.
func TestBuckets_areGatheredWithoutAFlush(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, _, _ := flood(t, vfs.NewMem(), fastBucket, func(w filling) bool { return w.bucket > gatherDirs })
		defer mustClose(t, s)
		if err := s.Commit([]Update{create(2)}, false); err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Minute)
		s.maintaining.Lock()
		defer s.maintaining.Unlock()
		if n := s.db.Metrics().Flush.Count; n != gatherDirs || s.gathered != gatherDirs {
			t.Errorf("%d flushes for %d buckets, of which %d are gathered", n, gatherDirs, s.gathered)
		}
	})
}
