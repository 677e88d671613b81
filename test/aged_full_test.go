//go:build linux && (amd64 || arm64)

package test

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"
)

// A full site has 90 % of what its limits allow. Its single node has a replica of each topic, so the limit on a node's
// replicas keeps the site far below the limit on partitions.
const (
	fullTopics   = 3_600
	fullGroups   = 25_200
	fullSessions = 18_000
	fullRetained = 90_000
	// fullRetainedSize is the size of a value that brings the retained messages to 90 % of their bytes too.
	fullRetainedSize = 671
	// fullDevices is the number of users that have two rules each.
	fullDevices = 13_500
)

// TestAged_aFullSiteAnswers fills a site, and then works on a copy. EDGED_AGED_FULL names a data directory to keep and
// reuse. Only a run that fills the site measures how costs grow.
func TestAged_aFullSiteAnswers(t *testing.T) {
	skipUnlessAged(t)
	data := cmp.Or(os.Getenv("EDGED_AGED_FULL"), t.TempDir())
	marker := filepath.Join(data, "aged-full")
	if _, err := os.Stat(marker); err != nil {
		t.Run("fill", func(t *testing.T) { fillToLimits(t, data, marker) })
	}
	if _, err := os.Stat(marker); err != nil {
		return
	}
	copied := filepath.Join(t.TempDir(), "data")
	if out, err := exec.CommandContext(t.Context(), "cp", "-a", data, copied).CombinedOutput(); err != nil {
		t.Fatalf("cp: %v: %s", err, out)
	}
	s := startJunkSite(t, copied)
	t.Logf("the start took %.1f s of CPU", s.node.cpu().Seconds())
	const idleTime = 20 * time.Second
	pass(t, idleTime) // The node still works after it is ready.
	t.Logf("%v without a client took %.2f s of CPU", idleTime, s.cost(func() { pass(t, idleTime) }).Seconds())

	s.checkNearLimits()
	s.printRow("seconds", "CPU", "node", "edgectl", "elapsed", "lines")
	s.listEverything()
	s.openPage()
	s.deleteJunk()
	t.Logf("peak RSS %d MiB", s.node.peakRSS()>>20)
	s.node.stop()
}

// checkNearLimits fails if a limit has moved, so that the site no longer stands at 90 % of it.
func (s *agedSite) checkNearLimits() {
	metrics := s.getAsAdmin("/metrics")
	names := []string{
		"retained_messages", "retained_bytes", "sessions", "groups", "topics", "replicas", "users", "rules",
	}
	for _, name := range names {
		_, rest, _ := strings.Cut(metrics, fmt.Sprintf("edged_limit_used_ratio{limit=%q} ", name))
		value, _, _ := strings.Cut(rest, "\n")
		share, err := strconv.ParseFloat(value, 64)
		if err != nil || share < 0.89 || share > 0.92 {
			s.t.Errorf("the share of %s is %q, want about 0.9", name, value)
		}
	}
}

// measureAnswer prints a row, and fails if the job computes for longer than edgectl and the page wait. The elapsed time
// has no bound, because it depends on what else the machine does.
func (s *agedSite) measureAnswer(what string, minLines int, answer func() string) {
	const defaultTimeout = 10 * time.Second
	cost := s.cost(func() {
		s.measure(what, func() (int, error) {
			lines := strings.Count(answer(), "\n")
			if lines < minLines {
				return lines, fmt.Errorf("the answer has %d lines, want at least %d", lines, minLines)
			}
			return lines, nil
		})
	})
	if cost > defaultTimeout {
		s.t.Errorf("%s takes more than %v of CPU", what, defaultTimeout)
	}
}

