package judge

import (
	"context"
	"slices"
	"strings"
	"testing"

	"edged/internal/finding"
	"edged/record"
	"edged/transport/wire"
)

// threeNodes returns the facts of pi1, pi2 and pi3. The first nodes are alive and have the given descriptions.
func threeNodes(st wire.Status, described ...wire.NodeDescription) Facts {
	nodes := []wire.Node{{ID: 1, Name: "pi1"}, {ID: 2, Name: "pi2"}, {ID: 3, Name: "pi3"}}
	facts := Facts{Status: st, Metadata: wire.Metadata{Nodes: nodes}, Answers: map[record.NodeID]Answer{}}
	for i, d := range described {
		nodes[i].Alive = true
		d.Node = nodes[i]
		facts.Answers[d.ID] = Answer{Description: d}
	}
	return facts
}

func sentences(facts Facts) (all []string) {
	for _, f := range Troubles(Cluster(facts)) {
		all = append(all, NamesOf(facts.Metadata.Nodes).Sentence(f))
	}
	return all
}

func wantSentences(t *testing.T, facts Facts, want ...string) {
	t.Helper()
	if got := sentences(facts); !slices.Equal(got, want) {
		t.Errorf("got:\n%s\nwant:\n%s", strings.Join(got, "\n"), strings.Join(want, "\n"))
	}
}

func failure(code finding.Code, what string, explains ...record.NodeID) []finding.Finding {
	return []finding.Finding{{Code: code, Severity: finding.Failure, What: what, Explains: explains}}
}

func TestCluster_advisesARecoveryWhileNothingExplainsTheAbsence(t *testing.T) {
	wantSentences(t, threeNodes(wire.Status{Partitions: 2, Leaderless: 1}, wire.NodeDescription{}),
		"pi2 has been away for less than a minute. Check that pi2 or pi3 is running and reachable.",
		"pi3 has been away for less than a minute. Check that pi2 or pi3 is running and reachable.",
		"1 of 2 partitions has no leader and cannot be read or written. "+
			"After a permanent loss, see: edgectl node recover --dry-run")
}

func TestCluster_givesAnExplainedAbsenceNoSecondAdvice(t *testing.T) {
	const why = "the disk of pi3 is older than its cluster. Start all other nodes"
	const leaderless = "2 of 2 partitions have no leader and cannot be read or written."
	st := wire.Status{Partitions: 2, Leaderless: 2}
	d := wire.NodeDescription{Findings: failure(finding.History, why, 3)}
	facts := threeNodes(st, d, wire.NodeDescription{})
	wantSentences(t, facts, "pi1: "+why, leaderless)

	// These are the facts of doctor, which asks and probes every node.
	facts.Answers[2] = Answer{Probes: []wire.Reach{{Node: 3, Protocol: "native", Problem: "not ready"}}}
	facts.Answers[3] = Answer{Err: context.DeadlineExceeded}
	wantSentences(t, facts, "pi1: "+why, leaderless)

	wantSentences(t, threeNodes(st, d),
		"pi2 has been away for less than a minute. Check that pi2 is running and reachable.",
		"pi1: "+why, leaderless)
}

func TestCluster_blamesNoFirewallForDifferentHistories(t *testing.T) {
	second := wire.NodeDescription{Peers: []wire.PeerStatus{{ID: 3}}}
	third := wire.NodeDescription{Peers: []wire.PeerStatus{{ID: 2}}}
	wantSentences(t, threeNodes(wire.Status{}, wire.NodeDescription{}, second, third),
		"pi2: it has no connection with pi3, although both run; check the network and the firewalls between the two")
	third.Findings = failure(finding.History, "the histories differ", 2)
	wantSentences(t, threeNodes(wire.Status{}, wire.NodeDescription{}, second, third), "pi3: the histories differ")

	facts := threeNodes(wire.Status{}, wire.NodeDescription{}, second, third)
	facts.Answers[1] = Answer{Probes: []wire.Reach{{Node: 2, Protocol: "native", Problem: "a copied card"}}}
	wantSentences(t, facts, "pi3: the histories differ")
}

