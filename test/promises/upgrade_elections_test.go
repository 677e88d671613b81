//go:build linux

package promises

import (
	"bytes"
	"context"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"edged/internal/nodeproc"
	"edged/transport/wire"
)

const (
	electedTopic      = "readings"
	electedPartitions = 12
	electionRounds    = 9
	// freezeLasts is long enough for an election to begin, and so short that the former leader takes part in it.
	freezeLasts = 2600 * time.Millisecond
	// slowestSync is that of unequalCards.
	slowestSync = 1500 * time.Millisecond
	// givesUpAfter is the time of a round in which some partition takes no record.
	givesUpAfter = 45 * time.Second
)

// unequalCards are the sync times of three nodes. Beside these cards, an election of release 0.11 can fail for ever.
var unequalCards = []time.Duration{900 * time.Millisecond, 30 * time.Millisecond, slowestSync}

// A node of release 0.11 never stays quiet after a contested campaign, and today's nodes do. That must not slow the
// elections of a cluster that is being upgraded. go test -v prints the times.
func TestUpgrade_electionsAreNoSlowerBesideTheEleventhRelease(t *testing.T) {
	if os.Getenv("EDGED_TEST_LONG") == "" {
		t.Skip("it takes minutes; make test-upgrades runs it")
	}
	if out, err := exec.Command("strace", "-qq", "-o", os.DevNull, "true").CombinedOutput(); err != nil {
		t.Skipf("NOT RUN: strace cannot delay syncs: %v %s", err, out)
	}
	old, now := eleventh.programs(t), programs(t)
	mixes := []struct {
		name     string
		programs []string
		median   time.Duration
	}{
		{name: "none upgraded", programs: []string{old, old, old}},
		{name: "the fast node upgraded", programs: []string{old, now, old}},
		{name: "the slow nodes upgraded", programs: []string{now, old, now}},
	}
	t.Run("clusters", func(t *testing.T) {
		for i, mix := range mixes {
			t.Run(mix.name, func(t *testing.T) {
				t.Parallel()
				times := timeElections(t, mix.programs)
				slices.Sort(times)
				mixes[i].median = times[len(times)/2]
				t.Log("all partitions have taken a record after", times)
			})
		}
	})
	// A record meets the syncs of two nodes at any moment of those syncs.
	const noise = 2 * slowestSync
	for _, mix := range mixes[1:] {
		if mix.median > mixes[0].median+noise {
			t.Errorf("with %s the median is %v, and with none %v", mix.name, mix.median, mixes[0].median)
		}
	}
}

// timeElections freezes each node in turn under writes. It returns how long each round has kept a partition from
// taking a record, counted from the thaw.
func timeElections(t *testing.T, programs []string) (times []time.Duration) {
	nodes := newCluster(t, "", len(programs))
	for i, n := range nodes {
		n.programs = programs[i]
	}
	start(nodes...)
	s := newSession(t, nodes...)
	create := wire.CreateTopicRequest{Name: electedTopic, Partitions: electedPartitions}
	_, err := s.cl.Admin().CreateTopic(s.ctx(), create)
	s.must(err)
	awaitWhole(s)
	for i, n := range nodes {
		slowSyncs(n, unequalCards[i])
	}
	for round := range electionRounds {
		frozen, asked := nodes[round%len(nodes)], nodes[(round+1)%len(nodes)]
		writeReadingsFor(asked, 3*time.Second) // The logs then differ in length.
		s.must(frozen.proc.Signal(syscall.SIGSTOP))
		writeReadingsFor(asked, freezeLasts)
		s.must(frozen.proc.Signal(syscall.SIGCONT))
		times = append(times, timeToRecords(asked).Round(100*time.Millisecond))
	}
	return times
}

// slowSyncs delays each further sync of a running node.
func slowSyncs(n *node, by time.Duration) {
	n.t.Helper()
	log := n.data + ".syncs"
	delay := fmt.Sprintf("inject=fsync,fdatasync:delay_exit=%d", by.Microseconds())
	line := []string{"strace", "-f", "-e", "trace=fsync,fdatasync", "-e", delay, "-p", strconv.Itoa(n.proc.PID())}
	tracer, err := nodeproc.Start(nodeproc.Command{Line: line, Log: log})
	if err != nil {
		n.t.Fatal(err)
	}
	n.t.Cleanup(tracer.Kill)
	eventually(n.t, "a sync is slow", func() error {
		writeReading(n.t.Context(), n, 0)
		if text := nodeproc.ReadLog(log); !strings.Contains(text, "(DELAYED)") {
			return fmt.Errorf("strace says: %s", text)
		}
		return nil
	})
}

// writeReading reports whether a partition has taken a record through a node.
func writeReading(ctx context.Context, n *node, partition int) bool {
	url := fmt.Sprintf("http://%s/topics/%s?partition=%d", n.addr.HTTP, electedTopic, partition)
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, url, bytes.NewBufferString("21.5"))
	if err != nil {
		return false
	}
	response, err := plainHTTP.Do(request)
	if err != nil {
		return false
	}
	return response.Body.Close() == nil && response.StatusCode < http.StatusMultipleChoices
}

// writeReadingsFor writes to each partition at a steady rate. No write waits for an earlier write.
func writeReadingsFor(n *node, lasts time.Duration) {
	ctx, cancel := context.WithTimeout(n.t.Context(), lasts)
	defer cancel()
	var writers sync.WaitGroup
	defer writers.Wait()
	ticker := time.NewTicker(400 * time.Millisecond / electedPartitions)
	defer ticker.Stop()
	for i := 0; ctx.Err() == nil; i++ {
		writers.Go(func() { writeReading(ctx, n, i%electedPartitions) })
		<-ticker.C
	}
}

// timeToRecords returns after how long each partition has taken a record.
func timeToRecords(n *node) time.Duration {
	began := time.Now()
	ctx, cancel := context.WithTimeout(n.t.Context(), givesUpAfter)
	defer cancel()
	var writers sync.WaitGroup
	for partition := range electedPartitions {
		writers.Go(func() {
			retry := time.NewTicker(100 * time.Millisecond)
			defer retry.Stop()
			for ctx.Err() == nil && !writeReading(ctx, n, partition) {
				<-retry.C
			}
		})
	}
	writers.Wait()
	return time.Since(began)
}
