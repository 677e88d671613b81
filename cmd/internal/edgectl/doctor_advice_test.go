package edgectl

import (
	"errors"
	"io/fs"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"edged/internal/finding"
	"edged/node/board"
	"edged/node/health/judge"
	"edged/record"
	"edged/transport/wire"
)

var plausibleTime = time.Date(2027, 1, 4, 0, 0, 0, 0, time.UTC)

func TestDoctor_clockTrustEndsTheWarningOfThisMachine(t *testing.T) {
	for _, err := range []error{nil, syscall.EPERM} {
		for trust, want := range map[string]finding.Severity{"auto": verdictWarning, "always": verdictOK} {
			f := &findings{}
			checkClock(f, machineClock{now: plausibleTime, err: err}, localSettings{"clock-trust": trust})
			if verdict, text := verdictOf(f, clockCheck); verdict != want {
				t.Errorf("%s, %v: %s: %s", trust, err, verdict, text)
			}
		}
	}
}

func TestDoctor_believesTimesyncdAsANodeDoes(t *testing.T) {
	if clock := tree(t, map[string]string{timesyncFile: ""}).clock(); !clock.isSynchronised {
		t.Errorf("%+v", clock)
	}
}

func TestDoctor_aWrongClockFailsAndIsNotToBeTrusted(t *testing.T) {
	f := &findings{}
	checkClock(f, machineClock{now: time.Unix(10, 0)}, localSettings{"clock-trust": "always"})
	checkNodeClock(f, "1 pi1", wire.DeviceStatus{ClockTrusted: true})
	if x := f.all[0]; x.Severity != verdictFailure || strings.Contains(x.Do, "clock-trust") {
		t.Errorf("%+v", x)
	}
}

// The node may have clock-trust from a flag, which no file shows.
func TestDoctor_advisesClockTrustExactlyWhereANodeThenTrustsItsClock(t *testing.T) {
	warnings := func(now time.Time, always bool) []placedFinding {
		unsynchronised := func() (bool, string) { return false, "no time server" }
		clock := board.NewClock(func() time.Time { return now }, unsynchronised, always, plausibleTime, "")
		clock.Look(0)
		var d wire.DeviceStatus
		d.ClockTrusted, d.Clock = clock.Status()
		f := &findings{}
		checkClock(f, machineClock{now: now}, nil)
		checkNodeClock(f, "1 pi1", d)
		return slices.DeleteFunc(f.all, func(x placedFinding) bool { return x.Severity == verdictOK })
	}
	for _, now := range []time.Time{plausibleTime.AddDate(0, 0, 1), plausibleTime.AddDate(0, 0, -1)} {
		before := warnings(now, false)
		if len(before) != 1 {
			t.Fatalf("%v: one clock has the warnings %+v", now, before)
		}
		helps := len(warnings(now, true)) == 0
		if strings.Contains(before[0].Do, "clock-trust") != helps || helps != now.After(plausibleTime) {
			t.Errorf("%v: clock-trust helps: %v; the advice is %q", now, helps, before[0].Do)
		}
	}
}

func TestDoctor_memoryLimitEndsTheWarningOfUnknownMemory(t *testing.T) {
	for limit, want := range map[string]finding.Severity{"": verdictWarning, "96MiB": verdictOK} {
		f := &findings{}
		m := tree(t, nil)
		m.check(f)
		m.checkMemoryIsKnown(f, localSettings{"memory-limit": limit})
		if verdict, text := verdictOf(f, "memory"); verdict != want {
			t.Errorf("%q: %s: %s", limit, verdict, text)
		}
	}
}

func TestDoctor_advisesSudoOnlyForAMissingPermission(t *testing.T) {
	for errno, want := range map[syscall.Errno]string{
		syscall.EACCES: "type: sudo edgectl doctor", syscall.ENOSPC: freeSpace, syscall.EROFS: checkForCardErrors,
	} {
		if got := unmeasuredAdvice(&fs.PathError{Op: "open", Err: errno}); got != want {
			t.Errorf("%v: %q", errno, got)
		}
	}
}

func TestDoctor_doesNotAdviseItself(t *testing.T) {
	f := judged(wire.Status{Partitions: 1, Leaderless: 1})
	if do := f.all[0].Do; do != "Wait a moment; if it stays so, run: edgectl events" {
		t.Errorf("the advice is %q", do)
	}
}

