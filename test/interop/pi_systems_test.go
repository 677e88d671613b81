//go:build linux && (amd64 || arm64)

package interop

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"edged/test/kit/pi"
)

// needsPi skips a test that make test-pi or make bench-pi has not asked for.
func needsPi(t *testing.T) {
	if os.Getenv("PI") == "" {
		t.Skip("PI is not set")
	}
}

// shelf makes the boards of one system, one for each node.
type shelf struct {
	t      *testing.T
	model  pi.Model
	boards []*pi.Board
}

func (s *shelf) newDir() string {
	b := pi.New(s.t, s.model)
	s.boards = append(s.boards, b)
	return b.Dir
}

// asOnBoard returns a script that starts a Go program with the model's cores. prepare is a line of the shell.
func asOnBoard(t *testing.T, model pi.Model, program, prepare string) string {
	script := filepath.Join(t.TempDir(), filepath.Base(program))
	text := fmt.Sprintf("#!/bin/sh\n%s\nGOMAXPROCS=%d exec '%s' \"$@\"\n", prepare, model.Cores, program)
	err := os.WriteFile(script, []byte(text), 0o700)
	if err != nil {
		t.Fatal(err)
	}
	return script
}

// edgedBuild is a program of edged, with the name of its column in the tables.
type edgedBuild struct{ name, program string }

func thisBuild(t *testing.T) edgedBuild { return edgedBuild{name: "edged", program: edged(t)} }

// comparedBuilds returns the edged under test, and after it that of the commit BEFORE, if that is set.
func comparedBuilds(t *testing.T) []edgedBuild {
	builds := []edgedBuild{thisBuild(t)}
	if commit := os.Getenv("BEFORE"); commit != "" {
		builds = append(builds, edgedBuild{name: commit, program: filepath.Join(buildCommit(t, commit), "edged")})
	}
	return builds
}

// asOnBoard starts edged with the model's memory, and with the timer slack of its systemd unit.
func (b edgedBuild) asOnBoard(t *testing.T, model pi.Model) string {
	prepare := "echo 500000 >/proc/$$/timerslack_ns; export EDGED_MEMORY_LIMIT=" + model.MemoryLimit
	return asOnBoard(t, model, b.program, prepare)
}

// piSystem is a system whose nodes each have a board. The boards are not yet limited when the system is returned.
type piSystem struct {
	peerSystem
	boards []*pi.Board
}

// carry moves the nodes of a system onto the shelf's boards, also after each later start.
func (s *shelf) carry(system peerSystem) piSystem {
	system.nodes = slices.Clone(system.nodes)
	for i, n := range system.nodes {
		s.boards[i].Admit(n.pid())
		system.nodes[i].launch = func() {
			n.launch()
			s.boards[i].Admit(n.pid())
		}
	}
	return piSystem{peerSystem: system, boards: s.boards}
}

func (b edgedBuild) onPis(t *testing.T, model pi.Model, nodes int) piSystem {
	s := &shelf{t: t, model: model}
	system := edgedPeerIn(t, s.newDir, b.asOnBoard(t, model), nodes, true)
	system.name = b.name
	return s.carry(system)
}

func (s piSystem) column() string { return s.name }

// peersOnPis starts edged, Kafka and NATS on Pi 3s. All three sync each record before they acknowledge it.
func peersOnPis(t *testing.T, nats string, nodes int) []piSystem {
	forKafka, forNATS := &shelf{t: t, model: pi.Three}, &shelf{t: t, model: pi.Three}
	kafka, _ := kafkaPeersIn(t, forKafka.newDir, nodes)
	var systems []piSystem
	for _, build := range comparedBuilds(t) {
		systems = append(systems, build.onPis(t, pi.Three, nodes))
	}
	return append(systems,
		forKafka.carry(kafka),
		forNATS.carry(natsPeerIn(t, forNATS.newDir, asOnBoard(t, pi.Three, nats, ""), nodes, true)))
}

func (s piSystem) limit() {
	for _, b := range s.boards {
		b.Limit()
	}
}

func (s piSystem) lift() {
	for _, b := range s.boards {
		b.Lift()
	}
}

// A writer on a board keeps less in flight than on a server, because a turn waits for its last acknowledgement.
const (
	piPending = 1000
	piWindow  = 4_000_000
)

// writer makes a topic for a load, and writes a first record, which waits for the leader.
func (s piSystem) writer(t *testing.T, l peerLoad) *peerWriter {
	t.Helper()
	w, err := s.newWriter(t.Context(), peerTopicName(), l)
	if err != nil {
		t.Fatalf("%s, %v: %v", s.name, l, err)
	}
	if !l.single {
		w.under = make(chan struct{}, min(piPending, piWindow/l.size))
	}
	s.fill(t, w, 1)
	return w
}

// fill writes so many records, and waits for their acknowledgements.
func (s piSystem) fill(t *testing.T, w *peerWriter, records int) {
	t.Helper()
	_, err := w.write(func(sent int) bool { return sent < records })
	if err != nil {
		t.Fatalf("%s, %v: %v", s.name, w.peerLoad, err)
	}
}

// These are counters of /proc/PID/io.
const (
	bytesRead   = "rchar"       // from sockets and files
	bytesStored = "write_bytes" // for the disk
)

func (n peerNode) counted(t *testing.T, counter string) (count int64) {
	text, err := os.ReadFile(fmt.Sprintf("/proc/%d/io", n.pid()))
	if err == nil {
		_, rest, _ := strings.Cut(string(text), counter+":")
		_, err = fmt.Sscan(rest, &count)
	}
	if err != nil {
		t.Fatal(err)
	}
	return count
}

// awaitCopy returns when a node that has just started has a backlog of so many bytes. For a moment after the start,
// a system may count the node as in sync although its copy has not begun.
func (n peerNode) awaitCopy(t *testing.T, w *peerWriter, backlog int64) {
	t.Helper()
	err := await(piTimeout, func() error {
		if n.counted(t, bytesStored) < backlog {
			return errors.New("the node has not stored its backlog")
		}
		_, err := w.leader(t.Context())
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
}

// paced returns a function that waits until the next of so many events a second is due. The function reports false
// when the time is over.
func paced(perSecond float64, lasts time.Duration) func(sent int) bool {
	began := time.Now()
	return func(sent int) bool {
		due := time.Duration(float64(sent) / perSecond * float64(time.Second))
		<-time.After(min(due, lasts) - time.Since(began))
		return time.Since(began) < lasts
	}
}

func medianOf(values []float64) float64 { return slices.Sorted(slices.Values(values))[len(values)/2] }

// printPiHead begins a table that has a column for each system.
func printPiHead[S interface{ column() string }](title string, systems []S) {
	head := "| " + title + " |"
	for _, s := range systems {
		head += " " + s.column() + " |"
	}
	fmt.Printf("\n%s\n|---|%s\n", head, strings.Repeat("---|", len(systems)))
}

// printPiRow measures the systems in turns, and prints a row with the median and the range of each.
func printPiRow[S any](title, format string, systems []S, measure func(S) float64) {
	values := make([][]float64, len(systems))
	for range peerRounds() {
		for i, s := range systems {
			values[i] = append(values[i], measure(s))
		}
	}
	cell := " " + format + " (" + format + " to " + format + ") |"
	row := "| " + title + " |"
	for _, each := range values {
		row += fmt.Sprintf(cell, medianOf(each), slices.Min(each), slices.Max(each))
	}
	fmt.Println(row)
}