func TestCluster_namesEachNodeOnceAndByName(t *testing.T) {
	wantSentences(t, threeNodes(wire.Status{},
		wire.NodeDescription{Findings: failure(finding.StrandedRecords, "pi1 holds 20 records")},
		wire.NodeDescription{Findings: failure("of_a_later_release", "node 3 (pi3), node 1 and node 12 differ")},
		wire.NodeDescription{},
	), "pi1 holds 20 records", "pi2: pi3, pi1 and node 12 differ")
}

func TestCluster_reportsAFullDiskOnce(t *testing.T) {
	full := wire.DeviceStatus{DiskLow: true}
	wantSentences(t, threeNodes(wire.Status{},
		wire.NodeDescription{Device: full, Findings: failure(finding.DiskFull, "the disk has little room")},
		wire.NodeDescription{Device: full},
		wire.NodeDescription{},
	), "pi1: the disk has little room; "+FreeSpace, "pi2: its disk is full, and it accepts no records; "+FreeSpace)
}

func TestCluster_advisesByTheCauseOfAProbeAndNotByItsText(t *testing.T) {
	facts := threeNodes(wire.Status{}, wire.NodeDescription{}, wire.NodeDescription{}, wire.NodeDescription{})
	facts.Answers[1] = Answer{Probes: []wire.Reach{{Node: 2, Problem: "x509: a", Cause: finding.CauseUnlisted}}}
	if got := sentences(facts); len(got) != 1 || !strings.Contains(got[0], "in tls-node-name") {
		t.Errorf("%q", got)
	}
}

func TestCluster_advisesNoWaitingForCopiesAcrossACutLink(t *testing.T) {
	second := wire.NodeDescription{Peers: []wire.PeerStatus{{ID: 3}}}
	third := wire.NodeDescription{Peers: []wire.PeerStatus{{ID: 2}}}
	facts := threeNodes(wire.Status{Partitions: 1, UnderReplicated: 1}, wire.NodeDescription{}, second, third)
	got := sentences(facts)
	if len(got) != 2 || !strings.Contains(got[0], "no connection") || !strings.Contains(got[1], "too few replicas") {
		t.Errorf("%q", got)
	}
}

func TestCluster_blamesNoFirewallForAProcessThatHangs(t *testing.T) {
	facts := threeNodes(wire.Status{}, wire.NodeDescription{}, wire.NodeDescription{}, wire.NodeDescription{})
	facts.Answers[1] = Answer{Probes: []wire.Reach{{Node: 3, Protocol: "native", Problem: "timeout"}}}
	facts.Answers[3] = Answer{Err: context.DeadlineExceeded}
	wantSentences(t, facts,
		"pi3 does not answer; if that lasts, see the log there: journalctl -u edged")
}

func TestCluster_believesTheNodeThatKnowsTheLatestBackup(t *testing.T) {
	stopped := []finding.Finding{{Code: finding.BackupStopped, Severity: finding.Warning,
		What: "The last backup is old."}}
	knowing := func(id record.NodeID, lastRun int64, own []finding.Finding) wire.NodeDescription {
		d := wire.NodeDescription{Findings: own, Device: wire.DeviceStatus{LastBackupRun: lastRun}}
		d.ID = id
		return d
	}
	count := func(described ...wire.NodeDescription) int {
		all := Cluster(threeNodes(wire.Status{}, described...))
		return len(slices.DeleteFunc(all, func(f finding.Finding) bool { return !isAboutBackup(f) }))
	}
	if got := count(knowing(1, 5, stopped), knowing(2, 9, nil)); got != 0 {
		t.Errorf("a node that has missed the last run causes %d findings", got)
	}
	if got := count(knowing(1, 5, stopped), knowing(2, 5, stopped), knowing(3, 0, nil)); got != 1 {
		t.Errorf("stopped backups cause %d findings", got)
	}
}

