package storage

import (
	"errors"
	"path/filepath"
	"slices"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"edged/internal/system/reread"
	"edged/record"
)

// failReads makes the reads of the files that match a pattern fail. An empty pattern ends that.
func failReads(fs *hookFS, pattern string) {
	fs.set(func(op fsOp) error {
		if op.is(opRead, pattern) {
			return syscall.EIO
		}
		return nil
	})
}

// findFailedRead reads an entry that must fail, and returns its damage.
func findFailedRead(t *testing.T, s *Store, index uint64) Damage {
	t.Helper()
	if _, err := s.Entries(1, index, index+1, 1); !errors.Is(err, record.ErrDamaged) {
		t.Fatalf("the read ends with %v", err)
	}
	d, found, err := s.FindDamage(1)
	if !found || err != nil {
		t.Fatal(found, err)
	}
	return d
}

func TestLose_asksTheDiskAgainAndKeepsTheBytes(t *testing.T) {
	for name, c := range healSizes {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				inner, es := noisyLog(t, c.n, c.size)
				fs := newHookFS(inner)
				path, _ := fileWith(t, inner, es[5].Data[100:130])
				s := mustOpen(t, fs, healOptions)
				failReads(fs, filepath.Base(path))
				d := findFailedRead(t, s, es[5].Index)
				<-time.After(reread.Timeout - time.Millisecond)
				if rows, err := s.Salvage(1, d.First, d.Last); rows != nil || !errors.Is(err, ErrAwaitsDisk) {
					t.Fatalf("another replica hears that the entries are gone: %v", err)
				}
				if err := s.Lose(1, d); !errors.Is(err, ErrAwaitsDisk) || len(s.Lost(1)) > 0 {
					t.Fatalf("the entries are given up early: %v", err)
				}
				<-time.After(time.Millisecond)
				if err := s.Lose(1, d); err != nil {
					t.Fatal(err)
				}
				mustClose(t, s)

				s = mustOpen(t, fs, healOptions)
				defer mustClose(t, s)
				if got := s.Regain(1, d.Last); got != nil || !slices.Equal(s.Unreadable(1), []Damage{d}) {
					t.Fatalf("%v is regained, and %v is set aside, of %v", got, s.Unreadable(1), d)
				}
				pass := Compaction{Limit: es[c.n-1].BaseOffset, Memory: 1 << 20}
				if _, err := s.Compact(1, pass); !errors.Is(err, ErrSetAside) {
					t.Fatalf("compaction ends with %v", err)
				}
				failReads(fs, "")
				if got := s.Regain(1, d.Last-1); got != nil {
					t.Fatalf("entries are regained while their placeholder is applied: %v", got)
				}
				if got := s.Regain(1, d.Last); !slices.Equal(got, []Damage{d}) {
					t.Fatalf("%v is regained of %v", got, d)
				}
				wantEntries(t, s, es)
				if files, err := fs.List(s.patchPath("")); len(files) > 0 || err != nil {
					t.Errorf("after a compaction, the next start would take %v for a loss: %v", files, err)
				}
			})
		})
	}
}

func TestLose_givesEachFailureOfTheDiskTheWholeTimeout(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		inner, es := noisyLog(t, 120, 20<<10)
		fs := newHookFS(inner)
		s := mustOpen(t, fs, healOptions)
		defer mustClose(t, s)
		for range 2 {
			failReads(fs, "*"+dataSuffix)
			if err := s.Lose(1, findFailedRead(t, s, es[5].Index)); !errors.Is(err, ErrAwaitsDisk) {
				t.Fatal(err)
			}
			failReads(fs, "")
			if _, found, err := s.FindDamage(1); found || err != nil {
				t.Fatal(found, err)
			}
			<-time.After(2 * reread.Timeout)
		}
		wantEntries(t, s, es)
	})
}

func TestScrub_asksTheDiskAgainForATable(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		inner, _ := noisyLog(t, 1000, 700)
		fs := newHookFS(inner)
		s := mustOpen(t, fs, healOptions)
		defer mustClose(t, s)
		failReads(fs, "*.sst")
		time.AfterFunc(reread.Timeout/2, func() { failReads(fs, "") })
		if res, err := s.Scrub(ScrubPosition{Bucket: maxBucket + 1}); err != nil || len(res.Tables) > 0 {
			t.Fatalf("%+v, %v", res, err)
		}
	})
}

func TestOpen_keepsAPatchThatItCannotRead(t *testing.T) {
	inner, es := noisyLog(t, 120, 20<<10)
	fs := newHookFS(inner)
	path, _ := fileWith(t, inner, es[5].Data[100:130])
	s := mustOpen(t, fs, healOptions)
	rows, err := s.Salvage(1, 1, es[len(es)-1].Index)
	if err != nil {
		t.Fatal(err)
	}
	failReads(fs, filepath.Base(path))
	whole := Damage{First: 1, Last: es[len(es)-1].Index + 1, To: 1 << 30}
	patched, err := s.Patch(1, whole, rows)
	if err != nil {
		t.Fatal(err)
	}
	mustClose(t, s)
	failReads(fs, "*.patch")
	mustClose(t, mustOpen(t, fs, healOptions))
	failReads(fs, filepath.Base(path))
	s = mustOpen(t, fs, healOptions)
	defer mustClose(t, s)
	if _, err := s.Entries(1, patched.First, patched.Last+1, 1<<30); err != nil {
		t.Fatal(err)
	}
}