// withTwoNodesAway returns the facts of a site of which only pi01 runs.
func withTwoNodesAway() (wire.Status, wire.Metadata, []nodeView) {
	seen := madeUpSite(3)
	seen[0].reach = nil
	seen[0].desc.Peers = nil
	md := wire.Metadata{Nodes: []wire.Node{seen[0].node}}
	for i := 1; i < len(seen); i++ {
		seen[i] = nodeView{node: wire.Node{ID: seen[i].node.ID, Name: seen[i].node.Name}, err: errors.New("away")}
		md.Nodes = append(md.Nodes, seen[i].node)
	}
	return wire.Status{Partitions: 2, Leaderless: 2, MetadataLeader: record.NoNode}, md, seen
}

// wantOnceInOrder fails unless a text has each part once, in the given order.
func wantOnceInOrder(t *testing.T, text string, parts ...string) {
	t.Helper()
	last := -1
	for _, part := range parts {
		at := strings.Index(text, part)
		if at <= last || strings.Count(text, part) != 1 {
			t.Errorf("%q is missing, early or repeated:\n%s", part, text)
		}
		last = at
	}
}

func TestDoctor_putsTheCauseFirstAndSaysEachAdviceOnce(t *testing.T) {
	st, md, seen := withTwoNodesAway()
	f := &findings{}
	f.add("access", "cluster", verdictWarning, "there are no users", "add a user")
	f.add("power", here, verdictFailure, "the voltage is low", "use a stronger supply")
	checkNodes(f, judge.Cluster(doctorFacts(st, md, seen)), seen, namesOf(md.Nodes))
	f.putCausesFirst()
	var piped, asJSON strings.Builder
	if err := errors.Join(f.print(&piped, false), f.print(&asJSON, true)); err != nil {
		t.Fatal(err)
	}
	for _, text := range []string{piped.String(), shownOnTerminal(t, f, false), shownOnTerminal(t, f, true)} {
		wantOnceInOrder(t, text, "voltage", "pi02 has been away", "pi03 has been away", "running and reachable",
			"2 of 2 partitions", "metadata has no leader", "node recover", "no users")
	}
	wantOnceInOrder(t, asJSON.String(), "pi02 has been away", "2 of 2 partitions")
	if strings.Count(asJSON.String(), "node recover") != 2 {
		t.Errorf("a check lacks its advice: %s", asJSON.String())
	}
}

func TestDoctor_putsAWrongAdvertiseFirstOnlyIfProbesFail(t *testing.T) {
	for failure, want := range map[finding.Code]finding.Code{
		finding.Network: finding.Address, finding.DiskFull: finding.DiskFull,
	} {
		f := &findings{}
		f.addJudged(finding.Failed(failure, "a failure", "mend the failure"), "1 pi1", nodeNames{})
		f.add(finding.Address, "3 pi3", verdictWarning, "advertise leads elsewhere", "correct advertise")
		f.putCausesFirst()
		if got := f.all[0].Code; got != want {
			t.Errorf("beside %s, the first check is %s", failure, got)
		}
	}
}

func TestDoctor_advisesTheRemovalOfAReplacedNodeOnce(t *testing.T) {
	seen := madeUpSite(1)
	former := wire.Node{ID: 8, Name: seen[0].node.Name, Native: "10.0.0.8:7400"}
	seen[0].node.Native = former.Native
	seen = append(seen, nodeView{node: former, err: errors.New("away")})
	md := wire.Metadata{Nodes: []wire.Node{seen[0].node, former}}
	f := &findings{}
	checkNodes(f, judge.Cluster(doctorFacts(wire.Status{}, md, seen)), seen, namesOf(md.Nodes))
	checkIdentities(f, md.Nodes, namesOf(md.Nodes))
	f.putCausesFirst()
	wantOnceInOrder(t, shownOnTerminal(t, f, false), "is away", "node remove")
}

func TestStatus_putsTheCauseFirstAndSaysEachAdviceOnce(t *testing.T) {
	st, md, seen := withTwoNodesAway()
	found := judge.Troubles(judge.Cluster(doctorFacts(st, md, seen)))
	for _, headline := range []string{"", found[0].Line()} {
		rows := newTable("cluster", "edge")
		problemRows(rows, found, namesOf(md.Nodes), md.Nodes[0].ID, headline)
		var out strings.Builder
		if err := rows.print(&out); err != nil {
			t.Fatal(err)
		}
		wantOnceInOrder(t, headline+out.String(),
			"running and reachable", "pi03 has been away", "2 of 2 partitions", "node recover")
	}
}
