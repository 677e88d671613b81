package resync

import (
	"encoding/json"
	"slices"
	"testing"

	"edged/internal/env"
	"edged/internal/lineage"
	"edged/record"

	"github.com/cockroachdb/pebble/v2/vfs"
)

func everyNode(record.NodeID) bool { return true }

// start begins a run whose only log ends at the sequence number.
func (s *state) start(id uint32, sequence uint64) {
	s.begin(id, sequence, logEnds{1: {Position: lineage.Position{Term: 1, Index: sequence}}})
}

func TestConvict_findsWhereAnImageLeftTheHistoryAfterAnyNumberOfStarts(t *testing.T) {
	for _, starts := range []uint32{1, recentStarts + 3, maxRuns + 10} {
		s := newState(1)
		s.start(1, 0)
		s.start(2, 50)
		s.see(2, lineage.Lineage{}, everyNode)
		for i := range starts {
			s.start(10+i, 100+uint64(i)*10)
		}
		seen := lineage.Lineage{Runs: []lineage.Run{{ID: 3, Start: 100, End: 105}}}
		if !s.Own.Lacks(seen) || !s.convict(2, seen) || s.sharedEnds()[1].Index != 100 {
			t.Errorf("after %d starts: verdict %+v, shared up to %+v", starts, s.Old, s.sharedEnds())
		}
		if len(s.Own.Runs) > maxRuns || len(s.Ends) > recentStarts+3 {
			t.Errorf("after %d starts it keeps %d runs and %d lists of ends", starts, len(s.Own.Runs), len(s.Ends))
		}
	}
}

func TestConvict_aDiskThatItsLiveImageHasReplacedSharesNothingOfThatRun(t *testing.T) {
	s := newState(1)
	s.start(1, 10)
	s.start(2, 200)
	s.convict(2, lineage.Lineage{Runs: []lineage.Run{{ID: 1, Start: 10, End: 100}, {ID: 3, Start: 100, End: 300}}})
	if got := s.sharedEnds()[1].Index; got != 10 {
		t.Errorf("shared up to %d", got)
	}
}

func TestSee_keepsTheEvidenceAgainstAnImageAndALateUpdate(t *testing.T) {
	s := newState(1)
	s.start(1, 0)
	newest := []lineage.Run{{ID: 7, End: 150}}
	for _, runs := range [][]lineage.Run{newest, {{ID: 7, End: 120}}, {{ID: 7, End: 100}, {ID: 8, Start: 100, End: 900}}} {
		if s.see(2, lineage.Lineage{Runs: runs}, everyNode); !slices.Equal(s.Seen[2].Runs, newest) {
			t.Errorf("after %v it knows %v", runs, s.Seen[2].Runs)
		}
	}
}

func TestBegin_keepsAFloorUntilItsReplicaHasReachedIt(t *testing.T) {
	s := newState(1)
	s.Floors = logEnds{1: {Position: lineage.Position{Term: 1, Index: 100}}}
	if s.start(1, 99); len(s.Floors) != 1 {
		t.Error("a restart has dropped the floor")
	}
	if s.start(2, 100); len(s.Floors) != 0 {
		t.Error("a floor that was reached stays")
	}
}

func TestLoad_takesTheProgressAndNoFlippedBit(t *testing.T) {
	dir, s := env.Dir{FS: vfs.NewMem()}, newState(1)
	s.Seen[2] = lineage.Lineage{Runs: []lineage.Run{{ID: 7, End: 100}}}
	b, err := json.Marshal(s)
	if err != nil {
		t.Fatal(err)
	}
	progress := lineage.Table{Nodes: map[record.NodeID]lineage.Lineage{2: {Runs: []lineage.Run{{ID: 7, End: 150}}}}}
	if dir.Replace(stateFile, seal(b)) != nil || writeProgress(dir, progress.Encode(1)) != nil {
		t.Fatal("the files cannot be written")
	}
	if got, err := load(dir, 1); err != nil || got.Seen[2].Last().End != 150 {
		t.Errorf("loaded %+v, %v", got.Seen, err)
	}
	if got, err := load(dir, 5); err != nil || len(got.Seen) > 0 {
		t.Errorf("a new identity has loaded %+v, %v", got.Seen, err)
	}
	for i := range seal(b) {
		damaged := seal(b)
		damaged[i] ^= 1
		if err := dir.Replace(stateFile, damaged); err != nil {
			t.Fatal(err)
		}
		if got, err := load(dir, 1); err == nil || len(got.Seen) > 0 {
			t.Fatalf("with byte %d changed: %+v, %v", i, got.Seen, err)
		}
	}
}
