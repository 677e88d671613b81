package consumergroup

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"edged/internal/fairshare"
	"edged/record"
)

const day = 24 * time.Hour

// keepRecords sets the retention of the topic that commitAs commits to.
func (w *world) keepRecords(ms int64) {
	topic := w.topics["v"]
	topic.RetentionMs = ms
	w.topics["v"] = topic
}

// skip moves the wall clock, and lets one sweep run.
func (w *world) skip(d time.Duration) {
	w.wall += d.Milliseconds()
	w.advance(w.timing.SweepEvery)
}

func (w *world) hasOffsets(group string) bool { return len(w.state.Offsets(group)) > 0 }

func TestOffsets_lastAsLongAsTheirTopicKeepsRecordsAndAtLeastSevenDays(t *testing.T) {
	for _, c := range []struct {
		retentionMs int64
		lasts       time.Duration
	}{{time.Hour.Milliseconds(), 7 * day}, {(90 * day).Milliseconds(), 90 * day}, {-1, 3650 * day}} {
		w := newWorld(t)
		w.keepRecords(c.retentionMs)
		w.commitAs(app, "job", 1, 0)
		w.settle()
		w.skip(c.lasts - time.Hour)
		before := w.hasOffsets("job")
		w.skip(time.Hour)
		if after := w.hasOffsets("job"); !before || after != (c.retentionMs < 0) {
			t.Errorf("the offset exists before %v: %t; afterwards: %t", c.lasts, before, after)
		}
	}
}

// fillGroups commits for the groups g0, g1 and so on, a second apart, until a commit is refused.
func fillGroups(w *world, by Client, metadata int) (count int) {
	w.keepRecords(-1)
	for ; ; count++ {
		w.wall += 1000
		err := w.commitAs(by, fmt.Sprint("g", count), 1, metadata)
		w.settle()
		if *err != nil {
			return count
		}
	}
}

func TestIdleGroups_giveWayAtALimitTheOldestFirst(t *testing.T) {
	for name, c := range map[string]struct {
		by       Client
		metadata int
	}{"a client's share of groups": {app, 0}, "all bytes": {Client{}, 4000}} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t)
			count := fillGroups(w, c.by, c.metadata)
			var warnings []string
			w.c.cfg.Warn = func(text string) { warnings = append(warnings, text) }
			commit := func(group string) error {
				err := w.commitAs(c.by, group, 1, c.metadata)
				w.settle()
				return *err
			}
			w.skip(6 * day)
			if err := commit("n1"); !errors.Is(err, record.ErrLimit) || commit("g0") != nil {
				t.Fatalf("after 6 days a new group gets %v", err)
			}
			w.skip(2 * day)
			if left := len(w.state.Groups()); left != count {
				t.Fatalf("%d of %d groups are left, though nothing has lacked room", left, count)
			}
			if groups, _ := w.state.LimitUsesAt(w.wall, w.timing.Retention); groups.Used != 1 {
				t.Errorf("%d groups count against the limit, but only one would not give way", groups.Used)
			}
			if err := errors.Join(commit("n1"), commit("g2"), commit("n2")); err != nil {
				t.Fatal(err)
			}
			for group, want := range map[string]bool{"g0": true, "g1": false, "g2": true, "g3": false, "g4": true} {
				if w.hasOffsets(group) != want {
					t.Errorf("group %s exists: %t", group, !want)
				}
			}
			if len(warnings) != 1 || !strings.Contains(warnings[0], `group "g1" is deleted`) {
				t.Errorf("the warnings are %q", warnings)
			}
			if counted := w.c.shares.storedGroups.Total(); counted != int64(count) {
				t.Errorf("the ledger has %d groups, and the state %d", counted, count)
			}
		})
	}
}

func TestIdleGroups_thatGiveWayAreReportedWithTheirOffsets(t *testing.T) {
	w := newWorld(t)
	var reported []Offset
	w.c.cfg.GaveWay = func(offsets []Offset) { reported = append(reported, offsets...) }
	w.keepRecords(-1)
	fillGroups(w, app, 0)
	w.skip(8 * day)
	w.commitAs(app, "new", 1, 0)
	w.settle()
	if len(reported) != 1 || reported[0].Topic != "v" || w.hasOffsets("g0") {
		t.Errorf("the reported offsets are %+v", reported)
	}
}

func TestIdleGroups_stayWithoutAClockAndAfterAFailedDeletion(t *testing.T) {
	w := newWorld(t)
	count := fillGroups(w, app, 4000)
	later := w.wall + (8 * day).Milliseconds()
	w.wall = 0
	w.advance(time.Minute)
	w.commitAs(app, "n1", 1, 4000)
	w.settle()
	w.wall, w.refuse = later, record.ErrBusy
	w.advance(time.Minute)
	w.commitAs(app, "n1", 1, 4000)
	w.settle()
	if held := w.c.shares.storedGroups.Held(fairshare.Holder(app)); !w.hasOffsets("g0") || held != int64(count) {
		t.Errorf("g0 exists: %t; the ledger has %d of %d groups", w.hasOffsets("g0"), held, count)
	}
}

func TestIdleGroups_areNotThoseInUseOrOfUnknownAge(t *testing.T) {
	w := newWorld(t)
	w.timing.InitialDelay = 0
	w.lead()
	w.commitAs(app, "idle", 1, 0)
	w.commitAs(Client{}, UpstreamGroup, 1, 0)
	own := CommitRequest{Identity: Identity{Group: "own", Generation: NoGeneration}}
	own.Offsets = []PartitionCommit{{"t", Commit{1, 5, -1, ""}}}
	own.Client = app
	own.RetentionMs = (30 * day).Milliseconds()
	w.c.Commit(own, func([]error, error) {})
	if _, err := w.joinAs(app, joinOf("joined", 0), 0); err != nil {
		t.Fatal(err)
	}
	now := w.wall + (8 * day).Milliseconds()
	w.wall = 0
	w.commitAs(app, "undated", 1, 0)
	w.settle()
	idle := w.state.idleGroups(now-w.timing.Retention.Milliseconds(), now)
	if len(idle) != 1 || idle[0].name != "idle" {
		t.Errorf("the idle groups are %+v", idle)
	}
}