func TestCluster_aListThatIsBehindHidesNoFailureAndNoCopy(t *testing.T) {
	behind := wire.NodeDescription{
		Findings: []finding.Finding{{Code: finding.DevicesBehind, Severity: finding.Warning, What: "behind"}},
	}
	damaged := wire.NodeDescription{Findings: failure(finding.Damage, "damaged")}
	var well wire.NodeDescription
	wantSentences(t, threeNodes(wire.Status{}, behind, damaged, well), "pi2: damaged", "pi1: behind")

	got := sentences(threeNodes(wire.Status{Partitions: 2, UnderReplicated: 1}, behind, well, well))
	if len(got) != 2 || got[0] != "pi1: behind" || !strings.Contains(got[1], "still being copied") {
		t.Errorf("got %q", got)
	}
}

func TestCluster_aLowDiskNeitherHidesNorExplainsOtherTroubles(t *testing.T) {
	low := []finding.Finding{{Code: finding.DiskLow, Severity: finding.Warning, What: "low"}}
	got := sentences(threeNodes(wire.Status{Partitions: 1, UnderReplicated: 1},
		wire.NodeDescription{Findings: low}, wire.NodeDescription{}, wire.NodeDescription{}))
	if len(got) != 2 || !strings.Contains(got[0], "still being copied") || got[1] != "pi1: low" {
		t.Errorf("%q", got)
	}
}

func TestCluster_reportsAFormerNodeOnce(t *testing.T) {
	met := wire.NodeDescription{Findings: failure(finding.Split, "the former node has stopped")}
	wantSentences(t, threeNodes(wire.Status{MetadataLeader: 1}, met, met, met), "pi1: the former node has stopped")
}

func TestOpenPorts_blamesMQTTUsersOnlyForAPortOfMQTT(t *testing.T) {
	for closed, want := range map[string]string{"MQTT": "mqtt-users", "native": "the same open-to"} {
		ports := []wire.Port{{Protocol: closed, Password: true}, {Protocol: "Kafka"}}
		_, do := OpenPorts([]wire.NodeDescription{{Ports: ports}})
		if !strings.Contains(do, want) || strings.Contains(do, "mqtt-users") != (closed == "MQTT") {
			t.Errorf("beside a closed port of %s, the advice is %q", closed, do)
		}
	}
}

func TestCluster_givesNoAdviceToRemoveABoardFromOneImage(t *testing.T) {
	facts := threeNodes(wire.Status{MetadataLeader: 1}, wire.NodeDescription{}, wire.NodeDescription{})
	for i := range facts.Metadata.Nodes {
		facts.Metadata.Nodes[i].Name = "machine"
		facts.Metadata.Nodes[i].Voter = true
	}
	wantSentences(t, facts, "machine (3) has been away for less than a minute. Nothing is lost. "+
		"Check that it is running and reachable; if it is permanently lost, put in a spare board")
}

func TestCluster_warnsOfTooFewReplicasBesideAPartitionWithoutALeader(t *testing.T) {
	st := wire.Status{Partitions: 14, Leaderless: 1, UnderReplicated: 14, MetadataLeader: 1}
	facts := threeNodes(st, wire.NodeDescription{}, wire.NodeDescription{})
	facts.Metadata.Nodes[2].AwayMs = -1
	facts.HidesTopics = true
	got := strings.Join(sentences(facts), "\n")
	for _, want := range []string{
		"pi3 is away.", "1 of the whole cluster's 14 partitions has no leader",
		"13 of the whole cluster's 14 partitions have too few replicas in sync. Do not stop a node.",
	} {
		if !strings.Contains(got, want) {
			t.Errorf("%q is missing in:\n%s", want, got)
		}
	}
}
