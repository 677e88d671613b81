package main

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"edged/internal/dev/testrun"
)

// startCompactingSite starts a node with the topic badges, from which compaction soon drops tombstones too.
func startCompactingSite(t *testing.T) *realNode {
	t.Helper()
	testrun.SkipIn(t, testrun.Quick, "compaction takes seconds")
	n := startSite(t, &realNode{trustsClock: true})
	mustRun(t, "", "topic create badges --partitions 1 --config cleanup.policy=compact "+
		"--config delete.retention.ms=1 --config max.compaction.lag.ms=1 --config min.cleanable.dirty.ratio=0")
	return n
}

// writeBadges writes records such as "ann:in". The value NULL makes a tombstone.
func writeBadges(t *testing.T, records ...string) {
	t.Helper()
	mustRun(t, strings.Join(records, "\n")+"\n", "produce badges --key-separator : --null NULL")
}

// compactAway writes to the key "tick" until the topic badges has no record with a text in its JSON.
func compactAway(t *testing.T, text string) {
	t.Helper()
	for deadline := time.Now().Add(time.Minute); time.Now().Before(deadline); time.Sleep(100 * time.Millisecond) {
		writeBadges(t, fmt.Sprint("tick:", time.Now().UnixNano()))
		if out, _, code := edgectl(t, "", "--json consume badges"); code == 0 && !strings.Contains(out, text) {
			return
		}
	}
	t.Fatalf("compaction has not removed %s", text)
}

func wantNoBadge(t *testing.T, text string) {
	t.Helper()
	if out, _, code := edgectl(t, "", "--json consume badges"); code != 0 || strings.Contains(out, text) {
		t.Fatalf("exit code %d, and the topic must not have %s: %s", code, text, out)
	}
}

func TestPutBack_revivesNoKeyWhoseTombstoneIsGone(t *testing.T) {
	n := startCompactingSite(t)
	writeBadges(t, "ann:in", "bob:in")
	card := imageOf(t, n)
	writeBadges(t, "ann:NULL")
	compactAway(t, `"ann"`)

	wantExit(t, "put-back "+card, 0, "holds nothing that the cluster lacks")
	wantNoBadge(t, `"ann"`)
}
