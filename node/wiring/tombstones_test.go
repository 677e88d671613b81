package wiring

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"

	"edged/record"
	"edged/test/kit/testrun"

	"github.com/twmb/franz-go/pkg/kgo"
)

// A board that restarts daily gets rid of its tombstones, and of none early, in whatever way it stops and whatever its clock
// shows.
func TestDeletions_theirTimeGoesOnAfterARestart(t *testing.T) {
	testrun.SkipIn(t, testrun.Quick, "its nodes wait in real time")
	t.Parallel()
	dir := t.TempDir()
	start := func(wall func() time.Time) *testNode {
		n := startNodeWith(t, dir, func(c *Config, o *Options) { smallTables(c, o); o.Wall = wall }, 1)
		awaitReady(t, n)
		return n
	}
	n := start(time.Now)
	s := makeStates(t, n, map[string]string{"delete.retention.ms": "86400000"})
	g := n.view.Picture().Topic("states").Partitions[0].Group
	pass := func() {
		t.Helper()
		s.write([]*testNode{n}, 1600, 500)
		s.compacted([]*testNode{n}, record.Offset(s.count)-800)
	}
	const deleted = 100
	var deletions []*kgo.Record
	for i := range deleted {
		deletions = append(deletions, &kgo.Record{Topic: "states", Key: fmt.Append(nil, i)})
	}
	if err := kafkaClient(t, []*testNode{n}).ProduceSync(within(t), deletions...).FirstErr(); err != nil {
		t.Fatal(err)
	}
	s.count += deleted
	pass()
	pass() // which finds that no older record is left
	for day, wall := range []func() time.Time{
		func() time.Time { return time.Unix(100, 0) },
		func() time.Time { return time.Now().AddDate(10, 0, 0) },
		time.Now,
	} {
		if day == 1 { // a periodic save, and then power goes: what the stop saves is lost
			if err := n.retention.SaveTombstones(); err != nil {
				t.Fatal(err)
			}
		} else {
			n.stop()
		}
		file := filepath.Join(n.cfg.DataDir, "deletions.json")
		aged := ageTombstones(t, file, 10*time.Hour)
		if day == 1 {
			n.stop()
		}
		if err := os.WriteFile(file, aged, 0o600); err != nil {
			t.Fatal(err)
		}
		n = start(wall)
		pass()
		if left := n.store.Kept(g).Tombstones; left >= deleted != (day < 2) {
			t.Errorf("after %d of 24 hours %d tombstones are left of %d", 10*(day+1), left, deleted)
		}
	}
	s.check([]*testNode{n})
}

// ageTombstones returns the content of a node's file as it would be after more uptime.
func ageTombstones(t *testing.T, file string, uptime time.Duration) []byte {
	t.Helper()
	b, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	var ages map[record.GroupID]map[string]int64
	if err := json.Unmarshal(b, &ages); err != nil {
		t.Fatal(err)
	}
	for _, age := range ages {
		age["Since"] -= int64(uptime)
	}
	if b, err = json.Marshal(ages); err != nil {
		t.Fatal(err)
	}
	return b
}
