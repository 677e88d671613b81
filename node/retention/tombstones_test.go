package retention

import (
	"os"
	"path/filepath"
	"testing"
	"time"

	"edged/internal/system/statefile"
	"edged/record"
)

func TestTombstoneAge_expiresAfterTheRetention(t *testing.T) {
	var a tombstoneAge
	for _, step := range []struct {
		uptime          time.Duration
		compacted, gone record.Offset
	}{
		{0, 0, 0}, {time.Hour, 10, 0}, {time.Hour + 999*time.Millisecond, 20, 0}, {time.Hour + time.Second, 30, 10},
		{2 * time.Hour, 0, 30}, {3 * time.Hour, 0, 30}, // a replica does not answer
	} {
		if a = a.advance(step.uptime, 1000, func() record.Offset { return step.compacted }); a.Gone != step.gone {
			t.Fatalf("at %v: %+v, want %d gone", step.uptime, a, step.gone)
		}
	}
}

// The pauses between two writes of an idle node grow, and without tombstones it writes nothing.
func TestTombstones_idleNodesHardlyWrite(t *testing.T) {
	dir := t.TempDir()
	ts := openTombstones(statefile.OnDisk(dir))
	for _, step := range []struct {
		uptime     time.Duration
		has, wrote bool
	}{
		{time.Minute - 1, true, false}, {time.Minute, true, true},
		{3*time.Minute - 1, true, false}, {3 * time.Minute, true, true},
		{7 * time.Minute, false, false},
	} {
		_ = os.Remove(filepath.Join(dir, tombstonesFile.Name))
		ts.of[1] = tombstoneAge{Clean: 5}
		if err := ts.save(step.uptime, false, func(record.GroupID) bool { return step.has }); err != nil {
			t.Fatal(err)
		}
		if _, err := os.Stat(filepath.Join(dir, tombstonesFile.Name)); (err == nil) != step.wrote {
			t.Errorf("%+v: %v", step, err)
		}
		if got := openTombstones(statefile.OnDisk(dir)).of[1]; step.wrote && got != (tombstoneAge{Clean: 5, Since: -step.uptime}) {
			t.Errorf("%+v: the next run reads %+v", step, got)
		}
	}
}

func TestLeastProgress_waitsForTheSlowestReplica(t *testing.T) {
	for name, c := range map[string]struct {
		all  []CompactionProgress
		want record.Offset
	}{
		"alone":              {[]CompactionProgress{{To: 9, Leads: true}}, 9},
		"another is behind":  {[]CompactionProgress{{To: 9, Leads: true}, {To: 4}, {To: 7}}, 4},
		"this one is behind": {[]CompactionProgress{{To: 3}, {To: 9, Leads: true}, {To: 7}}, 3},
		"no leader":          {[]CompactionProgress{{To: 9}, {To: 9}}, 0},
		"a replica joins":    {[]CompactionProgress{{To: 9, Leads: true}, {To: 9, Replicas: make([]record.ReplicaID, 1)}}, 0},
	} {
		if got := leastProgress(c.all[0], c.all[1:]); got != c.want {
			t.Errorf("%s: %d, want %d", name, got, c.want)
		}
	}
}
