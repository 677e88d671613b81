//go:build linux

package interop

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"edged/test/interop/kafka"
)

const (
	// kafkaSession is Kafka's default of broker.session.timeout.ms, after which a silent broker loses its partitions.
	kafkaSession = 9 * time.Second
	// kafkaWarmUp is how long Kafka gets one record at a time before it is measured, after a turn of every load.
	kafkaWarmUp = 60 * time.Second
	// peerRest is how long nodes are idle before their memory is read.
	peerRest = 10 * time.Second
)

var (
	oneInFlight = peerLoad{size: 100, partitions: 1, single: true}
	kafkaLoads  = []peerLoad{
		{size: 100, partitions: 1},
		{size: 1 << 10, partitions: 16},
		{size: 16 << 10, partitions: 1},
		oneInFlight,
		{size: 100, partitions: 1, rate: 500},
	}
)

// peerRow is a row of the table of compareWithKafka. Its cells are found by the name of a system.
type peerRow struct {
	title string
	cells map[string]string
}

func newPeerRow(title string, systems []peerSystem, cell func(i int) string) peerRow {
	row := peerRow{title: title, cells: map[string]string{}}
	for i, s := range systems {
		row.cells[s.name] = cell(i)
	}
	return row
}

// compareWithKafka measures three durable nodes of edged, Kafka and NATS, and prints one table with the failover
// first. It also prints and returns the loads as compareLoads does.
func compareWithKafka(t *testing.T, nats string) (all []compared) {
	var failovers, footprint, loads, costs []peerRow
	durable, standard := kafkaPeers(t, 3)
	clusters := []peerSystem{edgedPeer(t, edged(t), 3, true), durable, natsPeer(t, nats, 3, true)}
	columns := append(slices.Clone(clusters), standard)
	const edgedColumn, natsColumn = 0, 2
	defer func() { // A run that fails still shows what it has measured.
		printPeerRows("three nodes", columns, slices.Concat(failovers, footprint, loads))
		printPeerRows("CPU of all nodes for a record", columns, costs)
		printPeerMethod()
	}()

	for _, s := range clusters {
		s.writeFirst(t).close()
	}
	footprint = append(footprint, idleMemory(t, "memory of an idle node, after one record", clusters))

	warmUp(t, durable, standard)
	for _, l := range kafkaLoads {
		m := takeTurns(t, columns, l, func() { awaitCalm(t, clusters) })
		all = append(all, compared{title: "three nodes, durable", load: l, nats: m[natsColumn], edged: m[edgedColumn]})
		loads = append(loads, loadRow(l, columns, m))
		cost := func(i int) string { return fmt.Sprintf("%.1f µs", m[i].cpu*1e6) }
		costs = append(costs, newPeerRow(l.String(), columns, cost))
	}
	printComparedHead(all[0].title)
	for _, c := range all {
		fmt.Println(c)
	}
	footprint = append(footprint, idleMemory(t, "memory of an idle node, after all loads", clusters))

	// The kills come last, because they leave cold JVMs.
	failover := func(title string, signal syscall.Signal) {
		failure := peerFailure{signal: signal, records: failoverRecords}
		row := timeTrials(title, clusters, func(s peerSystem) time.Duration { return s.failOver(t, failure) })
		failovers = slices.Insert(failovers, 0, row)
	}
	failover("next acknowledgement after the leader freezes", syscall.SIGSTOP)
	failover("next acknowledgement after `kill -9` of the leader", syscall.SIGKILL)

	killPeers(clusters...)
	footprint = append(footprint, timeStarts(t, func() string { return scratch(t) }, nats))
	return all
}

// timeStarts measures the first start of a single node of each system, in a directory from newDir.
func timeStarts(t *testing.T, newDir func() string, nats string) peerRow {
	single, _ := kafkaPeersIn(t, newDir, 1)
	singles := []peerSystem{edgedPeerIn(t, newDir, edged(t), 1, true), single, natsPeerIn(t, newDir, nats, 1, true)}
	killPeers(singles...)
	start := func(s peerSystem) time.Duration { return s.timeStart(t) }
	return timeTrials("start of a single new node to its first acknowledgement", singles, start)
}

func killPeers(systems ...peerSystem) {
	for _, s := range systems {
		for _, n := range s.nodes {
			n.kill()
		}
	}
}

// warmUp lets Kafka's JVMs compile the code of every load. A cold JVM acknowledges half as many records.
func warmUp(t *testing.T, modes ...peerSystem) {
	if os.Getenv("SHORT") != "" {
		return
	}
	for _, s := range modes {
		for _, l := range kafkaLoads {
			s.mustMeasure(t, l)
		}
	}
	for _, s := range modes {
		s.turn = kafkaWarmUp / time.Duration(len(modes))
		s.mustMeasure(t, oneInFlight)
	}
}