// badSectorFS fails the reads of one byte of one table.
type badSectorFS struct {
	vfs.FS
	path string
	at   *int64 // It is negative while the disk reads.
}

func (b badSectorFS) Open(name string, o ...vfs.OpenOption) (vfs.File, error) {
	f, err := b.FS.Open(name, o...)
	if err != nil || name != b.path {
		return f, err
	}
	return badSectorFile{f, b.at}, nil
}

type badSectorFile struct {
	vfs.File
	at *int64
}

func (f badSectorFile) ReadAt(p []byte, from int64) (int, error) {
	if from <= *f.at && *f.at < from+int64(len(p)) {
		return 0, syscall.EIO
	}
	return f.File.ReadAt(p, from)
}

func noOtherReplica(uint64, record.Offset, record.Offset) ([]byte, record.Offset, error) {
	return nil, 0, record.ErrOffsetOutOfRange
}

// readAll returns how many records a log has, and the offsets of its placeholders.
func (k *keyed) readAll() (records int64, lost []Damage) {
	k.t.Helper()
	for at := record.Offset(0); at < k.next; {
		out, next, err := k.s.ReadFrom(k.id, at, k.next, 1, nil)
		if err != nil || next <= at {
			k.t.Fatalf("offset %d: %v", at, err)
		}
		if b := record.Batch(out); b.IsLost() {
			lost = append(lost, Damage{From: b.BaseOffset(), To: next})
		} else {
			records += int64(b.Count())
		}
		at = next
	}
	return records, lost
}

func TestRepairKept_setsAsideWhatTheDiskCannotRead(t *testing.T) {
	for name, percent := range map[string]int64{"at the start": 0, "in the middle": 40} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				fs := vfs.NewMem()
				k := newKeyed(t, mustOpen(t, fs, healOptions), 1, 1, 20_000)
				k.write(2000)
				if err := k.compact(Compaction{Limit: k.next / 2, Memory: 1 << 20}); err != nil {
					t.Fatal(err)
				}
				all, _ := k.readAll()
				tables := k.s.tablesIn([]byte{prefixSegment}, []byte{prefixLog})
				disk := badSectorFS{FS: fs, path: tables[len(tables)-1], at: new(int64(-1))}
				mustClose(t, k.s)
				k.s = mustOpen(t, disk, healOptions)
				defer mustClose(t, k.s)

				*disk.at = int64(len(readFile(t, fs, disk.path))) * percent / 100
				if _, lost, err := k.s.RepairKept(1, noOtherReplica); lost != nil || !errors.Is(err, ErrAwaitsDisk) {
					t.Fatalf("%v is given up early: %v", lost, err)
				}
				<-time.After(reread.Timeout)
				_, lost, err := k.s.RepairKept(1, noOtherReplica)
				left, skipped := k.readAll()
				if err != nil || len(lost) != 1 || !slices.Equal(skipped, lost) || !slices.Equal(k.s.Lost(1), lost) {
					t.Fatalf("%v is lost, and readers skip %v: %v", lost, skipped, err)
				}
				k.s.failing.begin(1) // Another read fails.
				if !k.s.AwaitsDisk(1) {
					t.Error("a later failure of the disk does not get its own timeout")
				}
				k.s.failing.forget(1)
				if left < all*3/4 {
					t.Errorf("one bad sector leaves %d of %d records", left, all)
				}
				if keep, deletes, err := k.s.FindRetentionPoint(1, 1, -1, k.next); deletes || err != nil {
					t.Errorf("retention takes the records before %d for expired: %v", keep, err)
				}
				if err := k.compact(Compaction{Limit: k.next - 1, Memory: 1 << 20}); !errors.Is(err, ErrSetAside) {
					t.Fatalf("compaction ends with %v", err)
				}

				*disk.at = -1
				if got := k.s.Regain(1, 0); !slices.Equal(got, lost) {
					t.Fatalf("%v is regained of %v", got, lost)
				}
				if err := k.compact(Compaction{Limit: k.next - 1, Memory: 1 << 20}); err != nil {
					t.Fatal(err)
				}
				k.check()
			})
		})
	}
}

// Compaction drops the records of a transaction that has no marker.
func TestRegain_aTransactionIsCommittedAgainWhenItsMarkerIsBack(t *testing.T) {
	s, l := mustOpen(t, vfs.NewMem(), Options{}), newMarkedLog(1)
	defer mustClose(t, s)
	for range 2 {
		l.write(1, 10)
		l.mark(1, true)
	}
	mustCommit(t, s, create(7), Update{Group: 7, Entries: l.entries})
	firstMarker := Damage{First: 2, Last: 2, From: 1, To: 2}
	s.changeGroup(7, func(g *group) {
		g.patches = []patch{{Damage: firstMarker, group: 7, replica: g.replica, term: 1, lost: true, setAside: true}}
	})
	if a, _, err := s.AbortedBatch(7, l.entries[0].Data, l.end()); err != nil || !a.Lost {
		t.Fatalf("without its marker the transaction is %+v: %v", a, err)
	}
	if got := s.Regain(7, firstMarker.Last); len(got) != 1 {
		t.Fatalf("%v is regained", got)
	}
	l.compare(t, s, 0, 1<<20)
}