// listEverything runs each listing of edgectl with the default timeout.
func (s *agedSite) listEverything() {
	for _, listing := range []struct {
		command  string
		minLines int
	}{
		{"status", 1},
		{"doctor", 1},
		{"top --once", 1},
		{"events", 1},
		{"losses", 0},
		{"refusals", 0},
		{"devices", 1},
		{"keys site/#", agedSensorsPerSize},
		{"topic list", fullTopics},
		{"topic describe " + junkTopic(0), 1},
		{"partition list", fullTopics},
		{"partition moves", 0},
		{"leader history", 1},
		{"node list", 1},
		{"node describe", 1},
		{"group list", fullGroups},
		{"group describe " + junkGroup(0), 1},
		{"transaction list", 0},
		{"mqtt clients", 0},
		{"mqtt sessions", fullSessions},
		{"mqtt retained", fullRetained},
		{"user list", fullDevices},
		{"acl list", 2 * fullDevices},
		{"quota list", 0},
		{"upstream status", 0},
	} {
		run := func() string { return s.edgectl(strings.Fields(listing.command)...) }
		s.measureAnswer(listing.command, listing.minLines, run)
	}
}

// openPage sends the requests of the page's views, and that of Prometheus.
func (s *agedSite) openPage() {
	paths := []string{
		"/", "/api/cluster", "/devices", "/api/clients", "/api/leaders", "/api/refusals", "/topics",
		"/api/topics/" + junkTopic(0), "/metrics",
	}
	for _, path := range paths {
		s.measureAnswer("GET "+path, 0, func() string { return s.getAsAdmin(path) })
	}
}

func (s *agedSite) getAsAdmin(path string) string {
	req, err := http.NewRequestWithContext(s.t.Context(), http.MethodGet, "http://"+s.node.addr.HTTP+path, nil)
	s.must(err)
	req.SetBasicAuth("admin", junkPassword)
	req.Close = true
	resp, err := http.DefaultClient.Do(req)
	s.must(err)
	body, err := io.ReadAll(resp.Body)
	s.must(errors.Join(err, resp.Body.Close()))
	if resp.StatusCode != http.StatusOK {
		s.t.Errorf("%s: %s %.200s", path, resp.Status, body)
	}
	return string(body)
}

// deleteJunk deletes thousands of entries with each command. The topics go while groups still have offsets in them.
func (s *agedSite) deleteJunk() {
	s.measureDeletion("group", "dashboard-1*", 10_000)
	s.measureDeletion("topic", "job-*", fullTopics)
}

func (s *agedSite) measureDeletion(kind, pattern string, want int) {
	s.measure(kind+" delete --pattern", func() (int, error) {
		var result struct{ Deleted []string }
		out := s.edgectl("--json", kind, "delete", "--pattern", pattern, "--yes")
		if err := json.Unmarshal([]byte(out), &result); err != nil {
			return 0, err
		}
		if len(result.Deleted) != want {
			return len(result.Deleted), fmt.Errorf("%d are deleted, want %d", len(result.Deleted), want)
		}
		return want, nil
	})
}

// fillToLimits writes the marker once the site is whole, also if a cost was above its bound.
func fillToLimits(t *testing.T, data, marker string) {
	if entries, _ := os.ReadDir(data); len(entries) > 0 {
		t.Fatalf("%s holds no whole site; name an empty directory", data)
	}
	s := startJunkSite(t, data)
	cl := newClient(t, s.node)
	step := func(what string, job func()) { t.Logf("adding %s took %.1f s of CPU", what, s.cost(job).Seconds()) }
	step("topics and groups", func() {
		s.growAndCompare(cl)
		s.createTopics(cl, 10*topicsPerTenth, fullTopics)
	})
	step("retained messages", func() { s.retain(fullRetained, fullRetainedSize) })
	step("sessions", func() {
		s.abandonSessions(0, manyWaiting, func(int) string { return "site/#" })
		s.abandonSessions(manyWaiting, fullSessions, func(i int) string { return "app/reply/" + junkSession(i) })
	})
	step("waiting messages", func() { s.publishReadings(waitingMessages) })
	step("users and rules", func() { s.addUsers(cl, fullDevices) })
	t.Logf("peak RSS %d MiB", s.node.peakRSS()>>20)
	s.node.stop()
	s.must(os.WriteFile(marker, nil, 0o600))
}
