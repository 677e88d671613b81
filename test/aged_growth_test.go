// The MQTT client of these tests is in a file for 64 bits.

//go:build linux && (amd64 || arm64)

package test

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"edged/client"
	"edged/transport/wire"
)

// This file compares the processor time of a job at two sizes of a site. A ratio holds on any machine.

const (
	// maxTenfoldGrowth bounds the growth of a cost when its job grows ten times.
	maxTenfoldGrowth = 15
	// maxCreationGrowth bounds the cost of the last tenth of a site's topics, as a multiple of the first tenth.
	maxCreationGrowth = 3
	// maxWaitingGrowth bounds the cost with manyWaiting sessions, as a multiple of the cost with one session. Each
	// session has its own exact count, so the cost cannot stay the same.
	maxWaitingGrowth = 12
	// minWaitingCost replaces a smaller cost with one session, which is mostly noise.
	minWaitingCost = 300 * time.Millisecond

	manyWaiting     = 1000
	waitingMessages = 50_000

	topicsPerTenth = 350
	groupsPerTenth = fullGroups / 10
)

func skipUnlessAged(t *testing.T) {
	if os.Getenv("EDGED_AGED_SIZE") == "" {
		t.Skip("make bench-aged runs it")
	}
}

// startJunkSite starts a node with the budget of a 1 GB board. An empty data gives the node a new directory.
func startJunkSite(t *testing.T, data string) *agedSite {
	n := newNode(t, "aged", "--memory-limit", "256MiB", "--clock-trust", "always")
	if data != "" {
		n.data = data
	}
	n.start()
	n.awaitReadyz()
	return &agedSite{t: t, node: n, socket: filepath.Join(n.data, "edged.sock")}
}

// checkGrowth prints the two costs of a job, and fails if their ratio is above the bound.
func checkGrowth(t *testing.T, what string, small, large time.Duration, bound float64) {
	t.Helper()
	ratio := large.Seconds() / small.Seconds()
	t.Logf("%s: %.2f s and %.2f s of CPU, %.1f times (bound %g)", what, small.Seconds(), large.Seconds(), ratio, bound)
	if ratio > bound {
		t.Errorf("%s: the cost grows faster than its bound", what)
	}
}

// cost returns the processor time that the node and edgectl take during a job.
func (s *agedSite) cost(job func()) time.Duration {
	s.commandCPU = 0
	before := s.node.cpu()
	job()
	return s.node.cpu() - before + s.commandCPU
}

// meanCost repeats a short job, because Linux counts the node's time in hundredths of a second.
func (s *agedSite) meanCost(job func()) time.Duration {
	const runs = 3
	var sum time.Duration
	for range runs {
		sum += s.cost(job)
	}
	return sum / runs
}

// siteCosts are the costs that depend on the number of topics and groups.
type siteCosts struct{ creation, groupList, emptyBackup time.Duration }

// growAndCompare takes a new site to ten tenths of its topics and groups, and compares the last tenth with the first.
func (s *agedSite) growAndCompare(cl *client.Client) {
	first := s.grow(cl, 0, 1)
	last := s.grow(cl, 1, 10)
	checkGrowth(s.t, "group list, ten times the groups", first.groupList, last.groupList, maxTenfoldGrowth)
	checkGrowth(s.t, "an empty backup, ten times the topics", first.emptyBackup, last.emptyBackup, maxTenfoldGrowth)
	checkGrowth(s.t, "350 new topics, at first and up to 3,500", first.creation, last.creation, maxCreationGrowth)
}

// grow adds topics and groups to a site that has some tenths of them, and measures the site at its new size.
func (s *agedSite) grow(cl *client.Client, fromTenths, toTenths int) (costs siteCosts) {
	topics := toTenths * topicsPerTenth
	groups := toTenths * groupsPerTenth
	s.createTopics(cl, fromTenths*topicsPerTenth, topics-topicsPerTenth)
	costs.creation = s.cost(func() { s.createTopics(cl, topics-topicsPerTenth, topics) })
	s.writeToTopics(cl, fromTenths*topicsPerTenth, topics)
	s.abandonGroups(cl, fromTenths*groupsPerTenth, groups, topics)

	costs.groupList = s.meanCost(func() {
		if listed := strings.Count(s.edgectl("group", "list"), "dashboard-"); listed != groups {
			s.t.Errorf("group list has %d groups, want %d", listed, groups)
		}
	})
	backup := filepath.Join(s.t.TempDir(), "backup")
	s.edgectl("backup", backup)
	costs.emptyBackup = s.meanCost(func() { s.edgectl("backup", backup) })
	return costs
}

func TestAged_waitingSessionsCostLittle(t *testing.T) {
	skipUnlessAged(t)
	restoreOne, retentionOne := waitingCosts(t, 1)
	restoreMany, retentionMany := waitingCosts(t, manyWaiting)
	checkGrowth(t, "a restore, 1 and 1,000 sessions", max(restoreOne, minWaitingCost), restoreMany, maxWaitingGrowth)
	checkGrowth(t, "retention, the same", max(retentionOne, minWaitingCost), retentionMany, maxWaitingGrowth)
}

// waitingCosts measures a site whose sessions all wait for the same messages.
func waitingCosts(t *testing.T, sessions int) (restore, retention time.Duration) {
	s := startJunkSite(t, "")
	s.abandonSessions(0, sessions, func(int) string { return "site/#" })
	s.publishReadings(waitingMessages)
	backup := filepath.Join(t.TempDir(), "backup")
	s.edgectl("backup", backup)
	retention = s.cost(s.expireMessages)
	s.node.stop()

	cmd := exec.CommandContext(t.Context(), program(t, "edged"),
		"restore", "--data-dir", filepath.Join(t.TempDir(), "data"), "--node-name", s.node.name, backup)
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("edged restore: %v: %s", err, out)
	}
	restore = cmd.ProcessState.UserTime() + cmd.ProcessState.SystemTime()
	t.Logf("sessions: %d, restore: %.2f s, retention: %.2f s", sessions, restore.Seconds(), retention.Seconds())
	return restore, retention
}

// expireMessages waits until retention has deleted the log of MQTT. The node first copies the messages to the queues.
func (s *agedSite) expireMessages() {
	ctx := s.t.Context()
	cl := newClient(s.t, s.node).Admin()
	s.must(cl.AlterTopic(ctx, wire.AlterTopicRequest{Name: agedTopic, Set: map[string]string{"retention.ms": "1000"}}))
	const timeout = 10 * time.Minute
	s.must(await(timeout, func() error {
		pass(s.t, time.Second) // More frequent requests would add to the measured cost.
		offsets, err := cl.OffsetsFrom(ctx, agedTopic, 0, 0)
		if err == nil && offsets.LogStart < waitingMessages {
			return fmt.Errorf("the log still begins at %d", offsets.LogStart)
		}
		return err
	}))
}
