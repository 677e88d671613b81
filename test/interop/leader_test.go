//go:build linux

package interop

import (
	"bytes"
	"cmp"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

const (
	// failureLasts is longer than the timeouts of all tested clients. librdkafka's, 60 s, is the longest.
	failureLasts = 70 * time.Second
	// sentAwayWithin bounds the pause of a Kafka client whose node can still answer, or whose connection is closed.
	sentAwayWithin = 10 * time.Second
	// goesOnWithin bounds the pause of a client that needs no timeout of its own.
	goesOnWithin = 5 * time.Second
	// tableLine begins the lines by which a failure's process reports to the test.
	tableLine = "PAUSES "
)

// failure is a row of the table: a way in which one node fails.
type failure struct {
	name       string
	begin, end func(t *testing.T, n *node)
	// ofFollower is true if the node neither leads nor holds the shared address. Otherwise it does both.
	ofFollower bool
	// isCutOff is true if the node runs and its clients reach it, but it reaches no other node.
	isCutOff bool
	// isSilent is true if the node's clients hear nothing from it, not even the close of their connections.
	isSilent bool
	// holdsRequests is true if the node's kernel goes on taking requests, which nobody answers.
	holdsRequests bool
	// showsLate is true if the nodes need 3 s to tell the failure from a slow link.
	showsLate bool
	// hasTwoNetworks is true if the nodes have a network of their own, beside that of the clients.
	hasTwoNetworks bool
}

func restart(t *testing.T, n *node) { n.launch(t) }

var failures = []failure{
	{name: "killed", begin: killed.begin, end: restart},
	{name: "stopped", begin: signal(syscall.SIGTERM), end: restart},
	{name: "cut from the other nodes", begin: dropToNodes(""), end: dropNothing, isCutOff: true},
	{name: "its large packets to the nodes are lost", begin: dropToNodes("meta length gt 300"), end: dropNothing,
		showsLate: true},
	{name: "its link to the nodes has a wrong MTU", begin: dropToNodes("meta length gt 1000"), end: dropNothing,
		showsLate: true},
	{name: "unplugged", begin: cable("down"), end: cable("up"), isSilent: true},
	{name: "without its cable to the clients", begin: cable("down"), end: cable("up"), isSilent: true,
		hasTwoNetworks: true},
	{name: "frozen", begin: frozen.begin, end: frozen.end, isSilent: true, holdsRequests: true},
	{name: "a follower is cut from the others", begin: dropToNodes(""), end: dropNothing, isCutOff: true,
		ofFollower: true},
	{name: "a follower is unplugged", begin: cable("down"), end: cable("up"), ofFollower: true},
}

// dropToNodes drops the packets that match between a node and the other nodes. The clients are on the bridge itself, so
// their packets are not forwarded.
func dropToNodes(match string) func(*testing.T, *node) {
	return func(t *testing.T, n *node) {
		const rules = `add table bridge cut
			add chain bridge cut f { type filter hook forward priority 0; }
			add rule bridge cut f iifname v-%[1]s %[2]s drop
			add rule bridge cut f oifname v-%[1]s %[2]s drop`
		must(t, "nft", fmt.Sprintf(rules, n.name, match))
	}
}

func dropNothing(t *testing.T, _ *node) { must(t, "nft", "delete table bridge cut") }

// longestPause returns the bound for a writer's pause. A Kafka client finds a silent node only by its own timeouts, and
// has to go on before the node is back.
func (f failure) longestPause(w *writer) time.Duration {
	// A client that waits for one answer sends nothing, so the next holder of the address cannot reset its connection.
	mayWaitAtShared := f.holdsRequests || (f.isSilent && w.waitsForEachAnswer)
	switch {
	case w.isAtShared && mayWaitAtShared:
		return failureLasts
	case f.showsLate:
		return sentAwayWithin
	case w.isAtShared, !w.isKafka:
		return goesOnWithin
	case f.isSilent && !w.isTuned:
		return failureLasts
	}
	return sentAwayWithin
}

// TestFindsLeader measures for how long clients with their default settings pause when a node fails, and counts every
// record. It prints the table of docs/reference/not-the-leader.md. FAILURE selects rows by a part of their names.
func TestFindsLeader(t *testing.T) {
	if name := os.Getenv("INTEROP_FAILURE"); name != "" {
		failures[slices.IndexFunc(failures, func(f failure) bool { return f.name == name })].run(t)
		return
	}
	if !chosen("java") {
		t.Skip("not chosen")
	}
	if os.Getuid() != 0 {
		t.Skip("NOT RUN: the failures need root, for networks of their own")
	}
	for program, pkg := range map[string]string{"ip": "iproute2", "nft": "nftables", "keepalived": "keepalived"} {
		if _, err := exec.LookPath(program); err != nil {
			apt(t, pkg)
		}
	}
	for _, name := range []string{"confluent", "java", "kgo"} {
		readyClient(t, name) // The rows have no network from which to install.
	}

	var mu sync.Mutex
	heading := ""
	rows := make([]string, len(failures))
	t.Cleanup(func() {
		separator := strings.Repeat("|---", strings.Count(heading, "|")-1) + "|"
		fmt.Printf("\n%s\n%s\n%s", heading, separator, strings.Join(rows, ""))
	})
	for i, f := range failures {
		if (short && !f.isCutOff) || !strings.Contains(f.name, os.Getenv("FAILURE")) {
			continue
		}
		t.Run(f.name, func(t *testing.T) {
			t.Parallel()
			lines := f.runAlone(t)
			mu.Lock()
			defer mu.Unlock()
			if len(lines) == 2 {
				heading = cmp.Or(heading, lines[0])
				rows[i] = lines[1] + "\n"
			}
		})
	}
}

// runAlone runs the row in a process with a network of its own, and returns its heading and its line of the table.
func (f failure) runAlone(t *testing.T) (lines []string) {
	self, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	cmd := exec.Command(self, "-test.run", "^TestFindsLeader$", "-test.v", "-test.timeout", "10m")
	cmd.Env = append(os.Environ(), "INTEROP_ALONE=1", "INTEROP_FAILURE="+f.name)
	const ownNamespaces = unix.CLONE_NEWNET | unix.CLONE_NEWNS
	cmd.SysProcAttr = &syscall.SysProcAttr{Unshareflags: ownNamespaces, Pdeathsig: syscall.SIGKILL}
	out, err := cmd.CombinedOutput()
	if err != nil {
		t.Errorf("%v:\n%s", err, out)
	}
	for line := range bytes.Lines(out) {
		if text, ok := strings.CutPrefix(strings.TrimSpace(string(line)), tableLine); ok {
			lines = append(lines, text)
		}
	}
	return lines
}

// run lets one node fail under all writers, and brings it back.
func (f failure) run(t *testing.T) {
	s := startSite(t, f.hasTwoNetworks)
	leader := s.holder()
	victim := leader
	if f.ofFollower {
		victim = s.otherThan(leader)
	}
	s.startWriters(s.otherThan(victim, leader))
	s.loadUntil("all writers are served", s.allHaveAcks)
	s.lead(leader)
	s.loadUntil("all writers keep up", s.allKeepUp)

	f.begin(t, victim)
	failed := time.Now()
	if f.isCutOff {
		s.load(sentAwayWithin)
		s.checkNewcomers(victim)
	}
	s.load(time.Until(failed.Add(failureLasts)))
	if f.showsLate {
		s.checkStaysAside(victim)
	}
	heading := "| failure |"
	row := "| " + f.name + " |"
	for _, w := range s.writers {
		pause := w.takePause()
		heading += " " + w.column + " |"
		row += fmt.Sprintf(" %.1f |", pause.Seconds())
		if pause >= f.longestPause(w) {
			t.Errorf("%s has paused for %v; the bound is %v", w.column, pause, f.longestPause(w))
		}
	}
	fmt.Printf("%s%s\n%s%s\n", tableLine, heading, tableLine, row)

	f.end(t, victim)
	s.loadUntil(victim.name+" is ready", func() error { return victim.ready(t) })
	s.loadUntil("all writers keep up again", s.allKeepUp)
	s.checkRecords()
}