// awaitCalm waits until no system is still compiling, collecting or deleting after its turn. Freezing the idle systems
// would not do, because they would hold elections when they wake.
func awaitCalm(t *testing.T, systems []peerSystem) {
	const (
		window  = 200 * time.Millisecond
		calm    = 0.15 // of one core, for all nodes together
		longest = 3 * time.Second
	)
	spent := func() (sum float64) {
		for _, s := range systems {
			sum += s.spent()
		}
		return sum
	}
	err := await(longest, func() error {
		before := spent()
		<-time.After(window)
		if share := (spent() - before) / window.Seconds(); share > calm {
			return fmt.Errorf("idle nodes take %.0f %% of a core", 100*share)
		}
		return nil
	})
	if err != nil {
		t.Logf("a turn may be disturbed: %v", err)
	}
}

func loadRow(l peerLoad, systems []peerSystem, m []figures) peerRow {
	if l.rate == 0 {
		return newPeerRow(l.String(), systems, func(i int) string { return fmt.Sprintf("%.0f/s", m[i].rate) })
	}
	title := fmt.Sprintf("delay to a consumer at %d records/s, median; p99", l.rate)
	return newPeerRow(title, systems, func(i int) string {
		return fmt.Sprintf("%.1f ms; %.1f ms", 1e3*m[i].p50.Seconds(), 1e3*m[i].p99.Seconds())
	})
}

// idleMemory lets the systems rest, and gives the memory of the median node of each. The kernel cannot take back the
// anonymous part. The rest is mostly the program, whose pages the kernel can drop and read again.
func idleMemory(t *testing.T, title string, systems []peerSystem) peerRow {
	<-time.After(peerRest)
	return newPeerRow(title+": anonymous; resident", systems, func(i int) string {
		return fmt.Sprintf("%.1f MiB; %.1f MiB", medianMiB(t, systems[i], "RssAnon"), medianMiB(t, systems[i], "VmRSS"))
	})
}

// medianMiB returns the median of a field of /proc/PID/status over the nodes of a system.
func medianMiB(t *testing.T, s peerSystem, field string) float64 {
	var sizes []float64
	for _, n := range s.nodes {
		status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", n.pid()))
		if err != nil {
			t.Fatal(err)
		}
		_, value, _ := strings.Cut(string(status), field+":")
		var kib float64
		if _, err := fmt.Sscan(value, &kib); err != nil {
			t.Fatalf("%s of %s: %v", field, s.name, err)
		}
		sizes = append(sizes, kib/1024)
	}
	slices.Sort(sizes)
	return sizes[len(sizes)/2]
}

// takeTrials gives the systems their trials in turns, and returns the sorted seconds of each system.
func takeTrials(systems []peerSystem, trial func(peerSystem) time.Duration) [][]float64 {
	seconds := make([][]float64, len(systems))
	for range peerRounds() {
		for i, s := range systems {
			seconds[i] = append(seconds[i], trial(s).Seconds())
		}
	}
	for i := range seconds {
		slices.Sort(seconds[i])
	}
	return seconds
}

// timeTrials makes a row of takeTrials. A cell has the median and the range.
func timeTrials(title string, systems []peerSystem, trial func(peerSystem) time.Duration) peerRow {
	seconds := takeTrials(systems, trial)
	return newPeerRow(title, systems, func(i int) string {
		sorted := seconds[i]
		return fmt.Sprintf("%.2f s (%.2f to %.2f)", sorted[len(sorted)/2], sorted[0], sorted[len(sorted)-1])
	})
}

func printPeerRows(title string, systems []peerSystem, rows []peerRow) {
	printRow := func(row peerRow) {
		fmt.Printf("| %s |", row.title)
		for _, s := range systems {
			fmt.Printf(" %s |", row.cells[s.name])
		}
		fmt.Println()
	}
	fmt.Println()
	printRow(newPeerRow(title, systems, func(i int) string { return systems[i].name }))
	fmt.Println("|---|" + strings.Repeat("---|", len(systems)))
	for _, row := range rows {
		printRow(row)
	}
}

func printPeerMethod() {
	fmt.Printf(`
- Figures are medians of %d rounds, with their range in brackets. A load lasts %v, and memory is read after %v of rest.
- Kafka's JVM has %s. It is warmed by every load, and then by %v of one record in flight.
- Kafka has min.insync.replicas=2 and flush.messages=1: each in-sync replica syncs before the acknowledgement.
  "No fsync" is its default durability. edged and NATS (sync_interval: always) wait for a majority.
- edged and Kafka get franz-go: acks=all, idempotent, no compression, no linger unless pipelined, and %v for both
  the retry backoff and the metadata's least age. In a failover, the produce timeout is %v, and the client gives up
  on a connection %[7]v later.
- Kafka's broker.session.timeout.ms is its default of %v. The failed broker is never the active controller, whose
  election would come on top. Kafka waits for that timeout after a kill too, while edged sees the closed connection.
- In a failover, nats.go waits %v for an acknowledgement, pings as often, and retries after %[6]v with the same id.
- After each failover, every acknowledged record was read back once and in order.
`, peerRounds(), peerTurn, peerRest, kafka.ServerJVM, kafkaWarmUp, peerRetry, franzTimeout, kafkaSession, natsTimeout)
}
